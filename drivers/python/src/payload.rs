//! Converts between Python values and payloads. The core encodes them and enforces their limits.

mod decode;
mod encode;

pub(crate) use self::decode::decode;
pub(crate) use self::encode::publication;
