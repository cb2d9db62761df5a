//! The trait through which the verifier of an exported file fetches what that file lacks: the keys
//! that decrypt payloads, and the *terms*, the records of when each publisher was a member. By
//! default, it stays offline.

use tidings::crypto::Subkey;
use tidings::record::{Record, RecordKey};
use tidings::wire::Publication;
use tidings::{RealmId, WallMs};

use super::error::VerifyError;

/// Further sources of keys and terms, such as a distributor and its stations. Each call may block.
///
/// This trait serves the command and the language packages. It is not part of the public interface.
pub trait Lookups {
    /// A failed lookup, or a fault of the file.
    type Error: From<VerifyError>;

    /// The publisher's subkey for the sealed publication on `line`, if this source can have it.
    fn subkey(&mut self, _line: u64, _: &Publication<'_>) -> Result<Option<Subkey>, Self::Error> {
        Ok(None)
    }

    /// Reports the subkey of a sealed publication that has been decrypted.
    fn opened(&mut self, _: &Publication<'_>, _: Subkey) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Whether a topic lies in a group that accepts only sealed facts.
    fn requires_seal(&mut self, _: RealmId, _topic: &str) -> Result<bool, Self::Error> {
        Ok(false)
    }

    /// The current terms under these keys, as far as there are any.
    fn terms(&mut self, _: &[RecordKey]) -> Result<Vec<Record>, Self::Error> {
        Ok(Vec::new())
    }

    /// The time up to which one of those terms is known to be the newest. An expired term, as
    /// from a station that runs on an old backup, has none, but still counts against its key.
    fn confirmed_until(&self, _term: &Record) -> Option<WallMs> {
        Some(WallMs::new(u64::MAX))
    }
}

/// No further sources.
pub(super) struct Offline;

impl Lookups for Offline {
    type Error = VerifyError;
}
