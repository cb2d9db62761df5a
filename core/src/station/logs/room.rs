//! Decides who may still add to a persistent log that refuses publications when it is full, on the
//! station's disk or in NATS JetStream.
//!
//! If such a log took everything up to its size, one heavy publisher would stop all others. So it
//! counts as full at seven eighths. The last eighth is a *reserve* for the publishers that have
//! stored less than 1/64 of the size today, as `usage.rs` counts it.

use crate::store::Retention;

/// Whose publications a log takes at its present size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::station) enum Room {
    ForAll,
    /// Those of publishers that have stored fewer than this many bytes today.
    Reserve(u64),
    ForNobody,
}

impl Retention {
    /// Whether a store of this many bytes counts as full, which it does from seven eighths of
    /// [`bytes`](Self::bytes) on.
    pub fn is_full_at(self, bytes: u64) -> bool {
        bytes >= self.bytes / 8 * 7
    }

    /// The daily bytes below which a publisher may use the reserve.
    pub(super) fn ration(self) -> u64 {
        self.bytes / 64
    }

    /// The room in a store of this many bytes. One that evicts can always make room.
    pub(super) fn room_at(self, bytes: u64) -> Room {
        if !self.refuses_when_full || !self.is_full_at(bytes) {
            Room::ForAll
        } else if bytes < self.bytes {
            Room::Reserve(self.ration())
        } else {
            Room::ForNobody
        }
    }
}
