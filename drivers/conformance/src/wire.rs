//! Families that test encodings and cryptography. An accepted input is also encoded again, which
//! must reproduce its bytes.

pub(crate) mod batches;
pub(crate) mod calls;
pub(crate) mod cbor;
pub(crate) mod codes;
pub(crate) mod derived_keys;
pub(crate) mod files;
pub(crate) mod frames;
pub(crate) mod grants;
pub(crate) mod handshake;
pub(crate) mod ids;
pub(crate) mod keys;
pub(crate) mod objects;
pub(crate) mod positions;
pub(crate) mod records;
pub(crate) mod runs;
pub(crate) mod seal;
pub(crate) mod topics;
