//! Converts between JavaScript values and payloads. The core encodes them and enforces their
//! limits.
//!
//! A call between JavaScript and the module costs more than encoding an item, so a value crosses
//! in one call, in the flat form that `src/flat.ts` describes.

use std::cell::Cell;
use std::fmt;
use std::iter::repeat_n;

use js_sys::{Array, Uint8Array};
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::ser::{self, Serializer};
use serde::{Deserialize, Deserializer, Serialize};
use wasm_bindgen::prelude::*;

use crate::bridge::unflatten;

/// The greatest integer below which every integer is a distinct `number`.
const MAX_SAFE: i64 = (1 << 53) - 1;

// The kinds of items, as in `src/flat.ts`.
const NULL: u8 = 0;
const BOOLEAN: u8 = 1;
const NUMBER: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const OTHER: u8 = 6;

/// A value to send, from `src/payload.ts`.
pub(crate) struct Outgoing<'a> {
    pub(crate) items: &'a [f64],
    pub(crate) text: &'a str,
    pub(crate) others: &'a Array,
}

impl Serialize for Outgoing<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let rest = Rest {
            items: Cell::new(self.items),
            text: Cell::new(self.text),
            others: self.others,
        };
        rest.serialize(to)
    }
}

/// What is left of an `Outgoing`. Serialising it takes the next item, with all that this contains.
struct Rest<'a> {
    items: Cell<&'a [f64]>,
    text: Cell<&'a str>,
    others: &'a Array,
}

impl Serialize for Rest<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let malformed = || ser::Error::custom("no payload");
        let (&[kind, number], rest) = self.items.get().split_first_chunk().ok_or_else(malformed)?;
        self.items.set(rest);
        match kind as u8 {
            NULL => to.serialize_unit(),
            BOOLEAN => to.serialize_bool(number != 0.0),
            NUMBER => {
                // Comparing bits keeps the sign of a negative zero.
                let integer = (number as i64).clamp(-MAX_SAFE, MAX_SAFE);
                match (integer as f64).to_bits() == number.to_bits() {
                    true => to.serialize_i64(integer),
                    false => to.serialize_f64(number),
                }
            }
            TEXT => {
                let parts = split_utf16(self.text.get(), number as usize);
                let (text, rest) = parts.ok_or_else(malformed)?;
                self.text.set(rest);
                to.serialize_str(text)
            }
            ARRAY => to.collect_seq(repeat_n(self, number as usize)),
            MAP => to.collect_map(repeat_n((self, self), number as usize)),
            _ => match self.others.get(number as u32).dyn_into::<Uint8Array>() {
                Ok(bytes) => to.serialize_bytes(&bytes.to_vec()),
                Err(big) => to.serialize_i64(i64::try_from(big).map_err(|_| malformed())?),
            },
        }
    }
}

/// Splits `text` after as many UTF-16 code units.
fn split_utf16(text: &str, mut units: usize) -> Option<(&str, &str)> {
    let parts = text.split_at_checked(units);
    parts.filter(|(head, _)| head.is_ascii()).or_else(|| {
        let mut rest = text.chars();
        while units > 0 {
            units = units.checked_sub(rest.next()?.len_utf16())?;
        }
        text.split_at_checked(text.len() - rest.as_str().len())
    })
}

/// A received value, as the program sees it.
pub(crate) struct Incoming(pub(crate) JsValue);

impl<'de> Deserialize<'de> for Incoming {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut flat = Flat::default();
        from.deserialize_any(&mut flat)?;
        // Bytes on their own are common, and are complete already.
        let is_alone = flat.items.len() == 2;
        let alone = flat.others.pop_if(|_| is_alone);
        Ok(Self(alone.unwrap_or_else(|| {
            unflatten(&flat.items, &flat.text, flat.others.iter().collect())
        })))
    }
}

#[derive(Default)]
struct Flat {
    items: Vec<f64>,
    text: String,
    others: Vec<JsValue>,
}

impl Flat {
    /// Returns the place of the item's number.
    fn push(&mut self, kind: u8, number: f64) -> usize {
        self.items.push(kind.into());
        self.items.push(number);
        self.items.len() - 1
    }

    fn push_other(&mut self, value: JsValue) {
        self.push(OTHER, self.others.len() as f64);
        self.others.push(value);
    }
}

impl<'de> DeserializeSeed<'de> for &mut Flat {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Flat {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a payload")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.push(NULL, 0.0);
        Ok(())
    }

    fn visit_bool<E>(self, flag: bool) -> Result<(), E> {
        self.push(BOOLEAN, flag.into());
        Ok(())
    }

    fn visit_i64<E: de::Error>(self, integer: i64) -> Result<(), E> {
        if (-MAX_SAFE..=MAX_SAFE).contains(&integer) {
            return self.visit_f64(integer as f64);
        }
        self.push_other(integer.into());
        Ok(())
    }

    fn visit_u64<E: de::Error>(self, integer: u64) -> Result<(), E> {
        self.visit_i64(integer.try_into().map_err(E::custom)?)
    }

    fn visit_f64<E>(self, number: f64) -> Result<(), E> {
        self.push(NUMBER, number);
        Ok(())
    }

    fn visit_str<E>(self, text: &str) -> Result<(), E> {
        let units = match text.is_ascii() {
            true => text.len(),
            false => text.chars().map(char::len_utf16).sum(),
        };
        self.push(TEXT, units as f64);
        self.text.push_str(text);
        Ok(())
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<(), E> {
        self.push_other(Uint8Array::from(bytes).into());
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let count = self.push(ARRAY, 0.0);
        while items.next_element_seed(&mut *self)?.is_some() {
            self.items[count] += 1.0;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let count = self.push(MAP, 0.0);
        while entries.next_key_seed(&mut *self)?.is_some() {
            entries.next_value_seed(&mut *self)?;
            self.items[count] += 1.0;
        }
        Ok(())
    }
}
