//! A TCP proxy with which tests and benchmarks imitate a bad network. It delays, throttles, freezes
//! and resets the connections to servers, and counts their bytes.
//!
//! A `Line` sets the delay and the rate. Each server has a `Gate`, through which a test freezes or
//! resets its connections.

mod connection;
mod meter;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

pub use meter::Traffic;

/// The network between a node and its server. Each connection has a line of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line {
    /// Opening a connection also takes this long, although the node's `connect` returns at once.
    pub round_trip: Duration,
    /// The rate of each direction. Headers count towards it, but empty acknowledgements do not.
    pub bits_per_second: Option<u32>,
}

impl Line {
    pub const DIRECT: Self = Self::distant(Duration::ZERO);

    /// A line without a rate limit.
    pub const fn distant(round_trip: Duration) -> Self {
        Self {
            round_trip,
            bits_per_second: None,
        }
    }

    pub const fn slow(bits_per_second: u32, round_trip: Duration) -> Self {
        Self {
            round_trip,
            bits_per_second: Some(bits_per_second),
        }
    }

    fn time_for(self, bytes: u64) -> Duration {
        self.bits_per_second
            .map_or(Duration::ZERO, |rate| Duration::from_secs(8 * bytes) / rate)
    }
}

/// Which directions pass no bytes. The bytes wait in the relay and in the sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frozen {
    Neither,
    /// The station receives everything, but its answers do not get through.
    Answers,
    Both,
}

/// The switches and the counts for the connections to one target.
#[derive(Clone)]
pub struct Gate {
    frozen: watch::Sender<Frozen>,
    resets: watch::Sender<()>,
    traffic: Arc<Mutex<Traffic>>,
}

impl Gate {
    /// Freezes or thaws the connections, including those that are still to come.
    pub fn freeze(&self, directions: Frozen) {
        self.frozen.send_replace(directions);
    }

    /// Resets the connections, which loses their waiting bytes. New connections work.
    pub fn reset(&self) {
        self.resets.send_replace(());
        self.freeze(Frozen::Neither);
    }

    pub fn traffic(&self) -> Traffic {
        *self.traffic.lock().unwrap()
    }
}

pub struct Relay {
    /// Where to connect for each of the targets.
    pub addresses: Vec<SocketAddr>,
    /// The gate of each target.
    pub gates: Vec<Gate>,
    _runtime: Runtime,
}

impl Relay {
    pub fn start(targets: &[SocketAddr]) -> Self {
        Self::over(Line::DIRECT, targets)
    }

    pub fn over(line: Line, targets: &[SocketAddr]) -> Self {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        let (mut addresses, mut gates) = (Vec::new(), Vec::new());
        for &target in targets {
            let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
            addresses.push(listener.local_addr().unwrap());
            let (frozen, resets) = (watch::Sender::new(Frozen::Neither), watch::Sender::new(()));
            let gate = Gate {
                frozen,
                resets,
                traffic: Arc::default(),
            };
            gates.push(gate.clone());
            runtime.spawn(async move {
                while let Ok((node, _)) = listener.accept().await {
                    let resets = gate.resets.subscribe();
                    tokio::spawn(connection::serve(node, target, line, gate.clone(), resets));
                }
            });
        }
        Self {
            addresses,
            gates,
            _runtime: runtime,
        }
    }

    /// Freezes or thaws every gate.
    pub fn freeze(&self, directions: Frozen) {
        self.gates.iter().for_each(|gate| gate.freeze(directions));
    }

    /// Resets every gate.
    pub fn reset(&self) {
        self.gates.iter().for_each(Gate::reset);
    }
}
