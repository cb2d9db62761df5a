//! Reads CBOR that has already been validated, one item at a time and without allocating, for the
//! decoders of frames and payloads.
//!
//! On unvalidated input the reader accepts some non-canonical forms, but never panics or loops.

use super::major::{ARRAY, BYTES, MAP, NEGATIVE, OTHER, TAG, TEXT, UNSIGNED};

/// One CBOR item. Containers hold their complete encoding.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Value<'a> {
    /// An array: its encoded bytes.
    Array(&'a [u8]),
    /// `false` or `true`.
    Bool(bool),
    /// A byte string.
    Bytes(&'a [u8]),
    /// A float.
    Float(f64),
    /// A map: its encoded bytes.
    Map(&'a [u8]),
    /// A negative integer.
    Negative(i64),
    /// `null`.
    Null,
    /// A text string.
    Text(&'a str),
    /// An unsigned integer.
    Unsigned(u64),
}

impl<'a> Value<'a> {
    /// The unsigned integer, if it is one.
    pub const fn unsigned(self) -> Option<u64> {
        match self {
            Self::Unsigned(value) => Some(value),
            _ => None,
        }
    }

    /// The byte string, if it is one.
    pub const fn bytes(self) -> Option<&'a [u8]> {
        match self {
            Self::Bytes(value) => Some(value),
            _ => None,
        }
    }

    /// The byte string of exactly `N` bytes, if it is one.
    pub fn array_of<const N: usize>(self) -> Option<&'a [u8; N]> {
        self.bytes()?.try_into().ok()
    }

    /// The text, if it is one.
    pub const fn text(self) -> Option<&'a str> {
        match self {
            Self::Text(value) => Some(value),
            _ => None,
        }
    }

    /// The entries, if it is a map with text keys.
    pub fn entries(self) -> Option<Entries<'a>> {
        match self {
            Self::Map(bytes) => Reader::new(bytes).entries(),
            _ => None,
        }
    }
}

/// A pull reader over checked bytes.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Creates a reader over bytes that [`check`](super::check()) accepted.
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// Returns the unread bytes.
    pub const fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Whether everything is read.
    pub const fn is_done(&self) -> bool {
        self.rest.is_empty()
    }

    /// Major type, additional information and argument of the next head.
    #[inline]
    pub(crate) fn head(&mut self) -> Option<(u8, u8, u64)> {
        let (&first, after) = self.rest.split_first()?;
        let info = first & 0x1f;
        if info < 24 {
            self.rest = after;
            return Some((first >> 5, info, u64::from(info)));
        }
        self.wide_head(first >> 5, info, after)
    }

    fn wide_head(&mut self, kind: u8, info: u8, after: &'a [u8]) -> Option<(u8, u8, u64)> {
        let (argument, after) = match info {
            24 => {
                let (&byte, after) = after.split_first()?;
                (u64::from(byte), after)
            }
            25 => {
                let (wide, after) = after.split_first_chunk()?;
                (u64::from(u16::from_be_bytes(*wide)), after)
            }
            26 => {
                let (wide, after) = after.split_first_chunk()?;
                (u64::from(u32::from_be_bytes(*wide)), after)
            }
            27 => {
                let (wide, after) = after.split_first_chunk()?;
                (u64::from_be_bytes(*wide), after)
            }
            _ => return None,
        };
        self.rest = after;
        Some((kind, info, argument))
    }

    #[inline]
    fn take(&mut self, len: u64) -> Option<&'a [u8]> {
        let (taken, after) = self.rest.split_at_checked(usize::try_from(len).ok()?)?;
        self.rest = after;
        Some(taken)
    }

    fn counted(&mut self, kind: u8) -> Option<u64> {
        let mut ahead = *self;
        let (found, _, count) = ahead.head()?;
        (found == kind).then(|| {
            *self = ahead;
            count
        })
    }

    /// Reads an unsigned integer. Consumes nothing on a type mismatch.
    pub fn unsigned(&mut self) -> Option<u64> {
        self.counted(UNSIGNED)
    }

    /// Reads a byte string. Consumes nothing on a type mismatch.
    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let mut ahead = *self;
        let len = ahead.counted(BYTES)?;
        let bytes = ahead.take(len)?;
        *self = ahead;
        Some(bytes)
    }

    /// Reads a text string. Consumes nothing on a type mismatch.
    pub fn text(&mut self) -> Option<&'a str> {
        let mut ahead = *self;
        let len = ahead.counted(TEXT)?;
        let text = core::str::from_utf8(ahead.take(len)?).ok()?;
        *self = ahead;
        Some(text)
    }

    /// Reads a text key as bytes, without validating UTF-8 again.
    pub(crate) fn key(&mut self) -> Option<&'a [u8]> {
        let len = self.counted(TEXT)?;
        self.take(len)
    }

    /// Reads a map head and returns the entry count. Consumes nothing on a type mismatch.
    pub fn map(&mut self) -> Option<u64> {
        self.counted(MAP)
    }

    /// Reads an array head and returns the item count. Consumes nothing on a type mismatch.
    pub fn array(&mut self) -> Option<u64> {
        self.counted(ARRAY)
    }

    /// Reads a map head and returns a cursor over its entries.
    pub fn entries(mut self) -> Option<Entries<'a>> {
        let left = self.map()?;
        Some(Entries { reader: self, left })
    }

    /// Skips the next item, including its contents, and returns its encoding.
    pub fn skip(&mut self) -> Option<&'a [u8]> {
        let whole = self.rest;
        let mut pending = 1u64;
        while pending > 0 {
            let (kind, _, argument) = self.head()?;
            pending -= 1;
            match kind {
                BYTES | TEXT => {
                    self.take(argument)?;
                }
                ARRAY => pending = pending.checked_add(argument)?,
                MAP => pending = pending.checked_add(argument.checked_mul(2)?)?,
                _ => {}
            }
        }
        whole.get(..whole.len() - self.rest.len())
    }

    /// Reads the next item.
    pub fn value(&mut self) -> Option<Value<'a>> {
        let whole = self.rest;
        let mut ahead = *self;
        let (kind, info, argument) = ahead.head()?;
        let value = match kind {
            UNSIGNED => Value::Unsigned(argument),
            NEGATIVE => Value::Negative(-1 - i64::try_from(argument).ok()?),
            BYTES => Value::Bytes(ahead.take(argument)?),
            TEXT => Value::Text(core::str::from_utf8(ahead.take(argument)?).ok()?),
            ARRAY | MAP => {
                ahead = Self { rest: whole };
                let bytes = ahead.skip()?;
                if kind == MAP {
                    Value::Map(bytes)
                } else {
                    Value::Array(bytes)
                }
            }
            OTHER => match info {
                20 => Value::Bool(false),
                21 => Value::Bool(true),
                22 => Value::Null,
                27 => Value::Float(f64::from_bits(argument)),
                _ => return None,
            },
            TAG.. => return None,
        };
        *self = ahead;
        Some(value)
    }
}

/// The entries of a map with text keys.
#[derive(Clone, Copy, Debug)]
pub struct Entries<'a> {
    reader: Reader<'a>,
    left: u64,
}

impl<'a> Entries<'a> {
    /// Returns the next key and value, `None` at the end, or `Some(None)` if the key is not text.
    pub fn next_entry(&mut self) -> Option<Option<(&'a [u8], Value<'a>)>> {
        self.left = self.left.checked_sub(1)?;
        Some(self.entry())
    }

    fn entry(&mut self) -> Option<(&'a [u8], Value<'a>)> {
        Some((self.reader.key()?, self.reader.value()?))
    }
}
