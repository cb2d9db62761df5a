//! Spares the thread a wake-up for each call that sets a short timer.
//!
//! Each `send` sets the timer of its stall warning, and its answer cancels that timer. If the
//! thread then slept until its next real deadline, the next `send` would have to wake it again. So
//! after two such calls in a row, the thread sleeps no longer than the second has asked for. A lone
//! call leaves no alarm, which would only cost a further wake-up.

use tidings::Instant;

#[derive(Debug, Default)]
pub(super) struct Alarm {
    /// The deadline for which a call has last woken the thread.
    asked: Option<Instant>,
    is_set: bool,
}

impl Alarm {
    /// Records that a call wakes the thread because of this deadline.
    pub(super) fn handle_wake(&mut self, now: Instant, deadline: Instant) {
        self.is_set = self.asked.replace(deadline).is_some_and(|at| now < at);
    }

    /// When the thread should run, even if the core has no deadline by then.
    pub(super) fn at(&self, now: Instant) -> Option<Instant> {
        self.asked.filter(|at| self.is_set && now < *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_call_before_the_previous_deadline_sets_the_alarm() {
        let (mut alarm, at) = (Alarm::default(), Instant::from_millis);
        for (now, expected) in [(0, None), (1000, None), (1500, Some(at(2500)))] {
            alarm.handle_wake(at(now), at(now + 1000));
            assert_eq!(alarm.at(at(now)), expected);
        }
        assert_eq!(alarm.at(at(2500)), None);
    }
}
