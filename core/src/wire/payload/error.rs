//! The error of encoding or decoding a payload. It quotes nothing from the payload, so it is safe
//! to log.

use core::fmt::{self, Display};

use serde::de::{self, Expected, Unexpected};
use serde::ser;

use crate::wire::cbor::CborFault;

/// Ends the message of an error that the wrapper may prevent.
pub(super) const WRAPPER_ADVICE: &str =
    "; a tagged, untagged or flattened type may have to be sent as `HumanReadable`";

/// The reason a payload cannot be encoded or decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum PayloadError {
    /// The bytes are not canonical CBOR. Encode them with [`to_payload`](super::to_payload).
    Cbor(CborFault),
    /// The type's `Serialize` or `Deserialize` implementation failed. For the message of the
    /// latter, call [`Delivery::decode_detailed`](crate::Delivery::decode_detailed).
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
    /// The value takes more than 16 MiB, which no frame can hold. Send it in parts.
    TooLarge,
    /// The value has more than 131,008 items. Each byte of a `Vec<u8>` is an item, so send binary
    /// data with `serde_bytes`.
    TooManyItems,
    /// The type rejects an unknown field.
    UnknownField,
    /// An enum variant the type does not know.
    UnknownVariant,
}

impl PayloadError {
    /// Whether a type can fail in this way when it gets its compact form but expects the other.
    pub(super) const fn may_need_wrapper(self) -> bool {
        matches!(self, Self::Custom | Self::InvalidType | Self::InvalidValue)
    }

    /// Writes what went wrong, without advice.
    pub(super) fn write_reason(self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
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
            Self::TooLarge => "over 16 MiB, and by default a publication may have 1 MiB",
            Self::TooManyItems => "over 131008 items",
            Self::UnknownField => "unknown field",
            Self::UnknownVariant => "unknown enum variant",
        })
    }
}

impl Display for PayloadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_reason(f)?;
        match self {
            Self::Custom => f.write_str(" (when decoding, `decode_detailed` says why)")?,
            Self::TooManyItems => f.write_str(" (in Rust, send a `Vec<u8>` with `serde_bytes`)")?,
            _ => {}
        }
        if self.may_need_wrapper() {
            f.write_str(WRAPPER_ADVICE)?;
        }
        Ok(())
    }
}

impl core::error::Error for PayloadError {}

impl ser::Error for PayloadError {
    fn custom<T: Display>(_: T) -> Self {
        Self::Custom
    }
}

impl de::Error for PayloadError {
    fn custom<T: Display>(_: T) -> Self {
        Self::Custom
    }

    fn invalid_type(_: Unexpected<'_>, _: &dyn Expected) -> Self {
        Self::InvalidType
    }

    fn invalid_value(_: Unexpected<'_>, _: &dyn Expected) -> Self {
        Self::InvalidValue
    }

    fn invalid_length(_: usize, _: &dyn Expected) -> Self {
        Self::InvalidLength
    }

    fn unknown_variant(_: &str, _: &'static [&'static str]) -> Self {
        Self::UnknownVariant
    }

    fn unknown_field(_: &str, _: &'static [&'static str]) -> Self {
        Self::UnknownField
    }

    fn missing_field(field: &'static str) -> Self {
        Self::MissingField(field)
    }

    fn duplicate_field(field: &'static str) -> Self {
        Self::DuplicateField(field)
    }
}
