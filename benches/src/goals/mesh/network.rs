//! A mesh and its nodes in one thread, with links in memory and a simulated clock.

use std::time::Duration;

use tidings::pump::{LinkIo, Machine};
use tidings::{
    Action, Binding, Client, ClientConfig, Entropy, LinkEvent, Now, Seed, Station, StationConfig,
    StationLimits, StationRef,
};

use crate::fixtures::{after_millis, key};
use crate::harness::cpu;

const TICK_MS: u64 = 10;

/// One end of a link.
#[derive(Debug)]
struct End {
    io: LinkIo,
    /// Bytes written but not yet delivered.
    in_flight: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Host<M> {
    pub(super) machine: M,
    /// CPU time spent in the machine and its buffers.
    pub(super) busy: Duration,
    /// Indices of its ends. A station's links to its peers come first.
    ends: Vec<usize>,
}

impl<M: Machine> Host<M> {
    fn new(machine: M) -> Self {
        Self {
            machine,
            busy: Duration::ZERO,
            ends: Vec::new(),
        }
    }

    /// Adds an end. Two consecutive calls make one link.
    fn attach(&mut self, now: Now, ends: &mut Vec<End>, dialled: Option<StationRef>) {
        let binding = Binding::Local;
        let link = self
            .machine
            .handle_link(now, LinkEvent::Up { dialled, binding });
        self.ends.push(ends.len());
        ends.push(End {
            io: LinkIo::new(link.expect("the link is accepted")),
            in_flight: Vec::new(),
        });
    }

    /// Handles timers and input, and writes all output.
    fn turn(&mut self, now: Now, ends: &mut [End]) {
        let (began, machine) = (cpu(), &mut self.machine);
        while machine.poll_timeout().is_some_and(|at| at <= now.mono) {
            let _more = machine.handle_timeout(now);
        }
        for &end in &self.ends {
            let io = &mut ends[end].io;
            if !io.input().is_empty() {
                let _intake = io.handle_read(machine, now).expect("valid input");
            }
        }
        while machine.poll_action().is_some() {}
        for &end in &self.ends {
            let End { io, in_flight } = &mut ends[end];
            while io.fill(machine) {
                let mut chunk = [&[][..]];
                io.chunks(&mut chunk);
                in_flight.extend_from_slice(chunk[0]);
                let written = chunk[0].len();
                io.wrote(machine, now, written);
            }
        }
        self.busy += cpu() - began;
    }
}

#[derive(Debug, Default)]
pub(super) struct Network {
    pub(super) stations: Vec<Host<Station>>,
    pub(super) nodes: Vec<Host<Client>>,
    /// What the first station has sent to each of its peers. The caller clears it.
    pub(super) sent_to_peers: Vec<Vec<u8>>,
    ends: Vec<End>,
    millis: u64,
}

impl Network {
    /// Creates a full mesh without nodes.
    pub(super) fn new(stations: u8) -> Self {
        let mut network = Self::default();
        for number in 0..stations {
            let mut limits = StationLimits::default();
            limits.topics = 100_000;
            let config = StationConfig::new(key(number.into()))
                .allow_local(true)
                .limits(limits);
            let peers = (0..stations).map(|peer| key(peer.into()).node_id());
            let config = peers
                .fold(config, StationConfig::peer)
                .build()
                .expect("valid settings");
            let (seed, entropy) = randomness(number);
            network.add_station(Station::new(config, seed, entropy, network.now()));
        }
        network.sent_to_peers = vec![Vec::new(); usize::from(stations) - 1];
        network.run(10);
        network
    }

    /// Connects a station to the earlier ones. Its dials to later ones fail.
    fn add_station(&mut self, station: Station) {
        let (now, mut host) = (self.now(), Host::new(station));
        while let Some(action) = host.machine.poll_action() {
            let Action::Dial { station } = action else {
                continue;
            };
            let id = host.machine.peer_id(station);
            if let Some(peer) = self
                .stations
                .iter_mut()
                .find(|peer| Some(peer.machine.id()) == id)
            {
                host.attach(now, &mut self.ends, Some(station));
                peer.attach(now, &mut self.ends, None);
            } else {
                let failed = host.machine.handle_dial_failed(now, station, "refused");
                failed.expect("the station has dialled");
            }
        }
        self.stations.push(host);
    }

    /// Connects a new node to a station.
    pub(super) fn add_node(&mut self, station: usize) -> &mut Client {
        let (now, index) = (self.now(), self.nodes.len());
        let number = (self.stations.len() + index) as u8;
        let config = ClientConfig::new(key(number.into()))
            .allow_local(true)
            .station(None);
        let (seed, entropy) = randomness(number);
        let mut host = Host::new(Client::new(
            config.build().expect("valid settings"),
            seed,
            entropy,
            now,
        ));
        while host.machine.poll_action().is_some() {}
        host.attach(now, &mut self.ends, Some(StationRef(0)));
        self.stations[station].attach(now, &mut self.ends, None);
        self.nodes.push(host);
        &mut self.nodes[index].machine
    }

    pub(super) fn now(&self) -> Now {
        after_millis(self.millis)
    }

    /// Advances by `ticks` of 10 ms. Bytes travel one hop per tick.
    pub(super) fn run(&mut self, ticks: usize) {
        for _ in 0..ticks {
            self.millis += TICK_MS;
            let now = self.now();
            for node in &mut self.nodes {
                node.turn(now, &mut self.ends);
            }
            for station in &mut self.stations {
                station.turn(now, &mut self.ends);
            }
            for (sent, &end) in self.sent_to_peers.iter_mut().zip(&self.stations[0].ends) {
                sent.extend_from_slice(&self.ends[end].in_flight);
            }
            for [one, other] in self.ends.as_chunks_mut().0 {
                deliver(one, other);
                deliver(other, one);
            }
        }
    }
}

fn deliver(from: &mut End, to: &mut End) {
    to.io.input().extend_from_slice(&from.in_flight);
    from.in_flight.clear();
}

fn randomness(number: u8) -> (Seed, Entropy) {
    (Seed::new([number; 32]), Entropy::from_os([number; 32]))
}
