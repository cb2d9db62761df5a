//! The systems under test and the loads that they carry.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// A server and its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub(crate) enum System {
    Tidings,
    Tls,
    Sealed,
    Mio,
    Pipes,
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
            Self::Pipes => "tidings pub and sub",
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
    Fanout,
    Large,
    Latency,
    Many,
    Soak,
}

impl LoadName {
    /// The loads that the peers carry too.
    pub(crate) const COMPARED: [Self; 5] = [
        Self::Small,
        Self::Fanout,
        Self::Large,
        Self::Latency,
        Self::Many,
    ];

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Small => "256 B, one subscriber",
            Self::Fanout => "256 B, eight subscribers",
            Self::Large => "4 KiB, one subscriber",
            Self::Latency => "1,000 messages per second",
            Self::Many => "1,000 slow publishers",
            Self::Soak => "A long run",
        }
    }

    pub(crate) fn load(self) -> Load {
        let (count, size, publishers, subscribers, rate) = match self {
            Self::Small => (150_000, 256, 1, 1, None),
            Self::Fanout => (50_000, 256, 1, 8, None),
            Self::Large => (40_000, 4096, 1, 1, None),
            Self::Latency => (2000, 256, 1, 1, Some(1000)),
            Self::Many => (6000, 256, 1000, 1, Some(2000)),
            Self::Soak => (20_000_000, 256, 1, 1, None),
        };
        Load {
            count,
            size,
            publishers,
            subscribers,
            rate,
        }
    }

    pub(crate) fn systems(self) -> &'static [System] {
        use System::*;
        match self {
            Self::Small => &[
                Tidings,
                Tls,
                Sealed,
                Mio,
                Pipes,
                Backbone,
                Jetstream,
                JetstreamFile,
                Nats,
                Mosquitto,
            ],
            Self::Fanout | Self::Large | Self::Latency => &[Tidings, Jetstream, Nats, Mosquitto],
            Self::Many => &[Tidings, Baseline, Jetstream, Nats, Mosquitto],
            Self::Soak => &[Tidings],
        }
    }

    pub(crate) fn rounds(self) -> u32 {
        if self == Self::Soak { 1 } else { 3 }
    }
}
