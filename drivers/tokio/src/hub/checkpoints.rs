//! Decides when a feed takes a checkpoint, and holds each one until its facts are acknowledged.
//!
//! A *feed* passes a network subscription's facts to workers in this process. A *checkpoint* is the
//! position from which a later run resumes, and it covers everything that was read. The feed reads
//! far ahead of slow workers, so the application gets a checkpoint only once all its facts are
//! acknowledged or skipped. A crash then repeats facts, but loses none.
//!
//! One checkpoint per interval could cover a whole burst, and be useless until its end. So the feed
//! also takes some inside a burst, as far as `BUDGET` allows. It postpones new ones while
//! `MAX_WAITING` bytes wait, and takes none after `stop` or if the subscription does not commit.

use std::collections::VecDeque;
use std::time::Duration;

use tidings::Misuse;
use tokio::time::Instant;

/// The bytes of checkpoints that one interval may produce ahead of its timer.
const BUDGET: usize = 32 << 10;
/// The distance between checkpoints grows by one fact whenever this much of the budget is spent.
const BYTES_PER_STEP: usize = 1 << 10;
/// The bytes that may wait for acks. Further checkpoints are postponed.
const MAX_WAITING: usize = 16 << 20;

#[derive(Debug)]
pub(super) struct Checkpoints {
    pub(super) interval: Duration,
    /// Each checkpoint with the number of facts that it covers.
    waiting: VecDeque<(u64, Vec<u8>)>,
    waiting_bytes: usize,
    /// The newest checkpoint that covers only acknowledged facts, until it is handed out.
    ready: Option<Vec<u8>>,
    /// `None` before the first checkpoint is handed out.
    handed_out: Option<Instant>,
    interval_start: Instant,
    spent: usize,
    /// The number of facts that the last checkpoint covers.
    covered: u64,
    /// Whether the last item was a fact that no checkpoint covers. A checkpoint after a notice
    /// could pass that notice before any worker has read it.
    wanted: bool,
    stopped: bool,
}

impl Checkpoints {
    pub(super) fn new(initial: Option<Vec<u8>>) -> Self {
        Self {
            interval: Duration::from_secs(1),
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            ready: initial,
            handed_out: None,
            interval_start: Instant::now(),
            spent: 0,
            covered: 0,
            wanted: false,
            stopped: false,
        }
    }

    pub(super) fn handle_item(&mut self, is_fact: bool) {
        self.wanted = is_fact && !self.stopped;
    }

    /// Takes no further checkpoints. The waiting ones are still handed out.
    pub(super) fn stop(&mut self) {
        (self.stopped, self.wanted) = (true, false);
    }

    /// Calls `take` if a checkpoint is due after `read` facts.
    pub(super) fn take_if_due(
        &mut self,
        read: u64,
        take: impl FnOnce() -> Result<Vec<u8>, Misuse>,
    ) {
        if !self.can_take() {
            return;
        }
        let now = Instant::now();
        let is_timed = self.interval_end().is_some_and(|end| end <= now);
        let distance = (self.spent / BYTES_PER_STEP) as u64;
        let is_affordable = self.spent < BUDGET && read - self.covered > distance;
        if !(is_timed || is_affordable) {
            return;
        }
        self.wanted = false;
        match take() {
            Ok(bytes) => {
                if is_timed {
                    (self.interval_start, self.spent) = (now, 0);
                }
                self.spent += bytes.len();
                self.waiting_bytes += bytes.len();
                self.covered = read;
                self.waiting.push_back((read, bytes));
            }
            // The feed tries again after the next fact.
            Err(Misuse::NotCommittable) => {}
            Err(_) => self.stop(),
        }
    }

    /// Returns the newest checkpoint within `passed` facts. Unless it is the `last` chance, that
    /// happens at most once in an interval.
    pub(super) fn hand_out(&mut self, passed: u64, last: bool) -> Option<Vec<u8>> {
        while let Some((_, bytes)) = self.waiting.pop_front_if(|(facts, _)| *facts <= passed) {
            self.waiting_bytes -= bytes.len();
            self.ready = Some(bytes);
        }
        self.ready.as_ref()?;
        let now = Instant::now();
        if !last && self.handed_out.is_some_and(|at| now - at < self.interval) {
            return None;
        }
        self.handed_out = Some(now);
        self.ready.take()
    }

    /// The next time at which a checkpoint can be taken or handed out.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let take = self.interval_end().filter(|_| self.can_take());
        let handed_out = self.handed_out.filter(|_| self.ready.is_some());
        let hand_out = handed_out.and_then(|at| at.checked_add(self.interval));
        take.into_iter().chain(hand_out).min()
    }

    fn can_take(&self) -> bool {
        self.wanted && self.waiting_bytes < MAX_WAITING
    }

    fn interval_end(&self) -> Option<Instant> {
        self.interval_start.checked_add(self.interval)
    }
}
