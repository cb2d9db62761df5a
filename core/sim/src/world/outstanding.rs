//! The causes of the notice `Outstanding`.

use tidings::{Duration, Instant};

use super::history::{History, Publication};
use super::scenario::{Op, Scenario};

/// A station that stores a copy this much later has a backlog, which can last for the notice's 2 s.
const BACKLOG: Duration = Duration::from_secs(1);

/// Whether a fault or a slow disk before this time can have kept a peer's part from a node.
pub(crate) fn may_lack_a_peer(
    scenario: &Scenario,
    history: &History,
    node: usize,
    at: Instant,
) -> bool {
    let (stations, own) = (scenario.stations.len(), scenario.host(node));
    let mut earlier = history.ops.iter().filter(|(time, _)| *time <= at);
    let has_fault = earlier.any(|(_, op)| match *op {
        Op::Set(hosts, _) | Op::Cut(hosts, _) => {
            hosts.iter().all(|host| *host < stations || *host == own)
        }
        Op::Suspend(host, _) => host == own,
        Op::Crash(..) | Op::Drain(_) | Op::Disk(..) | Op::Pass(..) | Op::Retire(..) => true,
        _ => false,
    });
    let is_copied_slowly = |made: &Publication| {
        let ends = made.stored.first().zip(made.stored.last());
        ends.is_some_and(|(first, last)| last.at.min(at).saturating_since(first.at) >= BACKLOG)
    };
    stations > 1 && (has_fault || history.publications.iter().any(is_copied_slowly))
}
