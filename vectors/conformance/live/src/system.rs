//! Gives the conformance cases the real time and random keys. The implementation under test runs on
//! a real clock, so the cases cannot use fixed dates.

use tidings::crypto::SecretKey;
use tidings_common::Clock;
use tidings_common::files::FileError;
pub(crate) use tidings_common::formats::secret::random_seed as seed;

/// The wall clock in Unix milliseconds.
pub(crate) fn now() -> u64 {
    Clock::start().now().wall.as_millis()
}

pub(crate) fn key() -> Result<SecretKey, FileError> {
    Ok(SecretKey::from_seed(*seed()?))
}
