//! Defers the answers of a distributor, the node that hands out encryption keys, until the driver
//! has stored the keys in those answers.
//!
//! A random key that was handed out and then lost in a crash would leave facts that other members
//! cannot decrypt. So each change of the keys raises a *revision*, and an answer waits here until
//! the driver confirms a `KeySnapshot` with at least the revision of its keys.
//!
//! A distributor without a store defers nothing. With one, an answer waits for as long as the
//! driver does not confirm its snapshot. Once `MAX_DEFERRED` answers wait, the distributor refuses
//! the key requests that would have to wait, with `NoDistributor`.

use alloc::vec::Vec;
use core::fmt;

use zeroize::Zeroizing;

use crate::call::{RequestId, ServiceId};

/// The most answers that wait. Further pulls are refused until the store has caught up.
const MAX_DEFERRED: usize = 1024;

/// An encoded answer, or an encoded snapshot.
pub(crate) type Secret = Zeroizing<Vec<u8>>;

/// The encoded answer to a pull.
pub(crate) struct Answer {
    pub(crate) whole: Secret,
    /// Answers with only a part of a range of history, for a station or a member that cannot take
    /// the whole. Each has the requested key, and the longest comes last.
    ///
    /// Only a station with a link to the distributor reports that an answer is too large. If its
    /// peer in a mesh refuses the answer, the pull times out.
    pub(crate) parts: Vec<Secret>,
}

/// All keys of a distributor, for its driver to store.
///
/// The bytes are secret. They are wiped on drop, and hidden from `Debug` output.
pub struct KeySnapshot {
    pub(crate) service: ServiceId,
    /// The number of changes that it includes.
    pub(super) revision: u64,
    pub(super) bytes: Secret,
}

impl KeySnapshot {
    /// The bytes to store. Every later release accepts them.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }
}

impl fmt::Debug for KeySnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeySnapshot").finish_non_exhaustive()
    }
}

#[derive(Default)]
pub(super) struct Storage {
    /// The revision of the last stored snapshot.
    stored: u64,
    /// Each answer with the revision that it waits for.
    deferred: Vec<(u64, RequestId, Answer)>,
}

impl Storage {
    pub(super) fn has(&self, revision: u64) -> bool {
        revision <= self.stored
    }

    /// Returns `None` if there is no room.
    pub(super) fn defer(
        &mut self,
        revision: u64,
        request: RequestId,
        answer: Answer,
    ) -> Option<()> {
        (self.deferred.len() < MAX_DEFERRED)
            .then(|| self.deferred.push((revision, request, answer)))
    }

    /// Returns the answers that a stored snapshot releases.
    pub(super) fn handle_stored(&mut self, revision: u64) -> Vec<(RequestId, Answer)> {
        self.stored = self.stored.max(revision);
        let released = self
            .deferred
            .extract_if(.., |deferred| deferred.0 <= revision);
        released.map(|deferred| (deferred.1, deferred.2)).collect()
    }
}

impl fmt::Debug for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Storage").finish_non_exhaustive()
    }
}
