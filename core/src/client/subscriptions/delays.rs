//! Decides when a reader gets a `Delayed` notice, which says that its messages (*facts*) wait for a
//! decryption key or a membership lookup.
//!
//! The node repeats a failed request while the facts wait, and to the reader that looks like
//! silence. A subscriber passes each failure here, and gets a `Delayed` notice once the wait has
//! reached `LASTING`, and again after each `PATIENCE`. Overlapping waits share their notices, so
//! many blocked publishers do not flood the queue. This type never ends a wait or drops a fact.

use crate::api::notice::Notice;
use crate::base::time::{Duration, Instant};
use crate::rules::patience::{Delay, PATIENCE};

/// A shorter delay is not reported.
const LASTING: Duration = Duration::from_secs(1);

/// When the last notice of each kind was issued. Every failed retry calls `handle`, so no timer is
/// needed.
#[derive(Debug, Default)]
pub(super) struct DelayNotices {
    lasting: Option<Instant>,
    overdue: Option<Instant>,
}

impl DelayNotices {
    /// Returns a notice once the delay is lasting, and then after each [`PATIENCE`].
    pub(super) fn handle(&mut self, now: Instant, delay: Delay) -> Option<Notice> {
        let (reason, waited) = (delay.reason, now.saturating_since(delay.since));
        let (last, is_due) = match waited >= PATIENCE {
            true => {
                let is_due = self
                    .overdue
                    .is_none_or(|at| now.saturating_since(at) >= PATIENCE);
                (&mut self.overdue, is_due)
            }
            false => {
                let is_new = self.lasting.is_none_or(|at| at < delay.since);
                (&mut self.lasting, is_new && waited >= LASTING)
            }
        };
        *last = is_due.then_some(now).or(*last);
        is_due.then_some(Notice::Delayed { reason, waited })
    }
}
