//! The parsers and helpers that the key, state and configuration files share, so that all accept
//! the same text encoding, TOML and values, and protect secrets in the same way.
//!
//! This module serves `files` and the `tidings` command. It is not part of the public interface.

mod error;
pub mod names;
pub mod node_limits;
pub mod parse;
pub mod readers;
pub mod realm;
pub mod secret;
pub mod signedfile;
pub mod textfile;
pub mod times;
pub mod tomlfile;

pub use error::FileError;
