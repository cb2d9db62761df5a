//! Remembers the places in a stream that a pull must not reach, for all readers of that stream.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// How long further headers are expected after a new one, or after a failed pull.
const CAUTION: Duration = Duration::from_secs(5);
/// A full table is emptied. Readers then find its messages again, as after a restart.
const MAX_PLACES: usize = 65_536;

#[derive(Debug, Default)]
pub(crate) struct Suspects(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Whether the message at each place is known to have headers.
    places: BTreeMap<u64, bool>,
    failed_at: Option<Instant>,
    found_at: Option<Instant>,
}

impl Suspects {
    /// The first suspect place from `sequence` on.
    pub(super) fn first_from(&self, sequence: u64) -> Option<u64> {
        Some(*self.lock().places.range(sequence..).next()?.0)
    }

    /// A pull has failed at `sequence`, perhaps because of that message.
    pub(super) fn handle_failure(&self, sequence: u64) {
        let mut state = self.lock();
        state.place(sequence);
        state.failed_at = Some(Instant::now());
    }

    /// A reader starts at `sequence`. One that starts at the stream's end comes back at another
    /// place after each failure, and so would never examine a message.
    pub(super) fn handle_start(&self, sequence: u64) {
        let mut state = self.lock();
        if is_recent(state.failed_at) {
            state.place(sequence);
        }
    }

    /// The message at `sequence` has headers. Returns whether that is news.
    pub(super) fn confirm(&self, sequence: u64) -> bool {
        let mut state = self.lock();
        let is_new = !std::mem::replace(state.place(sequence), true);
        if is_new {
            state.found_at = Some(Instant::now());
        }
        is_new
    }

    /// The first message from `sequence` on has no headers, or does not exist yet.
    pub(super) fn clear(&self, sequence: u64) {
        self.lock().places.remove(&sequence);
    }

    /// Whether new headers were found so recently that more may follow.
    pub(super) fn are_spreading(&self) -> bool {
        is_recent(self.lock().found_at)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn place(&mut self, sequence: u64) -> &mut bool {
        if self.places.len() == MAX_PLACES && !self.places.contains_key(&sequence) {
            self.places.clear();
        }
        self.places.entry(sequence).or_default()
    }
}

fn is_recent(time: Option<Instant>) -> bool {
    time.is_some_and(|time| time.elapsed() < CAUTION)
}
