//! Records which faults may justify a gap. It uses only the injected faults, never machine state.
//!
//! The checks of a simulated mesh ask here whether a loss had a cause. Faults between two hosts
//! that follow each other within `RECOVERY` form one *outage*. An outage of up to `SHORT` must lose
//! nothing. A longer one may, and so may a removed peer or a station that has stopped.

use alloc::vec::Vec;

use tidings::{Duration, Instant};

use crate::world::scenario::{Condition, LogOp, Op, Pair};

/// The longest outage that must lose nothing. With [`RECOVERY`], it stays below two minutes.
const SHORT: Duration = Duration::from_secs(65);
/// The time that a link may need to return: the longest backoff plus a failed handshake.
const RECOVERY: Duration = Duration::from_secs(42);
/// The time in which the stations first connect.
const STARTUP: Instant = Instant::from_millis(1500);

/// Faults between two hosts that left no time to recover between them.
#[derive(Debug)]
struct Outage {
    hosts: Pair,
    from: Instant,
    /// `None` until the network heals.
    to: Option<Instant>,
}

impl Outage {
    fn is_between(&self, [a, b]: Pair) -> bool {
        self.hosts == [a, b] || self.hosts == [b, a]
    }

    fn affects(&self, at: Instant) -> bool {
        self.from <= at && self.to.is_none_or(|to| at <= to.saturating_add(RECOVERY))
    }

    fn is_long(&self) -> bool {
        self.to
            .is_none_or(|to| to.saturating_since(self.from) > SHORT)
    }
}

#[derive(Debug, Default)]
pub(super) struct Disruptions {
    outages: Vec<Outage>,
    /// The periods in which the first host did not list the second as a peer.
    removals: Vec<Outage>,
    /// Each station that stopped or was suspended, with the time.
    stops: Vec<(usize, Instant)>,
    /// Each station that restarted, with the time.
    restarts: Vec<(usize, Instant)>,
    /// The stations whose path to the external log has stalled.
    stalled: Vec<usize>,
    /// The periods in which a station was down, asleep or stalled. Both hosts are that station.
    absences: Vec<Outage>,
    /// When the external log first lost entries.
    log_changed: Option<Instant>,
}

impl Disruptions {
    pub(super) fn of(ops: &[(Instant, Op)]) -> Self {
        let mut all = Self::default();
        ops.iter().for_each(|(at, op)| all.record(*at, *op));
        all
    }

    fn current(&mut self, now: Instant, hosts: Pair) -> Option<&mut Outage> {
        let mut all = self.outages.iter_mut();
        all.find(|outage| outage.is_between(hosts) && outage.affects(now))
    }

    fn record_absence(&mut self, from: Instant, op: Op) {
        match op {
            Op::Crash(station, _)
            | Op::Drain(station)
            | Op::Suspend(station, _)
            | Op::Log(LogOp::Stall(station)) => {
                let (hosts, to) = ([station; 2], None);
                self.absences.push(Outage { hosts, from, to });
            }
            Op::Restart(station) | Op::Wake(station) | Op::Log(LogOp::Continue(station)) => {
                let mut open = self.absences.iter_mut().filter(|it| it.to.is_none());
                if let Some(absence) = open.find(|it| it.hosts[0] == station) {
                    absence.to = Some(from);
                }
            }
            _ => {}
        }
    }

    fn record(&mut self, now: Instant, op: Op) {
        self.record_absence(now, op);
        match op {
            Op::Cut(hosts, after) => self.degrade(now, hosts, Some(now.saturating_add(after))),
            Op::Set(hosts, Condition::Normal) => {
                if let Some(outage) = self.current(now, hosts) {
                    outage.to.get_or_insert(now);
                }
            }
            Op::Set(hosts, _) => self.degrade(now, hosts, None),
            Op::Crash(station, _) | Op::Drain(station) | Op::Suspend(station, _) => {
                self.stops.push((station, now))
            }
            Op::Remove(hosts) => self.removals.push(Outage {
                hosts,
                from: now,
                to: None,
            }),
            Op::Add(hosts) => {
                for removal in self.removals.iter_mut().filter(|r| r.hosts == hosts) {
                    removal.to.get_or_insert(now);
                }
            }
            Op::Restart(station) => self.restarts.push((station, now)),
            Op::Log(LogOp::Stall(station) | LogOp::StallFollower(station)) => {
                self.stalled.push(station);
            }
            Op::Log(LogOp::AgeOut(_) | LogOp::RollBack(_)) => {
                self.log_changed.get_or_insert(now);
            }
            _ => {}
        }
    }

    fn degrade(&mut self, from: Instant, hosts: Pair, to: Option<Instant>) {
        match self.current(from, hosts) {
            Some(outage) => outage.to = outage.to.zip(to).map(|(old, new)| old.max(new)),
            None => self.outages.push(Outage { hosts, from, to }),
        }
    }

    /// Whether the first station did not list the second at `at`.
    pub(super) fn is_removed(&self, hosts: Pair, at: Instant) -> bool {
        let mut all = self.removals.iter();
        all.any(|r| r.hosts == hosts && r.from <= at && r.to.is_none_or(|to| at <= to))
    }

    /// Whether a fault that began by `at` may have lost publications between two hosts.
    pub(super) fn is_lossy(&self, hosts: Pair, at: Instant) -> bool {
        let long = self.outages.iter().filter(|outage| outage.is_long());
        let mut faults = long.chain(&self.removals);
        faults.any(|fault| fault.is_between(hosts) && fault.from <= at)
            || self
                .stops
                .iter()
                .any(|(station, from)| hosts.contains(station) && *from <= at)
    }

    /// Whether the link between two hosts may have been unusable at `at`.
    pub(super) fn is_down(&self, hosts: Pair, at: Instant) -> bool {
        let mut all = self.outages.iter();
        at < STARTUP || all.any(|o| o.is_between(hosts) && o.affects(at))
    }

    /// Whether any link may have broken or fallen silent between `from` and `to`.
    pub(super) fn may_break_link(&self, from: Instant, to: Instant) -> bool {
        let mut all = (self.outages.iter().chain(&self.removals)).chain(&self.absences);
        all.any(|fault| fault.affects(from) || (from..=to).contains(&fault.from))
    }

    /// Whether the external log had lost entries by `at`.
    pub(super) fn has_log_changed(&self, at: Instant) -> bool {
        self.log_changed.is_some_and(|since| since <= at)
    }

    /// Whether the external log has stalled for one of these stations.
    fn has_stalled(&self, stations: &[usize]) -> bool {
        stations
            .iter()
            .any(|station| self.stalled.contains(station))
    }

    pub(super) fn has_restarted(&self, station: usize, since: Instant) -> bool {
        let mut all = self.restarts.iter();
        all.any(|(restarted, at)| *restarted == station && *at >= since)
    }

    /// Whether no fault ever touched a node's links or stations. Failed appends and lost followers
    /// do not count, because a station must hide them.
    pub(super) fn spared(&self, host: usize, stations: &[usize]) -> bool {
        !self
            .outages
            .iter()
            .any(|outage| outage.hosts.contains(&host))
            && !self
                .stops
                .iter()
                .any(|(station, _)| stations.contains(station))
            && !self.has_stalled(stations)
            && self.log_changed.is_none()
    }
}
