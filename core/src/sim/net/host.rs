//! A simulated host: its machine, clocks and driver state.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::{EventKind, Net, Observation};
use crate::link::connection::PROMPT;
use crate::pump::Machine;
use crate::sim::ScriptedStation;
use crate::sim::clock::Clock;
use crate::sim::connection::STATION;
use crate::{AskId, Client, Duration, Instant, Outcome, Station, Ticket, VerifyJob};

/// The machine that runs on a host.
#[derive(Debug)]
pub(in crate::sim) enum Kind {
    Client(Box<Client>),
    Station(Box<Station>),
    Scripted(Box<ScriptedStation>),
}

/// A machine with its clocks and pending signature checks.
#[derive(Debug)]
pub(in crate::sim) struct Host {
    pub(in crate::sim) kind: Option<Kind>,
    pub(in crate::sim) clock: Clock,
    /// Indices of the open connections.
    pub(in crate::sim) connections: Vec<usize>,
    /// The station behind each `StationRef` of a client.
    pub(in crate::sim) stations: Vec<usize>,
    pub(in crate::sim) settled: Vec<(Ticket, Outcome)>,
    pub(in crate::sim) asks: VecDeque<(Instant, AskId, VerifyJob)>,
    /// The duration of an external signature check.
    pub(in crate::sim) answers_after: Duration,
    /// Every nth signature check is lost; 0 disables this.
    pub(in crate::sim) answers_lose: u64,
    pub(in crate::sim) asked: u64,
    /// Whether the machine may have pending actions.
    pub(in crate::sim) dirty: bool,
    /// The number of timer wake-ups. `inputs` counts all other calls.
    pub(in crate::sim) wakeups: u64,
    pub(in crate::sim) inputs: u64,
    /// The time of the last input that advanced the machine's clock, excluding commands.
    pub(in crate::sim) touched: Instant,
}

impl Host {
    /// A host on which nothing runs yet.
    pub(in crate::sim) fn new(stations: Vec<usize>) -> Self {
        Self {
            kind: None,
            clock: Clock::default(),
            connections: Vec::new(),
            stations,
            settled: Vec::new(),
            asks: VecDeque::new(),
            answers_after: Duration::ZERO,
            answers_lose: 0,
            asked: 0,
            dirty: true,
            wakeups: 0,
            inputs: 0,
            touched: Instant::ORIGIN,
        }
    }

    pub(in crate::sim) fn machine(&mut self) -> Option<&mut dyn Machine> {
        match self.kind.as_mut()? {
            Kind::Client(client) => Some(&mut **client),
            Kind::Station(station) => Some(&mut **station),
            Kind::Scripted(station) => Some(&mut **station),
        }
    }

    pub(in crate::sim) fn due(&self) -> Option<Instant> {
        let mono = match self.kind.as_ref()? {
            Kind::Client(client) => client.poll_timeout(),
            Kind::Station(station) => station.poll_timeout(),
            Kind::Scripted(station) => station.poll_timeout(),
        };
        Some(self.clock.true_time(mono?))
    }

    /// Returns how many publications this host's station has refused or turned back.
    pub(super) fn refusals(&self) -> u64 {
        let Some(Kind::Station(station)) = &self.kind else {
            return 0;
        };
        let counts = station.status().counters.into_iter();
        counts
            .filter(|(name, _)| matches!(*name, "publications_refused" | "turned_back"))
            .map(|(_, count)| count)
            .sum()
    }

    /// Notes that a stream was drained, which may end a pause.
    pub(in crate::sim) fn touch(&mut self) {
        self.dirty = true;
    }
}

impl Net {
    /// Suspends a host.
    pub(in crate::sim) fn sleep(&mut self, host: usize, mono_stands: bool) {
        self.hosts[host].clock.sleep(self.now, mono_stands);
    }

    /// Resumes a suspended host and delivers everything that arrived meanwhile.
    pub(in crate::sim) fn wake(&mut self, index: usize) {
        let Some((since, stood)) = self.hosts[index].clock.asleep() else {
            return;
        };
        self.hosts[index].clock.wake(self.now);
        self.observe_suspend(index, since, stood);
        let host = &mut self.hosts[index];
        host.dirty = true;
        let connections = host.connections.clone();
        for conn in connections {
            let side = usize::from(self.connections[conn].hosts[STATION] == index);
            self.due
                .push(Reverse((self.now, EventKind::Arrive, conn, side)));
            if self.connections[conn].close_pending[side] {
                self.due
                    .push(Reverse((self.now, EventKind::Down, conn, side)));
            }
            if core::mem::take(&mut self.connections[conn].pipes[1 - side].blocked) {
                self.write_again(conn, side);
            }
        }
    }

    /// Whether a host has a dead connection that it has not noticed yet.
    pub(in crate::sim) fn has_dead_connection(&self, host: usize) -> bool {
        let of_it = self.hosts[host]
            .connections
            .iter()
            .map(|conn| &self.connections[*conn]);
        of_it
            .into_iter()
            .any(|conn| conn.lost || conn.gone != [false; 2])
    }

    /// Records how much of a suspend the machine can detect. It sees a stopped monotonic clock or
    /// an overdue timer. With an overdue timer, the suspend may date from its last input.
    fn observe_suspend(&mut self, host: usize, since: Instant, stood: bool) {
        let (now, slept) = (self.now, self.now.saturating_since(since));
        let found = &self.hosts[host];
        if self.watch.is_none() || !matches!(found.kind, Some(Kind::Client(_))) {
            return;
        }
        let rounding = Duration::from_millis(1);
        let late = |due: Instant| now.saturating_since(due) > PROMPT;
        let (sees, most) = match stood {
            true => (slept > PROMPT + rounding, slept + PROMPT + rounding),
            false if slept > PROMPT && found.due().is_some_and(late) => {
                (true, now.saturating_since(found.touched))
            }
            false => (false, Duration::ZERO),
        };
        let sure = if sees {
            slept - rounding
        } else {
            Duration::ZERO
        };
        self.seen.push(Observation::Suspended { host, most, sure });
    }

    /// Steps a host's wall clock. The machine mistakes a forward step for a suspend.
    pub(in crate::sim) fn step_host(&mut self, host: usize, millis: i64) {
        self.hosts[host].clock.step_wall(self.now, millis);
        let client = matches!(self.hosts[host].kind, Some(Kind::Client(_)));
        if client && self.watch.is_some() {
            let forward = Duration::from_millis(millis.max(0).unsigned_abs());
            let (most, sure) = (forward + PROMPT, Duration::ZERO);
            self.seen.push(Observation::Suspended { host, most, sure });
        }
    }
}
