//! Remembers by the monotonic clock when the stored facts were submitted, so that their records can
//! expire while no station confirms the wall clock.
//!
//! The queue may have thousands of records, so this keeps a few *marks* in place of a time for
//! each. A record gets the time of the next mark, which is never too early. One of an earlier run
//! counts from the start of this one. So a record can expire late, but never early.

use alloc::vec::Vec;

use crate::Instant;

/// With this many, a mark is late by at most a seventh of the time that the marks have spanned.
const MAX_MARKS: usize = 16;

#[derive(Debug)]
pub(super) struct Ages {
    opened_at: Instant,
    /// Both the keys and the times rise.
    marks: Vec<Mark>,
}

/// Every fact up to this key was submitted by this time.
#[derive(Clone, Copy, Debug)]
struct Mark {
    key: u128,
    time: Instant,
}

impl Ages {
    pub(super) fn new(opened_at: Instant) -> Self {
        let marks = Vec::new();
        Self { opened_at, marks }
    }

    /// Adds a fact of this run, whose key exceeds those before it.
    pub(super) fn add(&mut self, key: u128, time: Instant) {
        if self.marks.is_empty() {
            // This mark covers the records of earlier runs.
            let (key, time) = (key - 1, self.opened_at);
            self.marks.push(Mark { key, time });
        }
        self.marks.push(Mark { key, time });
        if self.marks.len() > MAX_MARKS {
            let marks = &self.marks;
            let span = |at: &usize| marks[at + 1].time.saturating_since(marks[at - 1].time);
            let closest = (1..MAX_MARKS).min_by_key(span).unwrap_or(1);
            self.marks.remove(closest);
        }
    }

    /// Returns a time by which the fact with this key was submitted. Records are loaded in order,
    /// so this forgets the marks before it.
    pub(super) fn take(&mut self, key: u128) -> Instant {
        let Some(at) = self.marks.iter().position(|mark| mark.key >= key) else {
            return self.opened_at;
        };
        self.marks.drain(..at);
        self.marks[0].time
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::VecDeque;

    use proptest::prelude::*;

    use super::*;
    use crate::Duration;

    fn second(count: u64) -> Instant {
        Instant::ORIGIN.saturating_add(Duration::from_secs(count))
    }

    #[test]
    fn a_record_of_an_earlier_run_counts_from_the_start() {
        let mut ages = Ages::new(second(5));
        assert_eq!(ages.take(7), second(5));
        (100..200).for_each(|key| ages.add(key, second(key as u64)));
        // An earlier run has greater keys if its epoch was lost.
        assert_eq!([8, 900].map(|key| ages.take(key)), [second(5); 2]);
        assert_eq!(ages.take(199), second(199));
    }

    proptest! {
        #[test]
        fn a_fact_never_seems_older_than_it_is_and_at_most_a_seventh_of_the_run_younger(
            steps in prop::collection::vec((0..90_u64, prop::bool::weighted(0.3)), 1..300),
        ) {
            let (mut ages, mut queue, mut now) = (Ages::new(second(0)), VecDeque::new(), 0);
            for (key, (pause, loads)) in (1..).zip(steps) {
                now += pause;
                ages.add(key, second(now));
                queue.push_back((key, now));
                prop_assert!(ages.marks.len() <= MAX_MARKS);
                if let Some((key, submitted)) = queue.pop_front_if(|_| loads) {
                    let allowed = second(submitted)..=second(submitted + now / 7);
                    prop_assert!(allowed.contains(&ages.take(key)));
                }
            }
        }
    }
}
