//! A wrapper that encodes a payload in serde's human-readable forms, as JSON would, for types whose
//! compact form is unsuitable.

use core::fmt;
use core::marker::PhantomData;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The newtype name by which the payload's serialiser and deserialiser recognise the wrapper.
pub(super) const MARKER: &str = "__tidings_HumanReadable";

/// Encodes or decodes a value in serde's human-readable forms, which are those of JSON.
///
/// Some types have two forms. An `IpAddr`, for example, is normally sent as a map of numbers, but
/// as text inside this wrapper. The payload is CBOR either way. Use the wrapper in two cases:
///
/// - The reader is not written in Rust, and expects the text.
/// - Such a type is inside an enum with `#[serde(tag = …)]` or `#[serde(untagged)]`, or under
///   `#[serde(flatten)]`. Serde decodes those from a buffer that asks for the human-readable forms,
///   whatever was sent.
///
/// Wrap the whole payload, or one ordinary field. The wrapper has no effect on a flattened field
/// itself, or as the whole content of an internally tagged variant, because serde removes it there.
///
/// A reader in Rust usually needs no wrapper, because decoding tries the compact forms and then the
/// human-readable ones. But a type may accept its human-readable form as a different compact value,
/// such as hex digits as raw bytes. Decoding as `HumanReadable<T>` rules that out, because it never
/// tries the compact forms.
///
/// In any other serde format, the wrapper is an ordinary newtype.
///
/// ```
/// use core::net::IpAddr;
/// use tidings::wire::{HumanReadable, from_payload, to_payload};
///
/// #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
/// #[serde(tag = "type")]
/// enum Event {
///     Login { from: IpAddr },
/// }
///
/// let event = Event::Login { from: "192.0.2.1".parse()? };
/// let payload = to_payload(&HumanReadable(&event))?;
/// assert_eq!(from_payload::<Event>(&payload)?, event);
/// # Ok::<(), Box<dyn core::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HumanReadable<T>(pub T);

impl<T: Serialize> Serialize for HumanReadable<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_newtype_struct(MARKER, &self.0)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for HumanReadable<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer
            .deserialize_newtype_struct(MARKER, Content(PhantomData))
            .map(Self)
    }
}

struct Content<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for Content<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a newtype struct")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<T, D::Error> {
        T::deserialize(deserializer)
    }
}

#[cfg(test)]
mod tests;
