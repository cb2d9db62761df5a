//! A client that is connected to a station in memory.

use tidings::pump::{LinkIo, Machine};
use tidings::{
    Binding, Client, ClientConfig, Duration, Entropy, Intake, LinkEvent, Now, Seed, Station,
    StationConfig, StationRef, Subscribe, SubscriptionId, Turn,
};

use crate::fixtures::after;

/// Starts a station that accepts in-memory links and batch signatures.
pub fn station(config: StationConfig) -> Station {
    let config = config.allow_local(true).batch_signatures(true);
    let config = config.build().expect("valid settings");
    let (seed, entropy) = (Seed::new([1; 32]), Entropy::from_os([1; 32]));
    Station::new(config, seed, entropy, after(0))
}

/// A client and both ends of its link.
#[derive(Debug)]
pub struct Node {
    /// The client.
    pub client: Client,
    /// The client's end.
    pub here: LinkIo,
    /// The station's end.
    pub there: LinkIo,
}

impl Node {
    /// Starts a client and completes its handshake. The client does not resend, and its order
    /// timeout is short, because a benchmark advances the clock by little.
    pub fn connect(config: ClientConfig, station: &mut Station) -> Self {
        let config = config.allow_local(true).station(Some(station.id()));
        let config = config
            .resend_for(Duration::ZERO)
            .order_timeout(Duration::from_millis(250));
        let config = config.build().expect("valid settings");
        let now = after(0);
        let mut client = Client::new(config, Seed::new([2; 32]), Entropy::from_os([2; 32]), now);
        let up = |dialled| LinkEvent::Up {
            dialled,
            binding: Binding::Local,
        };
        let here = client.handle_link(now, up(Some(StationRef(0))));
        let there = station.handle_link(now, up(None));
        let mut node = Self {
            client,
            here: LinkIo::new(here.expect("a configured station")),
            there: LinkIo::new(there.expect("room")),
        };
        node.exchange(now, station);
        node
    }

    /// Subscribes and waits until the station has accepted.
    pub fn subscribe(&mut self, station: &mut Station, request: Subscribe) -> SubscriptionId {
        let id = self.client.subscribe(after(0), request).expect("room");
        self.exchange(after(0), station);
        let status = self.client.subscription(id).expect("a live subscription");
        assert_eq!(status.carriers, 1);
        id
    }

    /// Runs enough round trips for a handshake, or for events and their lookups. Discards all
    /// actions.
    pub fn exchange(&mut self, now: Now, station: &mut Station) {
        for _ in 0..4 {
            self.round_trip(now, station);
            while self.client.poll_action().is_some() {}
        }
    }

    /// Fires due timers and copies the output of both ends. Discards the station's actions.
    pub fn round_trip(&mut self, now: Now, station: &mut Station) {
        let client = &mut self.client;
        while client.handle_timeout(now) == Turn::More {}
        while station.handle_timeout(now) == Turn::More {}
        carry(now, (&mut self.here, client), (&mut self.there, station));
        carry(now, (&mut self.there, station), (&mut self.here, client));
        while station.poll_action().is_some() {}
    }
}

/// Copies one end's output to the other end's input.
fn carry(now: Now, from: (&mut LinkIo, &mut dyn Machine), to: (&mut LinkIo, &mut dyn Machine)) {
    while from.0.fill(from.1) {
        let mut slices: [&[u8]; 8] = [&[]; 8];
        let count = from.0.chunks(&mut slices);
        let bytes = slices[..count].concat();
        from.0.wrote(from.1, now, bytes.len());
        to.0.input().extend_from_slice(&bytes);
        assert_eq!(to.0.handle_read(to.1, now), Ok(Intake::Open));
    }
}
