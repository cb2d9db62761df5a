//! Gives the subcommands one place for their file handling: `keyfile` selects the key of a run, and
//! the readers of text, TOML and signed files are re-exported from the library.

pub(crate) mod keyfile;

pub(crate) use tidings_common::formats::{signedfile, textfile, tomlfile};
