//! Lets programs read and write the same key, state and configuration files as the `tidings`
//! command (feature `files`). In the table, *group keys* encrypt topics, a *distributor* serves
//! such keys, *sources* are the publishers that a subscriber accepts, and *positions* say how far
//! it has read.
//!
//! | File | Flag | Read with | Write with |
//! |---|---|---|---|
//! | Key | `--key` | [`load_key`] | [`create_key`] |
//! | Group keys | `--keys` | [`load_group_keys`] | [`create_group_keys`] |
//! | Sources | `--sources` | [`SourcesFile::load`] | [`SourcesFile::save`] |
//! | Positions | `--resume` | [`CheckpointFile::open`] | [`CheckpointFile::save`] |
//! | A distributor's keys | `--data` | [`KeyStore::open`] | |
//! | A distributor's secret | `--derive-keys` | [`SecretFile::load`] | [`SecretFile::create`] |
//! | Configuration | `--config` | [`NodeConfig::load`] | |
//!
//! All of these calls block until the disk has answered.

#[cfg(feature = "checkpoint-file")]
pub(crate) mod checkpoint_file;
pub(crate) mod epoch;
#[cfg(feature = "files")]
mod grants;
#[cfg(feature = "files")]
mod group_keys;
#[cfg(feature = "files")]
pub(crate) mod invite;
#[cfg(feature = "files")]
pub(crate) mod key;
#[cfg(feature = "files")]
mod key_store;
#[cfg(feature = "files")]
pub(crate) mod node;
pub(crate) mod removed_file;
#[cfg(feature = "files")]
mod secret_file;
#[cfg(feature = "files")]
mod sources;
#[cfg(all(feature = "files", feature = "json"))]
pub(crate) mod subkeys;

#[cfg(feature = "files")]
#[doc(hidden)]
pub use self::grants::GrantSource;
#[cfg(feature = "files")]
pub use self::{
    group_keys::{create_group_keys, load_group_keys},
    key::{create_key, create_key_without_epochs, epoch_file, key_text, load_key},
    key_store::KeyStore,
    node::NodeConfig,
    secret_file::SecretFile,
    sources::SourcesFile,
};
#[cfg(all(doc, feature = "files"))]
use crate::CheckpointFile;
#[cfg(feature = "files")]
#[doc(inline)]
pub use crate::formats::FileError;
