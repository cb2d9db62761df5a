//! Checks that no job reaches a watcher or two streams, that a refused one reaches none, and that
//! one which a station has confirmed reaches one.
//!
//! A station without the capability for jobs pushes them, and its `routed` confirms nothing.

use alloc::collections::BTreeMap;
use alloc::format;

use tidings::Outcome;
use tidings::code::OutcomeCode;

use super::Findings;
use crate::run::{Run, StreamItem};

impl Run {
    pub(super) fn check_jobs(&self, found: &mut Findings) {
        let (publications, mut takers) = (&self.oracle.publications, BTreeMap::new());
        for (index, sub) in self.subs.iter().enumerate() {
            for (_, told) in &sub.items {
                let &StreamItem::Fact { number, .. } = told else {
                    continue;
                };
                let Some(made) = publications.get(number as usize).filter(|made| made.one) else {
                    continue;
                };
                if let Some(first) = takers.insert(number, index) {
                    found.add("once", || {
                        format!("job #{number} went to q{first} and q{index}")
                    });
                }
                if !sub.is_worker {
                    found.add("unwanted", || {
                        format!("the watcher q{index} got job #{number}")
                    });
                }
                if let [(_, Outcome::Refused(reason))] = made.settled[..] {
                    found.add("jobs", || {
                        format!("job #{number} was refused as {reason}, but q{index} got it")
                    });
                }
            }
        }
        for answer in &self.oracle.answers {
            let (number, run) = (answer.number, &self.oracle.runs[answer.run]);
            if publications[number as usize].one
                && run.has_jobs
                && answer.outcome == OutcomeCode::Routed
                && !takers.contains_key(&number)
            {
                found.add("jobs", || {
                    format!(
                        "s{} routed job #{number}, but no worker got it",
                        run.station
                    )
                });
            }
        }
    }
}
