//! The configuration, inputs and outputs of a [`Lane`](super::Lane), the reorder buffer for one
//! publisher on one topic.
//!
//! They include `Mode`, with which a subscriber chooses its delivery order.

use super::notices::LaneNotice;
use crate::base::time::{Duration, WallMs};
use crate::inbound::order::{OrderConfig, Release};

/// The delivery order of a subscription.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mode {
    /// Deliver on arrival. Gaps are still reported.
    AsArrives,
    /// Deliver only facts that are newer than all earlier ones.
    LatestOnly,
    /// Deliver in the publisher's order.
    #[default]
    Ordered,
}

/// Configuration of a [`Lane`](super::Lane).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneConfig {
    /// The delivery order.
    pub mode: Mode,
    /// How long to wait for a missing number. Default 250 ms.
    pub order_timeout: Duration,
    /// The number of held facts per epoch at which the first gap is skipped early. Default 1024,
    /// minimum 1.
    pub order_max_buffer: usize,
    /// When the subscription was first accepted by a station. An epoch that began more than 5
    /// minutes later starts at 1.
    pub accepted_wall: WallMs,
    /// The sequence numbers are not contiguous. Facts are sorted within the timeout, and gaps are
    /// not reported.
    pub sparse: bool,
    /// An earlier lane of this publisher and topic may have been evicted. The lane then reports
    /// `Resynced` and joins in mid-sequence.
    pub forgotten: bool,
}

impl Default for LaneConfig {
    fn default() -> Self {
        Self {
            mode: Mode::Ordered,
            order_timeout: Duration::from_millis(250),
            order_max_buffer: 1024,
            accepted_wall: WallMs::new(0),
            sparse: false,
            forgotten: false,
        }
    }
}

/// The metadata of an offered fact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The start of the publisher's sequence in wall µs, or 0 if the publication has no epoch.
    pub epoch: u64,
    /// The sequence number, which is at least 1.
    pub seq: u64,
    /// When the publication expires.
    pub until: WallMs,
    /// The fact came from a station's replay.
    pub replayed: bool,
    /// The fact was sent to a single subscriber and bypasses ordering.
    pub anycast: bool,
    /// The caller may have forgotten an earlier copy. A repeat is then a copy, and not a conflict.
    pub copy_possible: bool,
}

/// An output of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LaneItem<T> {
    /// `count` facts reused numbers within `first..=last` and were not delivered.
    Conflict {
        /// Their epoch.
        epoch: u64,
        /// The lowest number.
        first: u64,
        /// The highest number.
        last: u64,
        /// How many facts were not delivered.
        count: u64,
    },
    /// A fact.
    Fact {
        /// The epoch, which is synthetic if the publication has none.
        epoch: u64,
        /// The sequence number.
        seq: u64,
        /// The number was already skipped, or a newer epoch is known.
        late: bool,
        /// The offered item.
        item: T,
    },
    /// The first fact of another epoch has arrived.
    Restarted {
        /// The new epoch.
        epoch: u64,
        /// Whether the epoch ranks above the earlier ones.
        greater: bool,
    },
    /// The lane has forgotten an epoch, or some numbers from before it joined one.
    Resynced {
        /// The current epoch.
        epoch: u64,
    },
    /// `first..=last` did not arrive in time.
    Skipped {
        /// Their epoch.
        epoch: u64,
        /// The lowest number.
        first: u64,
        /// The highest number.
        last: u64,
    },
    /// Two epochs have both been active for a minute.
    TwoCounters {
        /// The greater epoch.
        epoch: u64,
    },
}

/// A lane's counters since its creation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LaneStats {
    /// Facts delivered as late.
    pub late: u64,
    /// Skipped ranges.
    pub skips: u64,
    /// Facts that reused a sequence number.
    pub conflicts: u64,
    /// Copies that dedup had forgotten.
    pub duplicates: u64,
    /// Facts older than the newest (`latest_only`).
    pub superseded: u64,
    /// Changes of epoch.
    pub restarts: u64,
}

impl LaneConfig {
    pub(super) fn order(&self) -> OrderConfig {
        OrderConfig {
            timeout: self.order_timeout,
            max_held: self.order_max_buffer,
            as_arrives: self.mode == Mode::AsArrives,
            sparse: self.sparse,
        }
    }
}

impl<T> From<Release<T>> for LaneItem<T> {
    fn from(release: Release<T>) -> Self {
        match release {
            Release::Fact {
                epoch,
                seq,
                late,
                item,
            } => Self::Fact {
                epoch,
                seq,
                late,
                item,
            },
            Release::Skipped { epoch, first, last } => Self::Skipped { epoch, first, last },
        }
    }
}

impl<T> From<LaneNotice> for LaneItem<T> {
    fn from(notice: LaneNotice) -> Self {
        match notice {
            LaneNotice::Conflict {
                epoch,
                first,
                last,
                count,
            } => Self::Conflict {
                epoch,
                first,
                last,
                count,
            },
            LaneNotice::Restarted { epoch, greater } => Self::Restarted { epoch, greater },
            LaneNotice::Resynced { epoch } => Self::Resynced { epoch },
            LaneNotice::TwoCounters { epoch } => Self::TwoCounters { epoch },
        }
    }
}
