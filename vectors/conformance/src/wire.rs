//! Runs the test vectors that check the protocol's encodings and cryptography. Most submodules run
//! the JSON file of their name in `vectors/`.
//!
//! Many of them also encode an accepted input again, which must reproduce its bytes.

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
