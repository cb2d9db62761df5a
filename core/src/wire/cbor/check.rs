//! Checks that untrusted bytes are canonical CBOR, before anything else reads them.
//!
//! It neither recurses nor allocates, so hostile input cannot exhaust the stack or the heap.

use super::major::{ARRAY, BYTES, MAP, NEGATIVE, OTHER, TAG, TEXT, UNSIGNED};
use super::{CborFault, MAX_DEPTH, MAX_ITEMS};

/// Where `false`, `true` and `null` are allowed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Simples {
    /// For payloads.
    Anywhere,
    /// For frames.
    Nowhere,
}

/// Checks that `bytes` is exactly one canonical value.
///
/// `simples` allows `false`, `true` and `null`, which are valid in payloads.
///
/// # Errors
/// Returns the first violation in the input.
pub fn check(bytes: &[u8], simples: bool) -> Result<(), CborFault> {
    let simples = if simples {
        Simples::Anywhere
    } else {
        Simples::Nowhere
    };
    walk(bytes, simples, Bounds::WHOLE)
}

/// Limits on a value's nesting depth and item count.
#[derive(Clone, Copy)]
pub(crate) struct Bounds {
    pub(crate) depth: usize,
    pub(crate) items: u32,
}

impl Bounds {
    /// The limits for a top-level value.
    pub(crate) const WHOLE: Self = Self {
        depth: MAX_DEPTH,
        items: MAX_ITEMS,
    };
}

pub(crate) fn walk(bytes: &[u8], simples: Simples, bounds: Bounds) -> Result<(), CborFault> {
    match walk_first(bytes, simples, bounds)? == bytes.len() {
        true => Ok(()),
        false => Err(CborFault::Trailing),
    }
}

/// Validates the first value in `bytes` and returns its length.
pub(super) fn walk_first(
    bytes: &[u8],
    simples: Simples,
    bounds: Bounds,
) -> Result<usize, CborFault> {
    // Most values are shallow, and a small stack is cheaper to set up than a large one.
    match walk_with::<8>(bytes, simples, bounds) {
        Ok(done) => done,
        Err(StackFull) => {
            walk_with::<MAX_DEPTH>(bytes, simples, bounds).unwrap_or(Err(CborFault::TooDeep))
        }
    }
}

struct StackFull;

#[derive(Clone, Copy)]
struct Level<'a> {
    /// The number of remaining items. Keys and values count separately.
    left: u64,
    map: bool,
    /// The previous key, encoded.
    previous: &'a [u8],
}

fn walk_with<const N: usize>(
    bytes: &[u8],
    simples: Simples,
    bounds: Bounds,
) -> Result<Result<usize, CborFault>, StackFull> {
    macro_rules! refuse {
        ($fault:ident) => {
            return Ok(Err(CborFault::$fault))
        };
    }
    let mut stack = [Level {
        left: 0,
        map: false,
        previous: &[],
    }; N];
    let mut depth = 0usize;
    let mut level = Level {
        left: 1,
        map: false,
        previous: &[],
    };
    let allowed = simples == Simples::Anywhere;
    let mut items = 0u32;
    let mut rest = bytes;

    loop {
        while level.left == 0 {
            if depth == 0 {
                return Ok(Ok(bytes.len() - rest.len()));
            }
            depth -= 1;
            match stack.get(depth) {
                Some(parent) => level = *parent,
                None => return Err(StackFull),
            }
        }
        let is_key = level.map && level.left & 1 == 0;
        level.left -= 1;

        let item = rest;
        let Some((&first, after)) = rest.split_first() else {
            refuse!(Truncated);
        };
        rest = after;
        let kind = first >> 5;
        let info = first & 0x1f;
        let argument = if info < 24 {
            u64::from(info)
        } else {
            macro_rules! wide {
                ($n:literal, $type:ty, $shortest:expr) => {{
                    let Some((wide, after)) = rest.split_first_chunk::<$n>() else {
                        refuse!(Truncated);
                    };
                    rest = after;
                    let value = u64::from(<$type>::from_be_bytes(*wide));
                    if value < $shortest && kind != OTHER {
                        refuse!(LongHead);
                    }
                    value
                }};
            }
            match info {
                24 => wide!(1, u8, 24),
                25 => wide!(2, u16, 1 << 8),
                26 => wide!(4, u32, 1 << 16),
                27 => wide!(8, u64, 1 << 32),
                31 => refuse!(Indefinite),
                _ => refuse!(ReservedHead),
            }
        };
        match kind {
            UNSIGNED | NEGATIVE if argument > i64::MAX as u64 => refuse!(IntegerRange),
            TAG => refuse!(Tag),
            OTHER => match info {
                20..=22 if allowed => {}
                27 if f64::from_bits(argument).is_finite() => {}
                25..=27 => refuse!(Float),
                _ => refuse!(Simple),
            },
            _ => {}
        }
        if is_key && !matches!(kind, UNSIGNED | NEGATIVE | TEXT) {
            refuse!(BadKey);
        }
        items += 1;
        if items > bounds.items {
            refuse!(TooManyItems);
        }
        match kind {
            BYTES | TEXT => {
                let split = usize::try_from(argument)
                    .ok()
                    .and_then(|len| rest.split_at_checked(len));
                let Some((contents, after)) = split else {
                    refuse!(Truncated);
                };
                rest = after;
                if kind == TEXT && !is_text(contents) {
                    refuse!(BadText);
                }
            }
            ARRAY | MAP => {
                if depth >= bounds.depth {
                    refuse!(TooDeep);
                }
                let Some(slot) = stack.get_mut(depth) else {
                    return Err(StackFull);
                };
                *slot = level;
                depth += 1;
                let map = kind == MAP;
                level = Level {
                    // Keep a saturated count even: parity distinguishes keys from values. No input
                    // is long enough to reach that count.
                    left: if map {
                        argument.saturating_mul(2) & !1
                    } else {
                        argument
                    },
                    map,
                    previous: &[],
                };
            }
            _ => {}
        }
        if is_key {
            // The consumed part of `item` is the encoded key.
            let length = item.len() - rest.len();
            let key = item.get(..length).unwrap_or(item);
            if !level.previous.is_empty() && key <= level.previous {
                if key == level.previous {
                    refuse!(DuplicateKey);
                }
                refuse!(KeyOrder);
            }
            level.previous = key;
        }
    }
}

/// Validates UTF-8, with a fast path for ASCII.
fn is_text(bytes: &[u8]) -> bool {
    bytes.is_ascii() || core::str::from_utf8(bytes).is_ok()
}
