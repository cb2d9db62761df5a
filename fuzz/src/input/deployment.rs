//! Decodes the byte that precedes the options of a script for a station.

use std::sync::LazyLock;

use tidings::internal::fakes::{START, entropy, fake_signer};
use tidings::wire::Role;
use tidings::wire::capability::RESEND;
use tidings::{Batches, Binding, Client, ClientConfig, Instant, LinkEvent, Now, Seed, StationRef};

use crate::harness::peer::PeerLink;
use crate::input::options::{FLIPS, Options};

/// What surrounds a station, and how it is configured.
#[derive(Clone, Copy, Debug, Default)]
pub struct Deployment {
    /// Whether the links announce what a client does by default. Otherwise they announce only what
    /// the options select, as older releases do.
    pub is_current: bool,
    /// Whether the station has its default limits, which no script reaches.
    pub has_default_limits: bool,
}

impl Deployment {
    /// The least byte that selects current links.
    pub const FIRST_CURRENT: u8 = 0x20;

    pub fn new(byte: u8) -> Self {
        let is_current = byte >= Self::FIRST_CURRENT;
        Self {
            is_current,
            has_default_limits: is_current && !byte.is_multiple_of(4),
        }
    }

    /// Turns on the checks for all that the links negotiate.
    pub fn extend(self, setup: Options) -> Options {
        Options {
            extended: setup.extended || self.is_current,
            paced: setup.paced || self.is_current,
            peer_logs: setup.peer_logs || self.is_current,
            jobs: setup.jobs || self.is_current,
            ..setup
        }
    }

    /// The bits that a link announces. On a current one, each bit of `flips` removes one of them.
    pub fn capabilities(self, setup: Options, is_station: bool, flips: u8) -> u64 {
        if !self.is_current {
            return setup.capabilities(is_station, flips);
        }
        let removed = (0..8).filter(|index| flips >> index & 1 == 1);
        let bits = removed.fold(default_capabilities(), |bits, index| bits & !FLIPS[index]);
        if is_station { bits & !RESEND } else { bits }
    }

    /// Whether a subscription or a claim is a worker's. Bit 6 of `choice` makes it a watcher's.
    pub fn is_worker(self, choice: u8) -> bool {
        self.is_current && choice & 64 == 0
    }
}

/// The bits that a [`default_client`] announces. They come from its handshake, so that the scripts
/// get each new capability.
pub fn default_capabilities() -> u64 {
    static BITS: LazyLock<u64> = LazyLock::new(|| {
        let now = Now::new(Instant::ORIGIN, START);
        let mut client = default_client(5, now);
        let id = connect(&mut client, now);
        let mut wire = PeerLink::new(id, 1, 0, Role::Station, 0, true, now);
        for _ in 0..3 {
            wire.take_written(&mut client, now);
            wire.read_written(now, 0, |_, _| {});
            let mut bytes = Vec::new();
            while wire.peer.poll_transmit(&mut bytes) {}
            wire.io.input().extend_from_slice(&bytes);
            _ = wire.io.handle_read(&mut client, now).expect("a handshake");
        }
        wire.peer.peer().expect("the link is up").capabilities
    });
    *BITS
}

/// A client as an `Endpoint` configures it by default, with one station on this host. A bare
/// `ClientConfig` has no batch signatures, without which a station refuses history.
pub fn default_client(key: u8, now: Now) -> Client {
    let config = ClientConfig::new(fake_signer(key.into())).allow_local(true);
    let config = config
        .batches(Batches::Sign)
        .station(None)
        .build()
        .expect("the defaults");
    Client::new(config, Seed::new([key; 32]), entropy(key), now)
}

/// Answers the first dial of a [`default_client`].
pub fn connect(client: &mut Client, now: Now) -> tidings::LinkId {
    while client.poll_action().is_some() {}
    let event = LinkEvent::Up {
        dialled: Some(StationRef(0)),
        binding: Binding::Local,
    };
    client.handle_link(now, event).expect("it has dialled")
}
