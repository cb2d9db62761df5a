//! Python functions that create and read the same key files as the `tidings` command.

use std::path::PathBuf;
use std::time::Duration;

use pyo3::prelude::*;
use tidings::code::SealPolicy;
use tidings_common::formats::realm;
use tidings_mio::files;

use crate::errors::Failure;

/// The default of `tidings group keygen`.
const ROTATION: Duration = Duration::from_secs(15 * 60);

/// Generates a node's key, as `tidings keygen` does, and returns the node's id.
///
/// It writes `file` and `file.epoch`, and replaces neither. Keep them together.
#[pyfunction]
pub(crate) fn create_key(file: PathBuf) -> Result<String, Failure> {
    Ok(files::create_key(file)?.node_id().to_string())
}

/// Returns the id of the node whose key is in `file`.
#[pyfunction]
pub(crate) fn node_id(file: PathBuf) -> Result<String, Failure> {
    Ok(files::load_key(file)?.node_id().to_string())
}

/// Generates the secret of a sealed group, as `tidings group keygen` does.
///
/// The group covers `prefix`, such as "demo/acme", and all topics below it. Anybody who has the
/// file can read and seal them. Pass it to `open` as `group_keys`.
#[pyfunction]
pub(crate) fn create_group_keys(file: PathBuf, prefix: &str) -> Result<(), Failure> {
    let realm = realm::name(None, prefix);
    files::create_group_keys(file, realm, prefix, SealPolicy::Required, ROTATION)?;
    Ok(())
}
