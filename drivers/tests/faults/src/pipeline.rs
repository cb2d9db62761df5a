//! Sets up the processes of a fault test: a publisher, up to three servers and a subscriber.
//!
//! Every connection between them passes through a TCP relay, so that a test can freeze or reset it.
//! The test feeds numbered lines to the publisher and causes its faults. At the end, a `Tally` says
//! which of the lines the subscriber has printed.

use std::io::{BufWriter, Write};
use std::net::SocketAddr;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use tokio::net::TcpSocket;

use crate::commands::Commands;
use crate::output::{Output, Received};
use crate::party::{Ended, Party, Signal};
use crate::relay::{Gate, Relay};

/// Missing lines count as lost when no new line has arrived for this long.
const SILENCE: Duration = Duration::from_secs(75);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    Lone,
    /// Two meshed servers. The publisher knows the first, and the subscriber the second.
    Across,
    /// Two meshed servers. The publisher and the subscriber know both.
    Failover,
    /// Three meshed servers. The publisher knows the first two, and the subscriber the last two.
    Three,
}

impl Layout {
    /// The servers that the publisher knows, and those that the subscriber knows.
    pub fn known(self) -> [Range<usize>; 2] {
        match self {
            Self::Lone => [0..1, 0..1],
            Self::Across => [0..1, 1..2],
            Self::Failover => [0..2, 0..2],
            Self::Three => [0..2, 1..3],
        }
    }
}

pub struct Pipeline {
    pub publisher: Party,
    pub subscriber: Party,
    pub servers: Vec<Party>,
    pub publisher_link: Relay,
    pub subscriber_link: Relay,
    /// Has one gate for each dialling server and each server that it dials, in that order.
    pub peer_link: Relay,
    pub output: Output,
    pub folder: PathBuf,
    /// The servers' own addresses, which bypass the relays.
    pub addresses: Vec<SocketAddr>,
    commands: Box<dyn Commands>,
    pub layout: Layout,
    input: Option<Sender<Range<u64>>>,
    /// How many lines the publishers were given.
    pub lines: u64,
    /// The finished runs of the publisher and the subscriber.
    ends: Vec<Ended>,
    /// These sockets never listen. They keep others from taking the port of a stopped server.
    _ports: Vec<TcpSocket>,
}

/// The result of a pipeline.
pub struct Tally {
    pub lines: u64,
    pub received: Received,
    /// Each run of the publisher and the subscriber, in the order in which they ended.
    pub ends: Vec<Ended>,
}

impl Tally {
    pub fn lost(&self) -> Vec<u64> {
        let is_lost = |number: &u64| !self.received.distinct.contains(number);
        (0..self.lines).filter(is_lost).collect()
    }
}

impl Pipeline {
    /// Starts the servers and the subscriber, and waits until they are ready.
    pub fn start(commands: Box<dyn Commands>, folder: PathBuf, layout: Layout) -> Self {
        let servers = 0..layout.known()[1].end;
        let ports: Vec<_> = servers.clone().map(|_| reserve_port()).collect();
        let addresses: Vec<_> = ports.iter().flat_map(TcpSocket::local_addr).collect();
        let party = |name: &str| Party::new(folder.join(format!("{name}.log")));
        let server = |index| party(&format!("server{index}"));
        let mut pipeline = Self {
            publisher: party("publisher"),
            subscriber: party("subscriber"),
            servers: servers.clone().map(server).collect(),
            publisher_link: Relay::start(&addresses),
            subscriber_link: Relay::start(&addresses),
            peer_link: Relay::start(&addresses.repeat(addresses.len())),
            output: Output::default(),
            folder,
            addresses,
            commands,
            layout,
            input: None,
            lines: 0,
            ends: Vec::new(),
            _ports: ports,
        };
        servers.for_each(|index| pipeline.start_server(index));
        pipeline.start_subscriber();
        let [_, ready] = pipeline.commands.ready();
        pipeline.subscriber.wait_for_log(ready);
        pipeline
    }

    /// Starts a server and waits until it is ready.
    pub fn start_server(&mut self, index: usize) {
        self.spawn_server(index);
        self.servers[index].wait_for_log(self.commands.ready()[0]);
    }

    pub fn spawn_server(&mut self, index: usize) {
        let own = (index, self.addresses[index]);
        let count = self.servers.len();
        let mut peers = targets(&self.peer_link.addresses[index * count..], 0..count);
        peers.remove(index);
        self.servers[index].start(self.commands.server(&self.folder, own, &peers));
    }

    /// The gates between a server and its peers.
    pub fn peer_gates(&self, server: usize) -> impl Iterator<Item = &Gate> {
        let (count, gates) = (self.servers.len(), &self.peer_link.gates);
        (0..count).flat_map(move |peer| {
            [server * count + peer, peer * count + server].map(|at| &gates[at])
        })
    }

    pub fn start_subscriber(&mut self) {
        let [_, known] = self.layout.known();
        let servers = targets(&self.subscriber_link.addresses, known);
        let command = self.commands.subscriber(&self.folder, &servers);
        self.output.follow(self.subscriber.start_piped(command));
    }

    pub fn stop_subscriber(&mut self, signal: Signal) {
        self.ends.push(self.subscriber.stop(signal));
        self.output.drain();
    }

    /// Starts a publisher that sends at most `rate` lines a second.
    pub fn start_publisher(&mut self, rate: Option<u32>) {
        let [known, _] = self.layout.known();
        let servers = targets(&self.publisher_link.addresses, known);
        let command = self.commands.publisher(&self.folder, &servers, rate);
        let mut pipe = BufWriter::new(self.publisher.start(command));
        let (input, ranges) = channel::<Range<u64>>();
        let pause = rate.filter(|_| !self.commands.has_rate());
        let pause = pause.map(|rate| Duration::from_secs(1) / rate);
        // A publisher that fails stops reading, which ends this thread.
        thread::spawn(move || {
            ranges.into_iter().try_for_each(|mut lines| {
                lines.try_for_each(|number| {
                    writeln!(pipe, "{number}")?;
                    pause.map_or(Ok(()), |pause| {
                        thread::sleep(pause);
                        pipe.flush()
                    })
                })?;
                pipe.flush()
            })
        });
        self.input = Some(input);
    }

    /// Gives the publisher these numbers, a line each. Does not wait for it.
    pub fn feed(&mut self, lines: Range<u64>) {
        self.lines = lines.end;
        self.input.as_ref().unwrap().send(lines).ok();
    }

    /// Ends the publisher's input, and waits for its exit.
    pub fn end_publisher(&mut self) -> Ended {
        self.input = None;
        let ended = self.publisher.wait();
        self.ends.push(ended.clone());
        ended
    }

    /// Ends the publisher, waits for all lines that still come, and stops the subscriber.
    pub fn finish(&mut self) -> Tally {
        if self.input.is_some() {
            self.end_publisher();
        }
        let (mut arrived, mut since) = (0, Instant::now());
        while arrived < self.lines && since.elapsed() < SILENCE {
            thread::sleep(Duration::from_millis(20));
            let now = self.output.received().distinct.len() as u64;
            if now > arrived {
                (arrived, since) = (now, Instant::now());
            }
        }
        self.stop()
    }

    /// Stops the subscriber without waiting for missing lines.
    pub fn stop(&mut self) -> Tally {
        self.stop_subscriber(Signal::TERM);
        Tally {
            lines: self.lines,
            received: self.output.received().clone(),
            ends: std::mem::take(&mut self.ends),
        }
    }
}

fn targets(addresses: &[SocketAddr], known: Range<usize>) -> Vec<(usize, SocketAddr)> {
    known.map(|index| (index, addresses[index])).collect()
}

/// Keeps a port from other programs. A server that sets `SO_REUSEADDR` can still listen on it.
pub fn reserve_port() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket
}
