//! Loads the key that a subcommand runs with, or generates a temporary one if there is no key file.

use std::path::Path;

use tidings::NodeId;
use tidings::crypto::SecretKey;
pub(crate) use tidings_common::files::{
    create_key as generate, create_key_without_epochs as create, epoch_file, load_key as load,
};
use tidings_common::formats::secret;
use zeroize::Zeroizing;

use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;

/// Loads the key in `file`, or generates a temporary key.
pub(crate) fn load_or_generate(file: Option<&Path>) -> Result<SecretKey, Failure> {
    file.map_or_else(throwaway, |file| Ok(load(file)?))
}

/// Logs the node id, and whether the key is temporary.
pub(crate) fn log_identity(id: NodeId, is_lasting: bool) {
    match is_lasting {
        true => log(format_args!("key: {id}")),
        false => log(format_args!(
            "key: {id}, temporary. use --key FILE for a lasting identity"
        )),
    }
}

/// Generates a key that is not saved.
pub(crate) fn throwaway() -> Result<SecretKey, Failure> {
    Ok(SecretKey::from_seed(*random_seed()?))
}

/// A seed for a key.
pub(crate) fn random_seed() -> Result<Zeroizing<[u8; 32]>, Failure> {
    Ok(secret::random_seed()?)
}
