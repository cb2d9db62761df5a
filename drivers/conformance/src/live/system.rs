//! The machine's clock and randomness.

use tidings::crypto::SecretKey;
use tidings_common::Clock;
use tidings_common::files::FileError;
pub(super) use tidings_common::formats::secret::random_seed as seed;

/// The wall clock in Unix milliseconds.
pub(super) fn now() -> u64 {
    Clock::start().now().wall.as_millis()
}

pub(super) fn key() -> Result<SecretKey, FileError> {
    Ok(SecretKey::from_seed(*seed()?))
}
