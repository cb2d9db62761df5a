//! The files of the `tidings` command, for programs (feature `files`).
//!
//! | File | Flag | Read with | Write with |
//! |---|---|---|---|
//! | Key | `--key` | [`load_key`] | [`create_key`] |
//! | Group keys | `--keys` | [`load_group_keys`] | [`create_group_keys`] |
//! | Sources | `--sources` | [`SourcesFile::load`] | [`SourcesFile::save`] |
//! | Positions | `--resume` | [`CheckpointFile::open`] | [`CheckpointFile::save`] |
//! | A distributor's keys | `--data` | [`KeyStore::open`] | |
//! | Configuration | `--config` | [`NodeConfig::load`] | |
//!
//! All of these calls block until the disk has answered.

mod group_keys;
mod key;
mod key_store;
mod node;
mod sources;

pub use group_keys::{create_group_keys, load_group_keys};
pub use key::{create_key, create_key_without_epochs, epoch_file, load_key};
pub use key_store::KeyStore;
pub use node::NodeConfig;
pub use sources::SourcesFile;

#[cfg(doc)]
use crate::CheckpointFile;
#[doc(inline)]
pub use crate::formats::FileError;
