//! Draws the random faults that hit a user's driver: short reads and writes, and power cuts.
//!
//! They have a generator of their own, so that the other faults of a seed do not depend on them.
//! A cut at a random time would rarely hit the moment between a store and its write. So most cuts
//! wait for an *exposure*, which is a moment at which a wrong driver would lose something.

use alloc::vec::Vec;

use super::host::Host;
use crate::{Instant, Rng};

/// How long a run lasts before its cut begins to wait for an exposure, in milliseconds.
const UPTIME_MS: (u64, u64) = (5_000, 35_000);
/// How long a cut waits for its exposure.
const EXPOSURE_TIMEOUT_MS: u64 = 15_000;
/// The longest time for which a node is off.
const MAX_DOWNTIME_MS: u64 = 6_000;
/// What the cuts of one node wait for, in turn.
const TARGETS: [Option<Exposure>; 5] = [
    Some(Exposure::StoredValue),
    Some(Exposure::StoredEpoch),
    Some(Exposure::Item),
    Some(Exposure::StoredValue),
    None,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exposure {
    /// The endpoint has returned an item.
    Item,
    StoredEpoch,
    /// The driver has stored a position, or a value of its outbox.
    StoredValue,
}

#[derive(Debug)]
pub(super) struct DriverFaults {
    rng: Rng,
    /// The next cut of each node whose driver has asked.
    cuts: Vec<Cut>,
}

#[derive(Debug)]
struct Cut {
    node: Host,
    /// How many cuts of this node came before it.
    number: usize,
    earliest: Instant,
    latest: Instant,
}

impl DriverFaults {
    pub(super) fn new(rng: Rng) -> Self {
        let cuts = Vec::new();
        Self { rng, cuts }
    }

    /// How many of `len` bytes a read or a write moves. One in four is short, and may have `least`.
    pub(super) fn shorten(&mut self, len: usize, least: usize) -> usize {
        if len <= least {
            return len;
        }
        match self.rng.below(16) {
            0 => least,
            1..4 => self.rng.between(1, len as u64) as usize,
            _ => len,
        }
    }

    /// If the node's power fails now, this returns until when the node is off.
    pub(super) fn poll_power_cut(
        &mut self,
        now: Instant,
        node: Host,
        exposures: &[Exposure],
    ) -> Option<Instant> {
        let Some(index) = self.cuts.iter().position(|cut| cut.node == node) else {
            self.plan_cut(now, node, 0);
            return None;
        };
        let cut = &self.cuts[index];
        let is_exposed = target(cut.number).is_none_or(|it| exposures.contains(&it));
        if now < if is_exposed { cut.earliest } else { cut.latest } {
            return None;
        }
        let number = self.cuts.remove(index).number;
        self.plan_cut(now, node, number + 1);
        Some(now.saturating_add_millis(self.rng.below(MAX_DOWNTIME_MS)))
    }

    fn plan_cut(&mut self, now: Instant, node: Host, number: usize) {
        let grown_up = now.saturating_add_millis(self.rng.between(UPTIME_MS.0, UPTIME_MS.1));
        self.cuts.push(Cut {
            node,
            number,
            // A run stores its epoch only once, before its first publication.
            earliest: match target(number) {
                Some(Exposure::StoredEpoch) => now,
                _ => grown_up,
            },
            latest: grown_up.saturating_add_millis(EXPOSURE_TIMEOUT_MS),
        });
    }
}

fn target(number: usize) -> Option<Exposure> {
    TARGETS[number % TARGETS.len()]
}
