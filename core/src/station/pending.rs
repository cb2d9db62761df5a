//! Holds back the answer to a new subscription until the *peers*, the other stations of the mesh,
//! know its filter.
//!
//! A subscriber expects every publication that follows its `subscribed`, but a peer forwards only
//! what it has been asked for. The station therefore keeps the prepared answer here until all peers
//! have accepted the filter. An absent peer must not block subscribing, so the station answers
//! anyway at a deadline, which it can extend once. The subscriber later gets a notice of possible
//! loss for the time in which a peer lacked the filter.

use super::types::{Attached, CursorId, FilterKey};
use crate::base::deadlines::Deadlines;
use crate::base::time::{Duration, Instant};
use crate::collections::btree::{BTreeMap, BTreeSet};

/// The longest wait for the peers, unless they are distant.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// The further wait of a reader without the capability `batch` for batches that are on their way.
const BATCH_WAIT: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct PendingAnswers {
    answers: BTreeMap<CursorId, (Instant, FilterKey, Attached)>,
    by_filter: BTreeMap<FilterKey, BTreeSet<CursorId>>,
    deadlines: Deadlines<CursorId>,
    extended: BTreeSet<CursorId>,
}

impl PendingAnswers {
    pub(super) fn insert(
        &mut self,
        now: Instant,
        answer_time: Duration,
        cursor: CursorId,
        key: FilterKey,
        answer: Attached,
    ) {
        let deadline = now.saturating_add(MAX_WAIT.max(answer_time));
        self.deadlines.insert(deadline, cursor);
        self.by_filter
            .entry(key.clone())
            .or_default()
            .insert(cursor);
        self.answers.insert(cursor, (deadline, key, answer));
    }

    pub(super) fn remove(&mut self, cursor: CursorId) -> Option<(FilterKey, Attached)> {
        let (deadline, key, answer) = self.answers.remove(&cursor)?;
        self.deadlines.cancel(Some(deadline), cursor);
        self.extended.remove(&cursor);
        let cursors = self.by_filter.get_mut(&key)?;
        cursors.remove(&cursor);
        if cursors.is_empty() {
            self.by_filter.remove(&key);
        }
        Some((key, answer))
    }

    pub(super) fn filter(&self, cursor: CursorId) -> Option<&FilterKey> {
        self.answers.get(&cursor).map(|(_, key, _)| key)
    }

    /// One of the subscriptions that wait for a filter.
    pub(super) fn waiting_for(&self, key: &FilterKey) -> Option<CursorId> {
        self.by_filter.get(key)?.first().copied()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    pub(super) fn pop_due(&mut self, now: Instant) -> Option<CursorId> {
        self.deadlines.pop_due(now)
    }

    /// Gives a due subscription more time, unless it has had more. Returns whether it did.
    pub(super) fn extend(&mut self, cursor: CursorId) -> bool {
        let answer = self.answers.get_mut(&cursor);
        let Some((deadline, ..)) = answer.filter(|_| self.extended.insert(cursor)) else {
            return false;
        };
        *deadline = deadline.saturating_add(BATCH_WAIT);
        self.deadlines.insert(*deadline, cursor);
        true
    }

    pub(super) fn memory(&self) -> usize {
        self.answers.len() * 512
    }
}
