//! Corrects the oracle for publications that arrived at the instant when a subscription ended. Each
//! was processed either before the end, or after it with no subscriber.

use alloc::vec::Vec;

use tidings::Instant;
use tidings::Notice;
use tidings::code::EndReason;

use crate::run::{Run, StreamItem};

impl Run {
    /// Moves each subscription that outlived an `unsubscribe` frame to the next upstream
    /// subscription. That frame was for an earlier stream, which had lagged out or been replaced.
    pub(super) fn reassign_upstreams(&mut self) {
        for sub in &mut self.subs {
            let too_slow = sub.items.iter().any(|(_, told)| match told {
                StreamItem::Notice(Notice::Ended { reason }) => *reason == EndReason::LaggedOut,
                _ => false,
            });
            let is_active = |at| !too_slow && sub.ended.is_none_or(|(ended, _)| ended > at);
            while let Some(ended) = self.oracle.upstreams[sub.upstream].ended
                && is_active(ended)
            {
                let mut later = self
                    .oracle
                    .upstreams
                    .iter()
                    .enumerate()
                    .skip(sub.upstream + 1);
                let filter = sub.wanted.filter;
                let next = later
                    .find(|(_, upstream)| upstream.inbox == sub.inbox && upstream.filter == filter);
                let Some((next, _)) = next else {
                    break;
                };
                self.oracle.upstreams[next].after = self.oracle.upstreams[sub.upstream].after;
                sub.upstream = next;
            }
        }
    }

    /// Removes arrivals that found no subscriber. The next copy then counts as the first.
    pub(super) fn correct_arrivals(&mut self) {
        let moments = core::mem::take(&mut self.oracle.ends);
        for (hold, at) in moments {
            let upstream = self.oracle.holds[hold].upstream;
            let inbox = self.oracle.upstreams[upstream].inbox;
            let swallows = |told: &(Instant, StreamItem)| match &told.1 {
                StreamItem::Notice(Notice::Lagged { missed, .. }) => *missed > 0,
                _ => false,
            };
            let mut ended = self.subs.iter().filter(|sub| sub.upstream == upstream);
            let lost_notices = ended.any(|sub| sub.items.iter().any(swallows));
            let came = self.oracle.holds[hold].arrived.iter();
            let came: Vec<u32> = came
                .filter(|(_, came)| *came == at)
                .map(|(number, _)| *number)
                .collect();
            // A publication that also arrived earlier or on another link is no evidence.
            let first = |number| {
                self.oracle.inboxes[inbox].arrivals.get(number) == Some(&at)
                    && self.next_copy(inbox, hold, *number, at) != Some(at)
            };
            let taken = came
                .iter()
                .rposition(|number| first(number) && self.was_taken(inbox, *number, at));
            for number in came.into_iter().skip(taken.map_or(0, |last| last + 1)) {
                if self.oracle.inboxes[inbox].arrivals.get(&number) != Some(&at) {
                    continue;
                }
                if lost_notices {
                    self.oracle.inboxes[inbox].unsure.insert(number);
                }
                match self.next_copy(inbox, hold, number, at) {
                    Some(next) => self.oracle.inboxes[inbox].arrivals.insert(number, next),
                    None => self.oracle.inboxes[inbox].arrivals.remove(&number),
                };
            }
        }
    }

    /// Whether a stream delivered the copy that arrived at `at`.
    fn was_taken(&self, inbox: usize, number: u32, at: Instant) -> bool {
        let next = self.next_copy(inbox, usize::MAX, number, at.saturating_add(TICK));
        self.subs
            .iter()
            .filter(|sub| sub.inbox == inbox)
            .any(|sub| {
                let over = sub.ended.is_some_and(|(ended, _)| ended <= at);
                let mut told = sub.items.iter();
                told.any(|(when, told)| {
                    matches!(told, StreamItem::Fact { number: of, .. } if *of == number)
                        && (over || *when == at || next.is_none_or(|next| *when < next))
                })
            })
    }

    /// Returns when another copy reached the client, at or after `at`.
    fn next_copy(&self, inbox: usize, hold: usize, number: u32, at: Instant) -> Option<Instant> {
        let holds = self.oracle.holds.iter().enumerate();
        let others = holds.filter(|(index, other)| {
            *index != hold && self.oracle.upstreams[other.upstream].inbox == inbox
        });
        let came = others.flat_map(|(_, other)| &other.arrived);
        let came = came.filter(|(of, came)| *of == number && *came >= at);
        came.map(|(_, came)| *came).min()
    }
}

const TICK: tidings::Duration = tidings::Duration::from_micros(1);
