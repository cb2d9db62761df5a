//! Checks the position from which a returning subscriber wants to resume, and counts what it has
//! missed, on a *backbone* (an external log that stations share).
//!
//! The answer to a resume says how many publications the replay has. On a backbone, finding that
//! out can take several reads, so `Readers` calls `advance` after each, until it no longer returns
//! `Needs`. If the position's entry is gone, unreadable or has another hash, the verdict is
//! `Expired`, and the subscriber gets a gap.
//!
//! Once the position is confirmed, the verdict will be `Covered`. After `COUNT_TIME` or a failed
//! read, the count just ends early, and the remaining publications follow uncounted. The count
//! leaves out copies and ignores losses, which the reader reports when it reaches them.

use alloc::sync::Arc;

use super::cache::{Cache, Place, Step};
use super::entry::Recent;
use crate::base::time::{Duration, Instant};
use crate::station::cursor::Selection;

/// How long a resume may read further pages in order to count.
const COUNT_TIME: Duration = Duration::from_secs(2);

/// The publications that `subscribed` promises.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replay {
    pub(super) from: Place,
    pub(super) count: u64,
    /// The offset of the last counted publication.
    pub(super) until: u64,
    /// Whether the count reached the end of the log.
    pub(super) is_complete: bool,
}

pub(super) enum Verdict {
    Covered(Replay),
    /// The log does not have this place.
    Expired(Place),
    /// The entry with this number must be read first.
    Needs(u64),
}

#[derive(Debug)]
pub(super) struct Resume {
    replay: Replay,
    /// How far the count has come. `None` until the log has confirmed the position.
    counted: Option<Place>,
    recent: Recent,
    deadline: Instant,
}

impl Resume {
    pub(super) fn new(now: Instant, from: Place) -> Self {
        Self {
            replay: Replay {
                from,
                count: 0,
                until: from.offset(),
                is_complete: false,
            },
            counted: None,
            recent: Recent::default(),
            deadline: now.saturating_add(COUNT_TIME),
        }
    }

    /// Counts as far as the cache allows. `read` is the number that was just requested from the
    /// log, so an entry with that number is either cached or gone.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        cache: &Cache,
        filter: &Arc<str>,
        read: Option<u64>,
    ) -> Verdict {
        let from = self.replay.from;
        if self.counted.is_none() {
            match cache.confirms(&from) {
                Some(true) => self.replay.from.stored_at = cache.stored_at(&from),
                None if read != Some(from.sequence) => return Verdict::Needs(from.sequence),
                _ => return Verdict::Expired(from),
            }
        }
        let place = self.counted.get_or_insert(from);
        // The count covers only the filter.
        let counted = Selection {
            filter: Arc::clone(filter),
            has_tallies: false,
        };
        loop {
            match cache.advance(place, &counted) {
                Step::Item(item) if self.recent.insert(item.digest) => {
                    self.replay.count += 1;
                    self.replay.until = place.offset();
                }
                Step::Item(_) | Step::Loss(_) | Step::Rollback(_) => {}
                Step::Uncached if now < self.deadline && read != Some(place.sequence) => {
                    return Verdict::Needs(place.sequence);
                }
                last => {
                    self.replay.is_complete = matches!(last, Step::End);
                    return Verdict::Covered(self.replay);
                }
            }
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.recent.memory()
    }
}
