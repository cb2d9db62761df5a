//! The rules for the size of a persistent log, on the station's disk or in NATS JetStream: its
//! default, the largest publication, who may add to a full log, and when the operator hears of it.
//!
//! If a log that refuses publications took everything up to its size, one heavy publisher would
//! stop all others. So it counts as full at seven eighths, and the last eighth is a *reserve*. A
//! publisher may use it while its bytes of the day, as `usage.rs` counts them, stay within a
//! *ration* of an eighth of the room that is left. The ration shrinks with that room, so the
//! heaviest publishers stop first, and one of them takes only a ninth of the room each day.

use super::effect::Effect;
use super::usage::Usage;
use crate::code::DiagnosticCode::{DeliveryInterrupted, DeliveryResumed};
use crate::store::Retention;

/// Whose publications a log takes at its present size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::station) enum Room {
    ForAll,
    /// Those that leave their publisher's bytes of the day within this ration.
    Reserve(u64),
    ForNobody,
}

impl Room {
    /// Whether the log takes a publication. `daily_bytes` returns what its publisher will then have
    /// stored today.
    #[inline]
    pub(in crate::station) fn admits(self, daily_bytes: impl FnOnce() -> u64) -> bool {
        match self {
            Self::ForAll => true,
            Self::Reserve(ration) => daily_bytes() <= ration,
            Self::ForNobody => false,
        }
    }
}

impl Retention {
    /// The size of a log for which nobody has stated one.
    pub(in crate::station) const DEFAULT_BYTES: u64 = 4 << 30;

    /// Whether a store of this many bytes counts as full, which it does from seven eighths of
    /// [`bytes`](Self::bytes) on.
    pub fn is_full_at(self, bytes: u64) -> bool {
        bytes >= self.full_bytes()
    }

    fn full_bytes(self) -> u64 {
        self.bytes / 8 * 7
    }

    /// The size of the largest publication. The store needs the rest for itself.
    pub(super) fn max_publication(self) -> usize {
        usize::try_from(self.full_bytes()).unwrap_or(usize::MAX)
    }

    /// The largest ration, which publishers have when the log has just become full.
    pub(super) fn ration(self) -> u64 {
        self.bytes / 64
    }

    /// Whether a store of this many bytes refuses publications, or is within one ration of that.
    pub(super) fn needs_room_at(self, bytes: u64) -> bool {
        self.room_at(bytes.saturating_add(self.ration())) != Room::ForAll
    }

    /// The room in a store of this many bytes. One that evicts can always make room.
    pub(super) fn room_at(self, bytes: u64) -> Room {
        if !self.refuses_when_full || !self.is_full_at(bytes) {
            Room::ForAll
        } else if bytes < self.bytes {
            Room::Reserve((self.bytes - bytes) / 8)
        } else {
            Room::ForNobody
        }
    }
}

/// Tells the operator once that a log is full, and once that it has room again.
#[derive(Debug)]
pub(super) struct FullReport {
    /// The reasons in those two diagnostics.
    reasons: [&'static str; 2],
    is_raised: bool,
}

impl FullReport {
    pub(super) const ON_DISK: Self = Self {
        reasons: ["log_full", "log_writable"],
        is_raised: false,
    };
    pub(super) const ON_BACKBONE: Self = Self {
        reasons: ["backbone_full", "backbone_available"],
        is_raised: false,
    };

    /// Whether the operator was last told that the log is full.
    pub(super) fn is_raised(&self) -> bool {
        self.is_raised
    }

    /// Returns the diagnostic that is due. That of a full log names the heaviest publishers.
    pub(super) fn update(&mut self, is_full: bool, usage: &Usage) -> Option<Effect> {
        let [full, resumed] = self.reasons;
        let was_full = core::mem::replace(&mut self.is_raised, is_full);
        (is_full != was_full).then(|| match is_full {
            true => usage.report(DeliveryInterrupted, full),
            false => Effect::Report(DeliveryResumed, resumed),
        })
    }
}
