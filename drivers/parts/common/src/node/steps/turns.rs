//! Keeps the calls of one thread in order while another process has the outbox's write lock, and
//! lets `finish` wait for the calls that are still writing.
//!
//! An event loop has many calls on one thread, and a later one could find the lock free first. So a
//! call waits behind the earlier ones of its thread. If none of those makes an attempt for `STALL`,
//! it goes ahead, because it may be a signal handler that has interrupted them.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::thread::{self, ThreadId};
use std::time::Duration;

use tidings::Instant;

use super::{Context, lock};

const STALL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Turns(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// How many calls have had to wait.
    count: u64,
    waiting: BTreeMap<u64, ThreadId>,
    /// How many attempts are running, and how many have ended.
    running: usize,
    attempts: u64,
}

/// One call's place.
pub(super) struct Turn<'a> {
    context: &'a Context,
    number: Option<u64>,
    /// The count of attempts that this call has last seen, and since when.
    seen: Option<(u64, Instant)>,
}

impl<'a> Turn<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        Self {
            context,
            number: None,
            seen: None,
        }
    }

    /// Calls `step` unless an earlier call of this thread still waits.
    pub(super) fn attempt<T>(&mut self, step: impl FnOnce() -> Option<T>) -> Option<T> {
        let (turns, mut result) = (&self.context.turns.0, None);
        let mut state = lock(turns);
        if !self.is_behind(&state, |thread| thread == thread::current().id()) {
            state.running += 1;
            drop(state);
            result = step();
            state = lock(turns);
            (state.running, state.attempts) = (state.running - 1, state.attempts + 1);
        }
        match (&result, self.number) {
            (None, None) => {
                state.count += 1;
                let number = *self.number.insert(state.count);
                state.waiting.insert(number, thread::current().id());
            }
            (Some(_), Some(number)) => _ = state.waiting.remove(&number),
            _ => {}
        }
        result
    }

    /// Whether no call of this thread waits.
    pub(super) fn is_first(&mut self) -> bool {
        let state = lock(&self.context.turns.0);
        !self.is_behind(&state, |thread| thread == thread::current().id())
    }

    /// Whether no call of any thread writes or waits.
    pub(super) fn is_alone(&mut self) -> bool {
        let state = lock(&self.context.turns.0);
        state.running == 0 && !self.is_behind(&state, |_| true)
    }

    fn is_behind(&mut self, state: &State, counts: impl Fn(ThreadId) -> bool) -> bool {
        let mut earlier = state.waiting.range(..self.number.unwrap_or(u64::MAX));
        if !earlier.any(|(_, thread)| counts(*thread)) {
            return false;
        }
        let now = self.context.clock.mono();
        self.seen.take_if(|(seen, _)| *seen != state.attempts);
        let (_, since) = *self.seen.get_or_insert((state.attempts, now));
        now.saturating_since(since) < STALL
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            lock(&self.context.turns.0).waiting.remove(&number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_call_waits_behind_one_that_was_locked_out() {
        let context = Context::default();
        let [mut first, mut second, mut finish] = [(); 3].map(|()| Turn::new(&context));
        assert_eq!(first.attempt(|| None::<u8>), None);
        assert_eq!(second.attempt(|| Some(2)), None);
        let other_thread = || Turn::new(&context).attempt(|| Some(3));
        assert_eq!(
            thread::scope(|it| it.spawn(other_thread).join().unwrap()),
            Some(3)
        );
        assert_eq!(first.attempt(|| Some(1)), Some(1));
        assert!(!finish.is_alone());
        assert_eq!(second.attempt(|| Some(2)), Some(2));
        assert!(finish.is_alone());
    }
}
