//! Converts between JavaScript values and payloads. The core encodes them and enforces their
//! limits.

use std::fmt;

use js_sys::{Array, Map, Uint8Array};
use serde::de::{self, MapAccess, SeqAccess, Visitor};
use serde::ser::{self, Serializer};
use serde::{Deserialize, Deserializer, Serialize};
use wasm_bindgen::prelude::*;

use crate::bridge::new_map;

/// The greatest integer below which every integer is a distinct `number`.
const MAX_SAFE: i64 = (1 << 53) - 1;

/// A payload. One that is sent comes from `src/payload.ts`, so it has no plain objects.
pub(crate) struct Value(pub(crate) JsValue);

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let value = &self.0;
        if let Some(number) = value.as_f64() {
            // Comparing bits keeps the sign of a negative zero.
            let integer = (number as i64).clamp(-MAX_SAFE, MAX_SAFE);
            match (integer as f64).to_bits() == number.to_bits() {
                true => to.serialize_i64(integer),
                false => to.serialize_f64(number),
            }
        } else if let Some(text) = value.as_string() {
            to.serialize_str(&text)
        } else if let Some(bytes) = value.dyn_ref::<Uint8Array>() {
            to.serialize_bytes(&bytes.to_vec())
        } else if let Some(items) = value.dyn_ref::<Array>() {
            to.collect_seq(items.iter().map(Self))
        } else if let Some(map) = value.dyn_ref::<Map>() {
            let mut entries = Vec::new();
            map.for_each(&mut |value, key| entries.push((Self(key), Self(value))));
            to.collect_map(entries)
        } else if let Some(flag) = value.as_bool() {
            to.serialize_bool(flag)
        } else if value.is_null() {
            to.serialize_unit()
        } else {
            let integer = i64::try_from(value.clone());
            to.serialize_i64(integer.map_err(|_| ser::Error::custom("no payload"))?)
        }
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Builder).map(Self)
    }
}

struct Builder;

impl<'de> Visitor<'de> for Builder {
    type Value = JsValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a payload")
    }

    fn visit_unit<E>(self) -> Result<JsValue, E> {
        Ok(JsValue::NULL)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<JsValue, E> {
        Ok(flag.into())
    }

    fn visit_i64<E>(self, integer: i64) -> Result<JsValue, E> {
        Ok(match (-MAX_SAFE..=MAX_SAFE).contains(&integer) {
            true => (integer as f64).into(),
            false => integer.into(),
        })
    }

    fn visit_u64<E: de::Error>(self, integer: u64) -> Result<JsValue, E> {
        self.visit_i64(integer.try_into().map_err(E::custom)?)
    }

    fn visit_f64<E>(self, number: f64) -> Result<JsValue, E> {
        Ok(number.into())
    }

    fn visit_str<E>(self, text: &str) -> Result<JsValue, E> {
        Ok(text.into())
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<JsValue, E> {
        Ok(Uint8Array::from(bytes).into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<JsValue, A::Error> {
        let array = Array::new();
        while let Some(Value(item)) = items.next_element()? {
            array.push(&item);
        }
        Ok(array.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<JsValue, A::Error> {
        let items = Array::new();
        while let Some((Value(key), Value(value))) = entries.next_entry()? {
            items.push(&key);
            items.push(&value);
        }
        Ok(new_map(items))
    }
}
