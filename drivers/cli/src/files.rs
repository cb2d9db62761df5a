//! The formats of the files that only the command uses. The library has the others.

pub(crate) mod keyfile;

pub(crate) use tidings_common::formats::{signedfile, textfile, tomlfile};
