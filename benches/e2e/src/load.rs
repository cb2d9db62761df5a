//! The systems under test and the loads that they carry.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tidings::OnFull;

/// The usual number of unacknowledged messages per publisher, for every system.
pub(crate) const WINDOW: usize = 1024;

/// A server and its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub(crate) enum System {
    Tidings,
    Tls,
    Sealed,
    Subscribe,
    Mio,
    Pipes,
    Kept,
    Backbone,
    Baseline,
    Jetstream,
    JetstreamFile,
    Nats,
    Mosquitto,
}

impl System {
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Tidings => "tidings",
            Self::Tls => "tidings, TLS",
            Self::Sealed => "tidings, sealed",
            Self::Mio => "tidings, mio nodes",
            Self::Subscribe => "tidings, try_publish and subscribe",
            Self::Pipes => "tidings pub and sub",
            Self::Kept => "tidings, kept realm",
            Self::Backbone => "tidings, backbone",
            Self::Baseline => "tidings, baseline station",
            Self::Jetstream => "JetStream",
            Self::JetstreamFile => "JetStream, file storage",
            Self::Nats => "core NATS",
            Self::Mosquitto => "Mosquitto, QoS 1",
        }
    }

    pub(crate) fn has_station(self) -> bool {
        self == Self::Backbone || !(self.has_nats() || self == Self::Mosquitto)
    }

    /// What the subscriber's full queue does.
    pub(crate) fn on_full(self) -> OnFull {
        match self {
            Self::Mio => OnFull::Pause,
            _ => OnFull::default(),
        }
    }

    pub(crate) fn has_nats(self) -> bool {
        matches!(
            self,
            Self::Backbone | Self::Jetstream | Self::JetstreamFile | Self::Nats
        )
    }
}

/// The traffic of one run.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Load {
    /// Messages from all publishers together.
    pub(crate) count: u64,
    /// Bytes per payload.
    pub(crate) size: usize,
    /// Connections that publish in turn. They share one process.
    pub(crate) publishers: usize,
    /// Processes that each receive every message.
    pub(crate) subscribers: usize,
    /// The stations through which each message travels side by side.
    pub(crate) stations: usize,
    /// The topics on which a publisher takes turns.
    pub(crate) topics: usize,
    /// The most unacknowledged messages per publisher.
    pub(crate) window: usize,
    /// Messages per second in total. `None` means full speed.
    pub(crate) rate: Option<u32>,
}

impl Load {
    /// Shortens a full-speed run of Mosquitto, so that it takes about as long as the others.
    pub(crate) fn sized_for(mut self, system: System) -> Self {
        if system == System::Mosquitto && self.rate.is_none() {
            self.count = self.count.div_ceil(8);
        }
        self
    }
}

/// A standard load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LoadName {
    Small,
    Tiny,
    Fanout,
    Crowd,
    Topics,
    Large,
    Twice,
    Kept,
    Awaited,
    Latency,
    Many,
    Soak,
}

impl LoadName {
    /// The loads of a run without arguments.
    pub(crate) const STANDARD: [Self; 8] = [
        Self::Small,
        Self::Fanout,
        Self::Topics,
        Self::Large,
        Self::Twice,
        Self::Kept,
        Self::Awaited,
        Self::Latency,
    ];

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Small => "256 B, one subscriber",
            Self::Tiny => "16 B, one subscriber",
            Self::Fanout => "256 B, eight subscribers",
            Self::Crowd => "256 B, eighty subscribers",
            Self::Topics => "256 B, 1,000 topics",
            Self::Large => "4 KiB, one subscriber",
            Self::Twice => "256 B, through two stations",
            Self::Kept => "256 B, kept on disk",
            Self::Awaited => "Awaiting each publication",
            Self::Latency => "1,000 messages per second",
            Self::Many => "1,000 slow publishers",
            Self::Soak => "A long run",
        }
    }

    pub(crate) fn load(self) -> Load {
        let mut load = Load {
            count: 150_000,
            size: 256,
            publishers: 1,
            subscribers: 1,
            stations: 1,
            topics: 1,
            window: WINDOW,
            rate: None,
        };
        match self {
            Self::Small | Self::Kept => {}
            Self::Tiny => load.size = 16,
            Self::Fanout => (load.count, load.subscribers) = (50_000, 8),
            Self::Crowd => (load.count, load.subscribers) = (20_000, 80),
            Self::Topics => load.topics = 1000,
            Self::Large => (load.count, load.size) = (40_000, 4096),
            Self::Twice => load.stations = 2,
            Self::Awaited => (load.count, load.window) = (4000, 1),
            Self::Latency => (load.count, load.rate) = (2000, Some(1000)),
            Self::Many => (load.count, load.publishers, load.rate) = (6000, 1000, Some(2000)),
            Self::Soak => load.count = 20_000_000,
        }
        load
    }

    pub(crate) fn systems(self) -> &'static [System] {
        use System::*;
        match self {
            Self::Small => &[
                Tidings, Subscribe, Tls, Sealed, Mio, Pipes, Backbone, Jetstream, Nats, Mosquitto,
            ],
            Self::Fanout | Self::Large | Self::Latency => &[Tidings, Jetstream, Nats],
            Self::Tiny | Self::Crowd | Self::Topics | Self::Awaited => &[Tidings, Jetstream],
            Self::Kept => &[Kept, JetstreamFile],
            Self::Many => &[Tidings, Baseline, Jetstream, Nats, Mosquitto],
            Self::Twice | Self::Soak => &[Tidings],
        }
    }

    /// The system by whose figures the others are divided.
    pub(crate) fn peer(self) -> System {
        match self {
            Self::Kept => System::JetstreamFile,
            _ => System::Jetstream,
        }
    }

    pub(crate) fn rounds(self) -> u32 {
        if self == Self::Soak { 1 } else { 3 }
    }
}
