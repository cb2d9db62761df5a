//! Draws the faults of [`Testbed::start_faults`](super::Testbed::start_faults).
//!
//! Faults come in *episodes* of up to three, which may overlap. An episode lasts under a minute,
//! and the pause after it is longer than a node's backoff. So no outage makes a submission fail.
//! This module only plans: the bed carries out the events that it returns.

use alloc::vec::Vec;

use super::driver_faults::DriverFaults;
use super::host::{Host, Links};
use crate::{Duration, Instant, Rng, Seed};

/// The lengths of a cut or a delay, in milliseconds. The longest outlasts the timeout of a link.
const LENGTHS_MS: [u64; 6] = [50, 500, 3_000, 8_000, 20_000, 50_000];
/// The delays in each direction. The last one makes a link silent.
const DELAYS_MS: [u64; 4] = [20, 400, 3_000, 60_000];
/// The faults of an episode begin within this time.
const SPREAD_MS: u64 = 3_000;
const PAUSE_MS: (u64, u64) = (9_000, 15_000);

/// The hosts that faults can hit.
#[derive(Debug)]
pub(super) struct Targets {
    pub(super) stations: Vec<Host>,
    /// The test's own nodes.
    pub(super) nodes: Vec<Host>,
    pub(super) distributor: Option<Host>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// Delays the links by this much, or else cuts them. It has the number of its fault.
    Begin(u64, Links, Option<Duration>),
    End(u64),
    Restart(Host),
}

#[derive(Debug)]
pub(super) struct RandomFaults {
    pub(super) drivers: DriverFaults,
    rng: Rng,
    /// The events of the present episode that have not happened.
    planned: Vec<(Instant, Event)>,
    next_episode: Instant,
    count: u64,
}

impl RandomFaults {
    pub(super) fn new(seed: u64, now: Instant) -> Self {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        Self {
            drivers: DriverFaults::new(Seed::new(bytes).fork("drivers")),
            rng: Seed::new(bytes).fork("faults"),
            planned: Vec::new(),
            next_episode: now,
            count: 0,
        }
    }

    pub(super) fn deadline(&self) -> Instant {
        (self.planned.iter()).fold(self.next_episode, |next, (at, _)| next.min(*at))
    }

    /// Returns an event that is due.
    pub(super) fn poll(
        &mut self,
        now: Instant,
        targets: impl FnOnce() -> Targets,
    ) -> Option<Event> {
        if self.next_episode <= now {
            self.plan_episode(now, &targets());
        }
        let due = self.planned.iter().position(|(at, _)| *at <= now)?;
        Some(self.planned.remove(due).1)
    }

    /// Without a `delay`, the links are cut.
    pub(super) fn plan_fault(
        &mut self,
        links: Links,
        delay: Option<Duration>,
        start: Instant,
        end: Instant,
    ) {
        self.count += 1;
        self.planned
            .push((start, Event::Begin(self.count, links, delay)));
        self.planned.push((end, Event::End(self.count)));
    }

    fn plan_episode(&mut self, now: Instant, targets: &Targets) {
        let mut last = now;
        for _ in 0..=self.rng.below(3) {
            let start = now.saturating_add_millis(self.rng.below(SPREAD_MS));
            let end = start.saturating_add_millis(self.choose(&LENGTHS_MS));
            let delay = Duration::from_millis(self.choose(&DELAYS_MS));
            let (links, delay) = match (self.rng.below(8), targets.distributor) {
                (0, _) => {
                    let station = self.choose(&targets.stations);
                    self.planned.push((start, Event::Restart(station)));
                    last = last.max(start);
                    continue;
                }
                (1, Some(distributor)) => (distributor.into(), None),
                (1..=4, _) => (self.choose_links(targets), None),
                _ => (self.choose_links(targets), Some(delay)),
            };
            self.plan_fault(links, delay, start, end);
            last = last.max(end);
        }
        self.next_episode = last.saturating_add_millis(self.rng.between(PAUSE_MS.0, PAUSE_MS.1));
    }

    /// Chooses all links of a host, or its link with one station.
    fn choose_links(&mut self, targets: &Targets) -> Links {
        let host = self.choose(&[&targets.nodes[..], &targets.stations].concat());
        match self.choose(&targets.stations) {
            station if station != host && self.rng.below(2) == 0 => (host, station).into(),
            _ => host.into(),
        }
    }

    fn choose<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.below(all.len() as u64) as usize]
    }
}
