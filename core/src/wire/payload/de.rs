//! Decodes a payload into an application's type, as a serde deserialiser.
//!
//! It tries serde's compact forms first, and then the human-readable ones. The payload has been
//! validated before, which limits the recursion to 63 levels.

use core::marker::PhantomData;
use core::mem;

use serde::de::value::SeqDeserializer;
use serde::de::{
    self, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::error::PayloadError;
use super::human_readable::MARKER;
use crate::wire::cbor::{Reader, Value, major};

/// The error of one pass.
pub(super) trait Error: de::Error + From<PayloadError> {}

impl<E: de::Error + From<PayloadError>> Error for E {}

/// The result of two passes that both failed.
pub(super) struct Failed<E> {
    pub(super) first: E,
    pub(super) second: E,
    /// Whether the type asked for a value of any kind in either pass, as serde does to fill its
    /// buffer for a tagged, untagged or flattened type.
    pub(super) buffered: bool,
}

/// Decodes `bytes` in the compact forms, or else in the human-readable forms. If both passes fail,
/// `report` makes the error.
///
/// The passes share one deserialiser type and one call, so that `T`'s code is compiled only once.
pub(super) fn decode<'de, T: de::Deserialize<'de>, E: Error, R>(
    bytes: &'de [u8],
    report: impl FnOnce(Failed<E>) -> R,
) -> Result<T, R> {
    let mut source = Source {
        reader: Reader::new(bytes),
        human_readable: false,
        buffered: false,
        error: PhantomData,
    };
    let mut earlier = None;
    loop {
        let error = match T::deserialize(&mut source) {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        if let Some(first) = earlier {
            return Err(report(Failed {
                first,
                second: error,
                buffered: source.buffered,
            }));
        }
        earlier = Some(error);
        source.reader = Reader::new(bytes);
        source.human_readable = true;
    }
}

struct Source<'de, E> {
    reader: Reader<'de>,
    human_readable: bool,
    /// See [`Failed::buffered`].
    buffered: bool,
    error: PhantomData<E>,
}

/// The error for truncated input, which validation has already ruled out.
const SHORT: PayloadError = PayloadError::InvalidLength;

impl<'de, E: Error> Source<'de, E> {
    /// Passes the next item to the visitor's method for its CBOR type.
    fn visit<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, E> {
        match self.kind() {
            Some(major::ARRAY) => {
                let mut items = Items {
                    left: self.reader.array().ok_or(SHORT)?,
                    from: self,
                };
                let value = visitor.visit_seq(&mut items)?;
                items.end(value)
            }
            Some(major::MAP) => {
                let mut items = Items {
                    left: self.reader.map().ok_or(SHORT)?,
                    from: self,
                };
                let value = visitor.visit_map(&mut items)?;
                items.end(value)
            }
            _ => match self.reader.value().ok_or(SHORT)? {
                Value::Unsigned(value) => visitor.visit_u64(value),
                Value::Negative(value) => visitor.visit_i64(value),
                Value::Bytes(value) => visitor.visit_borrowed_bytes(value),
                Value::Text(value) => visitor.visit_borrowed_str(value),
                Value::Float(value) => visitor.visit_f64(value),
                Value::Bool(value) => visitor.visit_bool(value),
                Value::Null => visitor.visit_unit(),
                Value::Array(_) | Value::Map(_) => Err(PayloadError::InvalidType.into()),
            },
        }
    }

    fn kind(&self) -> Option<u8> {
        self.reader.rest().first().map(|first| first >> 5)
    }

    fn take_null(&mut self) -> bool {
        let mut ahead = self.reader;
        let null = ahead.value() == Some(Value::Null);
        if null {
            self.reader = ahead;
        }
        null
    }
}

/// Passes a byte string to the visitor as a sequence of integers.
#[cold]
fn visit_each_byte<'de, V: Visitor<'de>, E: Error>(
    bytes: &[u8],
    visitor: V,
) -> Result<V::Value, E> {
    SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor)
}

/// Implements the methods in which the item's CBOR type alone decides what the visitor gets.
macro_rules! forward_to_visit {
    ($($method:ident($($unused:ty),*))*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value, E> {
            self.visit(visitor)
        }
    )*};
}

impl<'de, E: Error> Deserializer<'de> for &mut Source<'de, E> {
    type Error = E;

    fn is_human_readable(&self) -> bool {
        self.human_readable
    }

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        self.buffered = true;
        self.visit(visitor)
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        if self.human_readable
            && let Some(bytes) = self.reader.bytes()
        {
            return visit_each_byte(bytes, visitor);
        }
        self.visit(visitor)
    }

    #[inline]
    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, E> {
        self.deserialize_seq(visitor)
    }

    /// Rejects values that overflow to infinity as `f32`.
    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        let mut ahead = self.reader;
        match ahead.value() {
            Some(Value::Float(value)) if !(value as f32).is_finite() => {
                Err(PayloadError::InvalidValue.into())
            }
            _ => self.visit(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        if self.take_null() {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    /// Inlined, so that the compiler compares the names.
    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, E> {
        if name != MARKER {
            return visitor.visit_newtype_struct(self);
        }
        let outer = mem::replace(&mut self.human_readable, true);
        let result = visitor.visit_newtype_struct(&mut *self);
        self.human_readable = outer;
        result
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, E> {
        let unit = match self.kind() {
            Some(major::TEXT) => true,
            Some(major::MAP) if self.reader.map() == Some(1) => false,
            _ => return Err(PayloadError::InvalidType.into()),
        };
        visitor.visit_enum(Variant { from: self, unit })
    }

    /// Accepts only text, so an integer key is never treated as a field index.
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        let name = self.reader.text().ok_or(PayloadError::InvalidType)?;
        visitor.visit_borrowed_str(name)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        self.reader.skip().ok_or(SHORT)?;
        visitor.visit_unit()
    }

    forward_to_visit! {
        deserialize_bool() deserialize_char() deserialize_f64() deserialize_unit() deserialize_map()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf()
        deserialize_unit_struct(&'static str)
        deserialize_tuple_struct(&'static str, usize)
        deserialize_struct(&'static str, &'static [&'static str])
    }
}

/// The items of an array, or the entries of a map.
struct Items<'a, 'de, E> {
    from: &'a mut Source<'de, E>,
    left: u64,
}

impl<E: Error> Items<'_, '_, E> {
    fn end<T>(self, value: T) -> Result<T, E> {
        if self.left > 0 {
            return Err(PayloadError::InvalidLength.into());
        }
        Ok(value)
    }

    /// After validation, a count cannot exceed the remaining bytes.
    fn hint(&self) -> Option<usize> {
        usize::try_from(self.left).ok()
    }
}

impl<'de, E: Error> SeqAccess<'de> for &mut Items<'_, 'de, E> {
    type Error = E;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, E> {
        let Some(left) = self.left.checked_sub(1) else {
            return Ok(None);
        };
        self.left = left;
        seed.deserialize(&mut *self.from).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        self.hint()
    }
}

impl<'de, E: Error> MapAccess<'de> for &mut Items<'_, 'de, E> {
    type Error = E;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, E> {
        let Some(left) = self.left.checked_sub(1) else {
            return Ok(None);
        };
        self.left = left;
        seed.deserialize(&mut *self.from).map(Some)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, E> {
        seed.deserialize(&mut *self.from)
    }

    fn size_hint(&self) -> Option<usize> {
        self.hint()
    }
}

struct Variant<'a, 'de, E> {
    from: &'a mut Source<'de, E>,
    /// A bare name, without contents.
    unit: bool,
}

impl<'de, E: Error> EnumAccess<'de> for Variant<'_, 'de, E> {
    type Error = E;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Self), E> {
        let name = seed.deserialize(&mut *self.from)?;
        Ok((name, self))
    }
}

impl<'a, 'de, E: Error> Variant<'a, 'de, E> {
    fn contents(self) -> Result<&'a mut Source<'de, E>, E> {
        if self.unit {
            return Err(PayloadError::InvalidType.into());
        }
        Ok(self.from)
    }
}

impl<'de, E: Error> VariantAccess<'de> for Variant<'_, 'de, E> {
    type Error = E;

    fn unit_variant(self) -> Result<(), E> {
        if self.unit {
            Ok(())
        } else {
            Err(PayloadError::InvalidType.into())
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, E> {
        seed.deserialize(self.contents()?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, E> {
        self.contents()?.visit(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, E> {
        self.contents()?.visit(visitor)
    }
}
