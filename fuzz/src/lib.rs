//! What the fuzz targets share. The decoders and models follow WIRE.md, and share no logic with the
//! core.

pub mod decoders;
pub mod harness;
pub mod input;
pub mod models;
pub mod steps;
