//! Changes to the hosts that outlast a restart: retired stations and restored publishers.

use alloc::collections::BTreeMap;

use tidings::WallMs;

use super::World;
use super::scenario::{Leaving, Op};
use crate::generate::rng;

/// The greatest age of a snapshot, in milliseconds. Stations accept a clock that is so far behind.
const MAX_SNAPSHOT_AGE: i64 = 120_000;

#[derive(Debug, Default)]
pub(super) struct Changes {
    retired: Option<usize>,
    /// The wall time at the last start of each node.
    started: BTreeMap<usize, WallMs>,
    /// The microseconds that the next start of a node skips, as the drivers do with an epoch file.
    skipped: Option<u64>,
}

impl Changes {
    pub(super) fn is_retired(&self, station: usize) -> bool {
        self.retired == Some(station)
    }

    /// Records the start of a node, and returns its last epoch.
    pub(super) fn start_node(&mut self, node: usize, now: WallMs) -> u64 {
        self.started.insert(node, now);
        let skipped = self.skipped.take();
        skipped.map_or(0, |skipped| now.as_millis() * 1000 + skipped)
    }
}

impl World<'_> {
    pub(super) fn restore_publisher(&mut self, node: usize) {
        let host = self.scenario.host(node);
        self.stop(host, false);
        let age = self
            .net
            .now_of(host)
            .wall
            .since(self.changes.started[&node]);
        self.net.step_host(host, -age.min(MAX_SNAPSHOT_AGE));
        self.changes.skipped = Some(rng(self.scenario.seed, "epoch").below(1_000_000));
        self.restart(host);
    }

    pub(super) fn retire(&mut self, station: usize, leaving: Leaving) {
        match leaving {
            Leaving::Runs => {}
            Leaving::HasDrained => {
                self.apply(Op::Drain(station));
                self.wait(10);
                self.stop(station, true);
            }
            Leaving::HasCrashed => self.stop(station, false),
        }
        self.changes.retired = Some(station);
        for other in (0..self.scenario.stations.len()).filter(|other| *other != station) {
            self.apply(Op::Remove([other, station]));
        }
        if leaving == Leaving::Runs {
            self.wait(3);
            self.stop(station, false);
        }
    }
}
