//! Detects two processes that publish on one topic with the same key.
//!
//! Each process has its own epoch, the number that tells a publisher's runs apart. After an
//! ordinary restart the old epoch soon falls silent, so two epochs that both still advance after
//! `MAX_OVERLAP` show two processes. The lane (reorder buffer) then reports `TwoCounters` once for
//! that pair, which has no effect on delivery. Replayed publications do not count.
//!
//! A third epoch replaces the one seen least recently and restarts the wait. Three processes that
//! publish in turn can therefore go unreported.

use crate::base::time::{Duration, Instant};

/// Two epochs may overlap for this long after an ordinary restart.
const MAX_OVERLAP: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
struct Counter {
    epoch: u64,
    highest: u64,
    last_seen: Instant,
    /// The epoch advanced at least a minute after the second epoch appeared.
    active: bool,
}

/// The two epochs seen most recently.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DuplicatePublisher {
    counters: [Option<Counter>; 2],
    /// When the second epoch appeared.
    since: Instant,
    reported: bool,
}

impl DuplicatePublisher {
    /// Records a live fact.
    pub(super) fn record(&mut self, now: Instant, epoch: u64, seq: u64) {
        let long = now >= self.since.saturating_add(MAX_OVERLAP);
        if let Some(counter) = self
            .counters
            .iter_mut()
            .flatten()
            .find(|c| c.epoch == epoch)
        {
            counter.last_seen = now;
            if seq > counter.highest {
                counter.highest = seq;
                counter.active |= long;
            }
            return;
        }
        let age = |at: usize| self.counters[at].map(|counter| (counter.last_seen, counter.epoch));
        let oldest = usize::from(age(1) < age(0));
        self.counters[oldest] = Some(Counter {
            epoch,
            highest: seq,
            last_seen: now,
            active: false,
        });
        if let Some(other) = &mut self.counters[1 - oldest] {
            other.active = false;
        }
        self.since = now;
        self.reported = false;
    }

    /// The greater epoch, if both are active and this has not been reported yet.
    pub(super) fn unreported(&self) -> Option<u64> {
        let [Some(a), Some(b)] = self.counters else {
            return None;
        };
        (!self.reported && a.active && b.active).then(|| a.epoch.max(b.epoch))
    }

    #[cfg(feature = "alloc")]
    pub(super) fn has_two(&self) -> bool {
        self.counters.iter().all(Option::is_some)
    }

    pub(super) fn mark_reported(&mut self) {
        self.reported = true;
    }
}
