//! A simulated host: its machine, clocks and driver state.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

use tidings::internal::sim::Decision;
use tidings::internal::sim::{client_run_handled, decisions, station_run_handled};
use tidings::pump::Machine;
use tidings::{AskId, Client, Duration, Instant, Outcome, Station, Ticket, VerifyJob};

use super::Processor;
use crate::clock::Clock;
use crate::scripted::ScriptedStation;

/// The machine that runs on a host.
#[derive(Debug)]
pub(crate) enum Kind {
    Client(Box<Client>),
    Station(Box<Station>),
    Scripted(Box<ScriptedStation>),
}

/// A machine with its clocks and pending signature checks.
#[derive(Debug)]
pub(crate) struct Host {
    pub(crate) kind: Option<Kind>,
    pub(crate) clock: Clock,
    /// Indices of the open connections.
    pub(crate) connections: Vec<usize>,
    /// The station behind each `StationRef` of a client.
    pub(crate) stations: Vec<usize>,
    pub(crate) settled: Vec<(Ticket, Outcome)>,
    pub(crate) asks: VecDeque<(Instant, AskId, VerifyJob)>,
    /// The duration of an external signature check.
    pub(crate) answers_after: Duration,
    /// Every nth signature check is lost; 0 disables this.
    pub(crate) answers_lose: u64,
    pub(crate) asked: u64,
    /// Present if requests take time on this host.
    pub(crate) processor: Option<Processor>,
    /// Whether the machine may have pending actions.
    pub(crate) dirty: bool,
    /// The number of timer wake-ups. `inputs` counts all other calls.
    pub(crate) wakeups: u64,
    pub(crate) inputs: u64,
}

impl Host {
    /// A host on which nothing runs yet.
    pub(crate) fn new(stations: Vec<usize>) -> Self {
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
            processor: None,
            dirty: true,
            wakeups: 0,
            inputs: 0,
        }
    }

    pub(crate) fn machine(&mut self) -> Option<&mut dyn Machine> {
        match self.kind.as_mut()? {
            Kind::Client(client) => Some(&mut **client),
            Kind::Station(station) => Some(&mut **station),
            Kind::Scripted(station) => Some(&mut **station),
        }
    }

    /// Whether a machine runs here and is not suspended.
    pub(crate) fn is_awake(&self) -> bool {
        self.kind.is_some() && !self.clock.is_asleep()
    }

    /// Returns the station unless it has stopped or is suspended. This does not count as an input.
    pub(crate) fn awake_station(&mut self) -> Option<&mut Station> {
        match &mut self.kind {
            Some(Kind::Station(station)) if !self.clock.is_asleep() => Some(station),
            _ => None,
        }
    }

    pub(crate) fn due(&self) -> Option<Instant> {
        let mono = match self.kind.as_ref()? {
            Kind::Client(client) => client.poll_timeout(),
            Kind::Station(station) => station.poll_timeout(),
            Kind::Scripted(station) => station.poll_timeout(),
        };
        Some(self.clock.true_time(mono?))
    }

    /// How many frames of the run at the front of a link's input the machine has handled.
    pub(super) fn run_handled(&self, link: tidings::LinkId) -> u8 {
        match &self.kind {
            Some(Kind::Client(client)) => client_run_handled(client, link),
            Some(Kind::Station(station)) => station_run_handled(station, link),
            _ => 0,
        }
    }

    /// Takes the decisions that this host's station has made since the last call.
    pub(super) fn take_decisions(&mut self) -> Vec<Decision> {
        match &mut self.kind {
            Some(Kind::Station(station)) => decisions(station).as_mut().map(core::mem::take),
            _ => None,
        }
        .unwrap_or_default()
    }

    /// Notes that a stream was drained, which may end a pause.
    pub(crate) fn touch(&mut self) {
        self.dirty = true;
    }
}
