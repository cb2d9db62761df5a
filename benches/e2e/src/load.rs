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
    /// `tidings up` over TLS, which keeps and seals, with a member for each client
    Private,
    /// The load's first system, from the programs of `--baseline`
    Baseline,
    Jetstream,
    JetstreamFile,
    /// JetStream with file storage, over TLS
    JetstreamTls,
    /// The same, with a sync before each acknowledgement
    JetstreamSynced,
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
            Self::Private => "tidings, private realm",
            Self::Baseline => "tidings, baseline",
            Self::Jetstream => "JetStream",
            Self::JetstreamFile => "JetStream, file storage",
            Self::JetstreamTls => "JetStream, files and TLS",
            Self::JetstreamSynced => "JetStream, synced, TLS",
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
            _ => OnFull::Lag,
        }
    }

    pub(crate) fn has_nats(self) -> bool {
        matches!(self, Self::Backbone | Self::Nats) || self.is_jetstream()
    }

    pub(crate) fn is_jetstream(self) -> bool {
        matches!(self, Self::Jetstream | Self::JetstreamFile) || self.has_certificate()
    }

    pub(crate) fn has_certificate(self) -> bool {
        matches!(self, Self::JetstreamTls | Self::JetstreamSynced)
    }
}

/// The traffic of one run.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Load {
    /// Messages from all publishers together.
    pub(crate) count: u64,
    /// Bytes per payload.
    pub(crate) size: usize,
    /// Connections that publish. They share one process, and take turns unless `window` is 1.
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

    /// The messages before the measurement. Each sensor sends one, because its first makes it write
    /// its epoch file, and makes the reader look up its membership.
    pub(crate) fn warm_up(self) -> u64 {
        match (self.rate, self.window) {
            (Some(_), 1) => self.publishers as u64,
            _ => 0,
        }
    }

    /// Each sensor awaits one reading a second, for 20 seconds.
    fn of_sensors(self, sensors: u32) -> Self {
        Self {
            count: 20 * u64::from(sensors),
            publishers: sensors as usize,
            window: 1,
            rate: Some(sensors),
            ..self
        }
    }
}

/// A standard load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LoadName {
    Private,
    Lone,
    LoneSynced,
    Hundred,
    HundredSynced,
    Sensors,
    Fleet,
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
    pub(crate) const STANDARD: [Self; 13] = [
        Self::Private,
        Self::Lone,
        Self::LoneSynced,
        Self::Hundred,
        Self::HundredSynced,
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
            Self::Private => "Private, a stream",
            Self::Lone => "Private, one publisher awaits each",
            Self::LoneSynced => "The same, where NATS syncs too",
            Self::Hundred => "Private, 100 publishers await each",
            Self::HundredSynced => "The same 100, where NATS syncs too",
            Self::Sensors => "Private, 500 sensors with a reading a second",
            Self::Fleet => "Private, 5,000 sensors with a reading a second",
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
            Self::Private | Self::Small | Self::Kept => {}
            Self::Hundred | Self::HundredSynced => {
                (load.count, load.publishers, load.window) = (20_000, 100, 1);
            }
            Self::Sensors => load = load.of_sensors(500),
            Self::Fleet => load = load.of_sensors(5000),
            Self::Tiny => load.size = 16,
            Self::Fanout => (load.count, load.subscribers) = (50_000, 8),
            Self::Crowd => (load.count, load.subscribers) = (20_000, 80),
            Self::Topics => load.topics = 1000,
            Self::Large => (load.count, load.size) = (40_000, 4096),
            Self::Twice => load.stations = 2,
            Self::Awaited | Self::Lone | Self::LoneSynced => (load.count, load.window) = (4000, 1),
            Self::Latency => (load.count, load.rate) = (2000, Some(1000)),
            Self::Many => (load.count, load.publishers, load.rate) = (6000, 1000, Some(2000)),
            Self::Soak => load.count = 20_000_000,
        }
        load
    }

    pub(crate) fn systems(self) -> &'static [System] {
        use System::*;
        match self {
            Self::Private | Self::Lone | Self::Hundred | Self::Sensors | Self::Fleet => {
                &[Private, JetstreamTls]
            }
            Self::LoneSynced | Self::HundredSynced => &[Private, JetstreamSynced],
            Self::Small => &[
                Tidings, Subscribe, Tls, Sealed, Mio, Pipes, Backbone, Jetstream, Nats, Mosquitto,
            ],
            Self::Fanout | Self::Large | Self::Latency => &[Tidings, Jetstream, Nats],
            Self::Tiny | Self::Crowd | Self::Topics | Self::Awaited => &[Tidings, Jetstream],
            Self::Kept => &[Kept, JetstreamFile],
            Self::Many => &[Tidings, Jetstream, Nats, Mosquitto],
            Self::Twice | Self::Soak => &[Tidings],
        }
    }

    /// Whether the load runs in a private realm of `tidings up`.
    pub(crate) fn is_private(self) -> bool {
        self.systems().contains(&System::Private)
    }

    /// The system by whose figures the others are divided.
    pub(crate) fn peer(self) -> Option<System> {
        self.systems().iter().copied().find(|it| it.is_jetstream())
    }

    pub(crate) fn rounds(self) -> u32 {
        if self == Self::Soak { 1 } else { 3 }
    }
}
