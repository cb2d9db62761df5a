//! Which hosts a fault affects, and so whether two hosts could reach each other.

use super::{Fault, RECOVERY_MS, World};
use crate::{Duration, NodeId, WallMs};

/// The longest delay, in each direction, of a path that counts as clear.
const CLEAR_DELAY: Duration = Duration::from_secs(1);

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

    /// Whether two hosts have run from `from` to `to`, with at most a short delay between them.
    pub(crate) fn was_clear(&self, path: [NodeId; 2], from: WallMs, to: WallMs) -> bool {
        let mut obstacles = self.faults.iter().filter(|it| {
            matches!(it.fault, Fault::Outage | Fault::Restore(_))
                && it.from <= to
                && it.to.is_none_or(|end| from < end)
                && it.reach.is_none_or(|reach| reach.covers(path))
        });
        let delay = obstacles.try_fold(Duration::ZERO, |sum, it| sum.checked_add(it.reach?.delay?));
        delay.is_some_and(|delay| delay <= CLEAR_DELAY)
    }

    /// Whether the stations have surely had their links with each other, and with `node`, from
    /// `from` to `to`.
    pub(crate) fn was_mesh_clear(&self, node: NodeId, from: WallMs, to: WallMs) -> bool {
        let (hosts, from) = (self.stations_and(&[node]), from.saturating_sub(RECOVERY_MS));
        hosts.iter().enumerate().all(|(index, host)| {
            (hosts[..index].iter()).all(|other| self.was_clear([*host, *other], from, to))
        })
    }
}
