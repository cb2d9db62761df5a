//! Chooses which publishers' progress a subscriber forgets when it has no room for all of it, in
//! memory or in the state that it saves for a restart.
//!
//! Progress is kept for each *sequence*: the numbered messages of one publisher on one topic, until
//! that publisher restarts and begins a new *epoch*. If a forgotten sequence continues, the
//! subscriber cannot tell whether it has missed anything, and warns the application with
//! `Resynced`.
//!
//! The sequences that are least likely to continue therefore go first: those that a later epoch has
//! replaced, then the short-lived ones, and then those that have been silent longest. The most
//! recently active quarter goes last, because stations may still send copies of their messages.
//! Within each class, a publisher with thousands of sequences loses its own first, so one that
//! invents topics does not push the others out.

use alloc::vec::Vec;

use crate::NodeId;
use crate::base::time::WallMs;
use crate::collections::sort;
use crate::inbound::epoch_guess::EpochGuess;
use crate::wire::LIFETIME_MS;

/// A sequence is brief if its last publication followed the start of its epoch within this time.
const BRIEF_MS: u64 = 10 * 60_000;

/// A full table forgets this share of its limit at once, so that it seldom has to rank them all.
const BATCH: usize = 16;

/// A publisher with more sequences than this loses them before the others do.
const MODEST: usize = 4096;

/// The properties of a sequence that decide how soon it is forgotten.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub(super) epoch: u64,
    pub(super) edge: u64,
    /// When its last publication expires.
    pub(super) until: WallMs,
    /// Whether a later epoch has replaced this one, although that epoch is not among the
    /// candidates.
    pub(super) is_superseded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Worth {
    /// The sequence has been silent since its publisher began a later epoch on the same topic.
    Superseded,
    Brief,
    Lasting,
    Recent,
}

impl Candidate {
    pub(super) fn new(epoch: u64, edge: u64, until: WallMs) -> Self {
        Self {
            epoch,
            edge,
            until,
            is_superseded: false,
        }
    }

    /// Whether it has been silent since the greater epoch `other` began.
    pub(super) fn ends_before(&self, other: u64) -> bool {
        self.epoch < other && (self.seen() <= other / 1000 || EpochGuess::made_up(self.epoch))
    }

    /// The estimated date of its last publication in ms. An epoch is a time in µs.
    fn seen(&self) -> u64 {
        self.until.as_millis().saturating_sub(LIFETIME_MS)
    }

    fn worth(&self, greatest: u64) -> Worth {
        if self.is_superseded || self.ends_before(greatest) {
            Worth::Superseded
        } else if self.edge <= 1 || self.seen() < self.epoch / 1000 + BRIEF_MS {
            Worth::Brief
        } else {
            Worth::Lasting
        }
    }
}

/// How many of `len` sequences a table with this limit forgets.
pub(super) fn excess(len: usize, limit: usize) -> usize {
    match len > limit {
        true => len - limit + limit / BATCH,
        false => 0,
    }
}

/// Says for each sequence whether it is among the `count` to forget. The sequences come with their
/// publishers and topics, sorted by those and then by epoch.
#[cold]
pub(super) fn choose<'a, T: PartialEq>(
    sequences: impl Iterator<Item = ((&'a NodeId, T), Candidate)>,
    count: usize,
) -> Vec<bool> {
    let sequences: Vec<_> = sequences.collect();
    let mut ranks = Vec::with_capacity(sequences.len());
    for own in sequences.chunk_by(|((one, _), _), ((next, _), _)| one == next) {
        let is_modest = own.len() <= MODEST;
        for lane in own.chunk_by(|((_, one), _), ((_, next), _)| one == next) {
            let greatest = lane.last().map_or(0, |(_, last)| last.epoch);
            for (_, candidate) in lane {
                ranks.push((
                    candidate.worth(greatest),
                    is_modest,
                    candidate.until,
                    ranks.len(),
                ));
            }
        }
    }
    let mut is_chosen = alloc::vec![count >= ranks.len(); ranks.len()];
    if count < ranks.len() {
        let older = ranks.len() - ranks.len() / 4;
        sort::select_by_key(&mut ranks, older - 1, |(.., until, at)| (*until, *at));
        for (worth, ..) in &mut ranks[older..] {
            *worth = Worth::Recent;
        }
        sort::select_by_key(&mut ranks, count, |rank| *rank);
        for (.., at) in &ranks[..count] {
            is_chosen[*at] = true;
        }
    }
    is_chosen
}

/// The lowest and the greatest epoch among the forgotten sequences.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Evicted(pub(super) Option<(u64, u64)>);

impl Evicted {
    pub(super) fn add(&mut self, epoch: u64) {
        let (lowest, greatest) = self.0.unwrap_or((epoch, epoch));
        self.0 = Some((lowest.min(epoch), greatest.max(epoch)));
    }

    /// Whether a publication with this epoch, or without one, may continue a forgotten sequence.
    pub(super) fn may_include(self, epoch: u64) -> bool {
        self.0.is_some_and(|(lowest, greatest)| match epoch {
            0 => EpochGuess::made_up(lowest),
            _ => (lowest..=greatest).contains(&epoch),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLISHER: NodeId = NodeId::new([1; 32]);
    const HOUR: u64 = 3_600_000;
    const START: u64 = 1_800_000_000_000;

    /// A run of lane `lane` that began and last published at these hours.
    fn run(lane: u8, began: u64, seen: u64, edge: u64) -> ((&'static NodeId, u8), Candidate) {
        let epoch = (START + began * HOUR) * 1000;
        let until = WallMs::new(START + seen * HOUR + LIFETIME_MS);
        ((&PUBLISHER, lane), Candidate::new(epoch, edge, until))
    }

    #[test]
    fn superseded_epochs_go_first_then_brief_runs_then_the_quietest() {
        let runs = [
            run(0, 0, 1, 50),  // lasting, and the quietest
            run(1, 0, 7, 50),  // superseded at hour 8
            run(1, 8, 9, 50),  // lasting
            run(2, 5, 5, 900), // brief
            run(3, 0, 4, 50),  // a worker that has outlasted the start of the next one
            run(3, 2, 3, 50),  // lasting
            run(4, 20, 20, 1), // brief, but recent
            run(5, 21, 21, 1),
        ];
        let mut order = Vec::new();
        for count in 0..=runs.len() {
            let chosen = choose(runs.into_iter(), count);
            let new = (0..runs.len()).filter(|at| chosen[*at] && !order.contains(at));
            order.extend(new.collect::<Vec<_>>());
            assert_eq!(order.len(), count);
        }
        assert_eq!(order, [1, 3, 0, 5, 4, 2, 6, 7]);
    }
}
