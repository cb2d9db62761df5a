//! Naive decoders, which the targets compare with the parsers of the core.

pub mod batch;
pub mod cbor;
pub mod fields;
pub mod positions;
pub mod publication;
pub mod topic;
