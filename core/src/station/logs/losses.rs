//! Merges the consecutive losses of a subscription into one `skipped` frame, which tells the
//! subscriber of publications that it will not get.
//!
//! A reader of a log on disk or in NATS JetStream can pass thousands of expired or damaged entries
//! in a row, and a frame for each would flood its subscriber. `Losses` therefore holds one loss
//! open, and widens its window of time while further losses have the same reason. A loss with
//! another reason writes the open one first. The reader calls `write` before each event and each
//! `progress`, so that a subscriber's position never passes a loss that has not been reported. If
//! the size of one merged loss is unknown, so is the total, and the frame has the count 0.

use super::output::{Loss, Output};
use crate::WallMs;
use crate::base::time::Duration;
use crate::code::SkipReason;
use crate::station::cursor::Cursor;
use crate::wire::LOST_ENTRIES;

/// `age` adds this many milliseconds, because a log may stamp its entries with another clock.
const CLOCK_MARGIN_MS: u64 = 1000;

/// A loss that may still grow.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenLoss {
    pub(super) since: WallMs,
    /// The end of the window. `None` means now.
    pub(super) until: Option<WallMs>,
    /// 0 if the number is unknown.
    pub(super) count: u64,
    pub(super) reason: SkipReason,
}

impl OpenLoss {
    pub(super) fn one(since: WallMs, reason: SkipReason) -> Self {
        Self {
            since,
            until: None,
            count: 1,
            reason,
        }
    }

    /// Entries that are missing or damaged.
    pub(super) fn unknown(since: WallMs) -> Self {
        Self {
            count: 0,
            ..Self::one(since, SkipReason::Overrun)
        }
    }

    /// Entries that the log has lost, as in a restore. Their frame is that of a hole.
    pub(super) fn restored(since: WallMs) -> Self {
        Self {
            reason: SkipReason::PeerInterrupted,
            ..Self::unknown(since)
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Losses(pub(super) Option<OpenLoss>);

impl Losses {
    pub(super) fn add(&mut self, to: &mut Cursor, loss: OpenLoss, out: &mut Output<'_>) {
        match &mut self.0 {
            Some(earlier) if earlier.reason == loss.reason => {
                earlier.since = earlier.since.min(loss.since);
                earlier.until = loss.until;
                earlier.count = match earlier.count.min(loss.count) {
                    0 => 0,
                    _ => earlier.count + loss.count,
                };
            }
            _ => {
                self.write(to, out);
                self.0 = Some(loss);
            }
        }
    }

    /// Writes the open loss, if there is one.
    #[inline]
    pub(super) fn write(&mut self, to: &mut Cursor, out: &mut Output<'_>) {
        if let Some(open) = self.0.take() {
            let (now, since) = (out.now.wall, open.since);
            let loss = Loss {
                count: open.count,
                from: age(now, since),
                to: open
                    .until
                    .map_or(Duration::ZERO, |until| elapsed(now, until.max(since))),
                reason: open.reason,
            };
            match loss.reason {
                SkipReason::PeerInterrupted => out.hole(to, LOST_ENTRIES, loss.from, loss.to),
                _ => out.skipped(to, &loss),
            }
            // The subscriber's position must pass the loss, or a resume would report it again.
            to.progress_due = true;
        }
    }
}

/// An upper bound on the time since `then`.
pub(super) fn age(now: WallMs, then: WallMs) -> Duration {
    elapsed(now, then) + Duration::from_millis(CLOCK_MARGIN_MS)
}

pub(super) fn elapsed(now: WallMs, then: WallMs) -> Duration {
    Duration::from_millis(now.since(then).max(0).unsigned_abs())
}
