//! The limits and the size of a log on a *backbone*, an external store such as NATS JetStream, as
//! the station's driver reports them.
//!
//! `ExternalLog` shows them in the station's status, and `size.rs` keeps the log within them. A
//! report that ends with the newest known entry also proves that the backbone responds, so the
//! station can append fewer of the empty entries, called *heartbeats*, with which it otherwise
//! tests that.

use crate::station::logs::room::Room;
use crate::store::{Extent, KeptRealm, Retention};
use crate::{Duration, RealmId};

/// The longest time between two heartbeats in a full log.
const MAX_PAUSE: Duration = Duration::from_hours(24);

/// The limits and the contents of an external log, as its driver has just read them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The limits that the store applies.
    pub retention: Retention,
    /// The log's entries, each of which can hold many publications or none.
    pub extent: Extent,
    /// The entries that the size limit has removed early since the station started.
    pub evicted: u64,
}

impl LogState {
    /// Whether the log keeps its entries for so long that a heartbeat each minute is enough for the
    /// positions of idle subscribers.
    pub fn allows_rare_heartbeats(&self) -> bool {
        self.retention.age >= Duration::from_mins(30)
    }

    /// How long a full log goes without a heartbeat after its newest entry. Zero if it has room.
    ///
    /// One each minute would use up the reserve of `room.rs` within weeks. No position ages out
    /// before the oldest entry does, so the pause lasts for half of the time until then.
    pub(super) fn pause_when_full(&self) -> Duration {
        let is_full = self.retention.room_at(self.extent.bytes) != Room::ForAll;
        let Some(oldest_at) = self.extent.oldest_at.filter(|_| is_full) else {
            return Duration::ZERO;
        };
        let held = Duration::from_millis(self.extent.last_at.since(oldest_at).unsigned_abs());
        (self.retention.age.saturating_sub(held) / 2).min(MAX_PAUSE)
    }

    /// Whether the log's newest entry has this number.
    pub(super) fn ends_with(&self, sequence: u64) -> bool {
        self.extent.last == sequence && self.extent.removed < sequence
    }

    /// The station has no disk of its own, so the figures for commits and reads stay at zero.
    pub(super) fn status(&self, realm: RealmId, is_full: bool) -> KeptRealm {
        KeptRealm {
            realm,
            retention: self.retention,
            extent: self.extent,
            is_writable: true,
            is_full,
            commits: 0,
            commit_time: Duration::ZERO,
            failed_commits: 0,
            damaged_reads: 0,
            failed_reads: 0,
            evicted: self.evicted,
            values: 0,
            value_bytes: 0,
            value_capacity: 0,
        }
    }
}
