//! Which hosts a fault affects, and so whether two hosts could reach each other.

use super::{Fault, RECOVERY_MS, World};
use crate::{Duration, NodeId, WallMs};

/// The longest delay, in each direction, of a path that counts as clear.
const CLEAR_DELAY: Duration = Duration::from_secs(1);
/// The same for a path that counts as near. A service that stops waits only briefly for answers.
const NEAR_DELAY: Duration = Duration::from_millis(200);
/// How long after a fault a host may still write to a link that it has broken.
const DETECTION_MS: u64 = 10_000;

/// The paths that a fault affects.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reach {
    /// Without a second host, the fault affects every path of the first.
    hosts: (NodeId, Option<NodeId>),
    /// `None` if nothing may pass.
    delay: Option<Duration>,
}

impl Reach {
    fn covers(self, path: [NodeId; 2]) -> bool {
        let (host, other) = self.hosts;
        path.contains(&host) && other.is_none_or(|it| path.contains(&it))
    }
}

impl World {
    /// Says that the latest fault affects only one host, or only the path between two. With a
    /// `delay`, bytes still pass.
    pub(crate) fn confine(&mut self, hosts: (NodeId, Option<NodeId>), delay: Option<Duration>) {
        if let Some(record) = self.faults.last_mut() {
            record.reach = Some(Reach { hosts, delay });
        }
    }

    /// Says that the latest fault stops or starts a host that has ended its links in order.
    pub fn mark_orderly(&mut self) {
        if let Some(record) = self.faults.last_mut() {
            record.is_orderly = true;
        }
    }

    /// Whether any link may have broken or fallen silent between `from` and `to`. An orderly end or
    /// a short delay does neither, but a station drops a revoked member.
    pub(crate) fn had_accident(&self, from: WallMs, to: WallMs) -> bool {
        let from = from.saturating_sub(DETECTION_MS);
        let mut accidents = self.faults.iter().filter(|it| {
            !matches!(it.fault, Fault::Clock { .. })
                && !it.is_orderly
                && it.from <= to
                && it.to.is_none_or(|end| from <= end)
        });
        let delay = accidents.try_fold(Duration::ZERO, |sum, it| sum.checked_add(it.reach?.delay?));
        delay.is_none_or(|delay| delay > CLEAR_DELAY)
    }

    /// Whether two hosts have run from `from` to `to`, with at most a short delay between them.
    pub(crate) fn was_clear(&self, path: [NodeId; 2], from: WallMs, to: WallMs) -> bool {
        self.longest_delay(path, from, to)
            .is_some_and(|delay| delay <= CLEAR_DELAY)
    }

    /// Like [`was_clear`](Self::was_clear), with a shorter delay.
    pub(crate) fn was_near(&self, path: [NodeId; 2], from: WallMs, to: WallMs) -> bool {
        self.longest_delay(path, from, to)
            .is_some_and(|delay| delay <= NEAR_DELAY)
    }

    /// Returns `None` if nothing could pass for some of that time.
    fn longest_delay(&self, path: [NodeId; 2], from: WallMs, to: WallMs) -> Option<Duration> {
        let mut obstacles = self.faults.iter().filter(|it| {
            matches!(it.fault, Fault::Outage | Fault::Restore(_))
                && it.from <= to
                && it.to.is_none_or(|end| from < end)
                && it.reach.is_none_or(|reach| reach.covers(path))
        });
        obstacles.try_fold(Duration::ZERO, |sum, it| sum.checked_add(it.reach?.delay?))
    }

    /// Whether the stations have surely had their links with each other, and with `node`, from
    /// `from` to `to`.
    pub(crate) fn was_mesh_clear(&self, node: NodeId, from: WallMs, to: WallMs) -> bool {
        let from = from.saturating_sub(RECOVERY_MS);
        self.all_paths(node, |path| self.was_clear(path, from, to))
    }

    /// Like [`was_mesh_clear`](Self::was_mesh_clear), with a shorter delay.
    pub(crate) fn was_mesh_near(&self, node: NodeId, from: WallMs, to: WallMs) -> bool {
        self.was_mesh_clear(node, from, to)
            && self.all_paths(node, |path| self.was_near(path, from, to))
    }

    /// Whether each path among the stations and `node` passes a test.
    fn all_paths(&self, node: NodeId, test: impl Fn([NodeId; 2]) -> bool) -> bool {
        let hosts = self.stations_and(&[node]);
        let mut each = hosts.iter().enumerate();
        each.all(|(index, host)| hosts[..index].iter().all(|other| test([*host, *other])))
    }
}
