//! Draws keys and seeds from the operating system's random source. The core has no source of its
//! own, so the drivers supply these.

use tidings::crypto::SecretKey;
use tidings::{Entropy, Seed};
use zeroize::Zeroizing;

use crate::StartError;

/// Generates a new key, and with it a new node id.
///
/// # Errors
/// [`StartError::NoRandomness`].
pub fn generate_key() -> Result<SecretKey, StartError> {
    Ok(SecretKey::from_seed(*random()?))
}

/// Generates the seed and the entropy for one client or station.
///
/// # Errors
/// [`StartError::NoRandomness`].
pub fn generate_seeds() -> Result<(Seed, Entropy), StartError> {
    Ok((Seed::new(*random()?), Entropy::from_os(*random()?)))
}

/// Passes fresh random bytes to `mix`.
pub(crate) fn top_up(mix: impl FnOnce(&[u8; 32])) {
    match random() {
        Ok(bytes) => mix(&bytes),
        // The pool was seeded at start, so it stays safe unless the process was also cloned.
        Err(error) => tracing::error!(target: "tidings", "{error}"),
    }
}

/// Fresh bytes for a client.
pub(crate) fn fresh_bytes() -> Option<[u8; 32]> {
    let mut fresh = None;
    top_up(|bytes| fresh = Some(*bytes));
    fresh
}

fn random() -> Result<Zeroizing<[u8; 32]>, StartError> {
    let mut bytes = Zeroizing::new([0; 32]);
    getrandom::fill(&mut *bytes).map_err(|_| StartError::NoRandomness)?;
    Ok(bytes)
}
