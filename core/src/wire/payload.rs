//! Converts an application's serde values to and from the canonical CBOR that a publication carries
//! as its payload.
//!
//! - Structs and maps become maps with sorted keys.
//! - Enums are externally tagged: `"Unit"` or `{"Variant": …}`.
//! - `None` and `()` become `null`, so `Some(())` decodes as `None`.
//! - A `char` becomes text.
//! - Floats become binary64 and must be finite. Integers must fit in `i64`.
//! - `is_human_readable` is false, except inside [`HumanReadable`] and when decoding tries again.

mod de;
mod detailed;
mod error;
mod human_readable;
mod ser;

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

pub use self::detailed::DecodeError;
pub use self::error::PayloadError;
pub use self::human_readable::HumanReadable;
use super::cbor::{Bounds, CborFault, MAX_DEPTH, MAX_ITEMS, Simples, walk};

/// The maximum nesting depth of a payload. The enclosing publication uses one level.
pub const MAX_PAYLOAD_DEPTH: usize = MAX_DEPTH - 1;

/// The maximum number of items in an outgoing payload. The rest are reserved for the enclosing
/// publication.
pub const MAX_PAYLOAD_ITEMS: u32 = MAX_ITEMS - 64;

/// The length in bytes at which encoding a payload stops, because no frame can be longer. A node's
/// own limit is usually lower, as it follows the `max_frame` of its stations.
pub const MAX_PAYLOAD_BYTES: usize = super::MAX_MAX_FRAME as usize;

/// Encodes a value as a payload.
///
/// # Errors
/// The value cannot be represented on the wire. Encoding stops at the first part that exceeds a
/// limit, before that part is copied.
pub fn to_payload<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, PayloadError> {
    ser::to_vec(value)
}

/// Validates and decodes a payload. The result may borrow from `bytes`.
///
/// Some types, such as `IpAddr` and `Uuid`, have a compact form and a human-readable one. This
/// function first decodes the value in the compact forms, which [`to_payload`] writes. If that
/// fails, it decodes the whole value again in the human-readable forms, which other languages
/// send. That second pass also accepts bytes for a sequence such as `Vec<u8>`, except inside a
/// tagged, untagged or flattened type, where the field needs `serde_bytes`.
///
/// # Errors
/// The bytes are not canonical CBOR or do not match `T`. If both passes fail, the error is that of
/// the first.
pub fn from_payload<'de, T: Deserialize<'de>>(bytes: &'de [u8]) -> Result<T, PayloadError> {
    check_received(bytes).map_err(PayloadError::Cbor)?;
    from_checked(bytes)
}

/// Like [`from_payload`], but the error has the message of `T`'s own `Deserialize` implementation.
///
/// # Errors
/// The bytes are not canonical CBOR or do not match `T`.
pub fn from_payload_detailed<'de, T: Deserialize<'de>>(bytes: &'de [u8]) -> Result<T, DecodeError> {
    check_received(bytes).map_err(DecodeError::not_cbor)?;
    de::decode(bytes, DecodeError::of_passes)
}

/// Decodes a payload that has already been validated.
pub(crate) fn from_checked<'de, T: Deserialize<'de>>(bytes: &'de [u8]) -> Result<T, PayloadError> {
    de::decode(bytes, |failed| failed.first)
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
