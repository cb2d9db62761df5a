//! Conversion between serde values and canonical CBOR payloads.
//!
//! - Structs and maps become maps with sorted keys.
//! - Enums are externally tagged: `"Unit"` or `{"Variant": …}`.
//! - `None` and `()` become `null`, so `Some(())` decodes as `None`.
//! - A `char` becomes text.
//! - Floats become binary64 and must be finite. Integers must fit in `i64`.
//! - `is_human_readable` is false.

mod de;
mod ser;

use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

pub(crate) use self::de::from_checked;
use super::cbor::{Bounds, CborFault, MAX_DEPTH, MAX_ITEMS, Simples, walk};

/// The maximum nesting depth of a payload. The enclosing publication uses one level.
pub const MAX_PAYLOAD_DEPTH: usize = MAX_DEPTH - 1;

/// The maximum number of items in an outgoing payload. The rest are reserved for the enclosing
/// publication.
pub const MAX_PAYLOAD_ITEMS: u32 = MAX_ITEMS - 64;

/// The reason a payload cannot be encoded or decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum PayloadError {
    /// The bytes are not canonical CBOR. Encode them with [`to_payload`].
    Cbor(CborFault),
    /// The type's `Serialize` or `Deserialize` implementation failed.
    Custom,
    /// A field occurs twice while reading.
    DuplicateField(&'static str),
    /// Two map keys have the same encoding.
    DuplicateKey,
    /// A float is NaN or infinite.
    Float,
    /// An integer does not fit in `i64`. Send it as text or bytes.
    IntegerRange,
    /// The number of items does not match the type.
    InvalidLength,
    /// The CBOR type does not match the Rust type.
    InvalidType,
    /// The value is out of range for the type.
    InvalidValue,
    /// A map key is neither text nor an integer.
    KeyKind,
    /// A required field is missing.
    MissingField(&'static str),
    /// The value is nested more than 63 levels deep.
    TooDeep,
    /// The value has more than 131,008 items.
    TooManyItems,
    /// The type rejects an unknown field.
    UnknownField,
    /// An enum variant the type does not know.
    UnknownVariant,
}

impl fmt::Display for PayloadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Cbor(fault) => return write!(f, "not canonical CBOR: {fault}"),
            Self::DuplicateField(name) => return write!(f, "field `{name}` occurs twice"),
            Self::MissingField(name) => return write!(f, "field `{name}` is missing"),
            Self::Custom => "the type's serde implementation failed",
            Self::DuplicateKey => "duplicate map key",
            Self::Float => "a float that is not finite",
            Self::IntegerRange => "an integer outside the range of i64",
            Self::InvalidLength => "wrong number of items for the type",
            Self::InvalidType => "the value has the wrong type",
            Self::InvalidValue => "invalid value for the type",
            Self::KeyKind => "a map key that is neither text nor integer",
            Self::TooDeep => "over 63 levels deep",
            Self::TooManyItems => "over 131008 items",
            Self::UnknownField => "unknown field",
            Self::UnknownVariant => "unknown enum variant",
        })
    }
}

impl core::error::Error for PayloadError {}

/// Encodes a value as a payload.
///
/// # Errors
/// The value cannot be represented on the wire.
pub fn to_payload<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, PayloadError> {
    ser::to_vec(value)
}

/// Validates and decodes a payload. The result may borrow from `bytes`.
///
/// # Errors
/// The bytes are not canonical CBOR or do not match `T`.
pub fn from_payload<'de, T: Deserialize<'de>>(bytes: &'de [u8]) -> Result<T, PayloadError> {
    check_received(bytes).map_err(PayloadError::Cbor)?;
    from_checked(bytes)
}

/// Checks that `bytes` is one canonical value within 63 levels and 131,008 items.
///
/// # Errors
/// Returns the first violation.
pub fn check_payload(bytes: &[u8]) -> Result<(), CborFault> {
    walk(
        bytes,
        Simples::Anywhere,
        Bounds {
            depth: MAX_PAYLOAD_DEPTH,
            items: MAX_PAYLOAD_ITEMS,
        },
    )
}

/// Other implementations may use the items that [`MAX_PAYLOAD_ITEMS`] reserves.
fn check_received(bytes: &[u8]) -> Result<(), CborFault> {
    walk(
        bytes,
        Simples::Anywhere,
        Bounds {
            depth: MAX_PAYLOAD_DEPTH,
            items: MAX_ITEMS,
        },
    )
}

#[cfg(test)]
mod tests;
