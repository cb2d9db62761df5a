//! Decides whether a view is held up by facts that wait for a key or a lookup.
//!
//! A failed request says so at once, and gives the reason. But a request that gets no answer can
//! take minutes to fail, while the view knows that its values are old. So the view is also held up
//! once no waiting fact has left for `LONGEST_WAIT`. A steady stream of short waits does not count.

use crate::{Duration, Instant};

const LONGEST_WAIT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Stall {
    /// Why the last request has failed.
    pub(super) reason: Option<&'static str>,
    waiting: usize,
    /// When the present wait begins to hold the view up.
    lasts_at: Option<Instant>,
}

impl Stall {
    /// Learns how many facts wait now.
    pub(super) fn update(&mut self, now: Instant, waiting: usize) {
        if waiting == 0 {
            *self = Self::default();
        } else if waiting < self.waiting || self.lasts_at.is_none() {
            self.lasts_at = Some(now.saturating_add(LONGEST_WAIT));
        }
        self.waiting = waiting;
    }

    pub(super) fn holds_up(&self, now: Instant) -> bool {
        self.reason.is_some() || self.lasts_at.is_some_and(|at| at <= now)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.lasts_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the number of waiting facts in each second. Returns the seconds that are held up.
    fn held_up(counts: impl IntoIterator<Item = usize>) -> alloc::vec::Vec<u64> {
        let mut stall = Stall::default();
        let seconds = (0..).zip(counts).filter_map(|(second, waiting)| {
            let now = Instant::ORIGIN.saturating_add(Duration::from_secs(second));
            stall.update(now, waiting);
            stall.holds_up(now).then_some(second)
        });
        seconds.collect()
    }

    #[test]
    fn a_backlog_that_only_grows_holds_a_view_up_until_it_has_gone() {
        assert_eq!(held_up((1..=12).chain([0, 1])), [10, 11]);
    }

    #[test]
    fn a_steady_stream_of_short_waits_does_not_hold_a_view_up() {
        assert!(held_up([1, 2, 3].into_iter().cycle().take(60)).is_empty());
    }
}
