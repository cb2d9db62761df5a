//! Lets a station answer several reads with one write while a publisher's input is backed up.
//!
//! A publisher saves CPU time by signing its publications in batches. When its window of unanswered
//! publications is full, it signs one batch for each group of answers. Answering every read would
//! shrink its batches to the size of one read.

use std::time::Duration;

use tidings::Instant;

use crate::MAX_READ;

/// The longest time for which output waits after the previous write.
const INTERVAL: Duration = Duration::from_millis(2);

/// A read or write of this size suggests that more data is waiting.
const LARGE: usize = MAX_READ / 2;

#[derive(Debug, Default)]
pub(super) struct Coalescing {
    has_backlog: bool,
    /// `None` after a large write, so that a link with much output keeps its throughput.
    next_write: Option<Instant>,
}

impl Coalescing {
    /// Records a read. One that would block has 0 bytes.
    pub(super) fn handle_read(&mut self, bytes: usize) {
        self.has_backlog = bytes >= LARGE;
    }

    pub(super) fn handle_write(&mut self, now: Instant, bytes: usize) {
        self.next_write = (bytes < LARGE).then(|| now.saturating_add(INTERVAL));
    }

    /// Returns the end of the wait if output should wait now.
    pub(super) fn delay(&self, now: Instant) -> Option<Instant> {
        self.next_write.filter(|at| self.has_backlog && now < *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_output_waits_and_only_briefly_behind_a_large_read() {
        let at = Instant::from_millis;
        for (written, read, now, expected) in [
            (100, LARGE, 11, Some(at(12))),
            (100, LARGE, 12, None),
            (100, LARGE - 1, 11, None),
            (100, 0, 11, None),
            (LARGE, LARGE, 11, None),
        ] {
            let mut link = Coalescing::default();
            link.handle_read(LARGE);
            assert_eq!(link.delay(at(10)), None);
            link.handle_write(at(10), written);
            link.handle_read(read);
            assert_eq!(link.delay(at(now)), expected, "{written} {read} {now}");
        }
    }
}
