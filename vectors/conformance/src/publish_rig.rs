//! A test fixture for publishing: a real `Client` whose stations (servers) are faked in memory.
//!
//! The test chooses every answer, every disconnect and the time, and then checks what the client
//! has sent and which outcomes it has reported. Each method ends by collecting that output.

use std::collections::{BTreeMap, BTreeSet};

use tidings::crypto::Profile;
use tidings::wire::{self, Body, Frame, Publication, Published};
use tidings::{Action, Client, ClientConfig, Now, Outcome, Publish, RealmId, Ticket};

use crate::entry::{Result, at};
use crate::peer::{self, Peer, advance, decode};

pub(crate) const TOPIC: &str = "weather/acme/app/days/measured_v1";

pub(crate) fn realm() -> RealmId {
    RealmId::of_name("weather")
}

/// A publication on [`TOPIC`] whose payload is `number`.
pub(crate) fn request(number: u64) -> Publish {
    let mut payload = Vec::new();
    wire::cbor::Writer::new(&mut payload).unsigned(number);
    Publish::raw(realm(), TOPIC, payload)
}

/// A `publish` frame that a station received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Written {
    pub(crate) station: u8,
    pub(crate) id: u64,
    pub(crate) object: Vec<u8>,
    pub(crate) topic: String,
    pub(crate) epoch: u64,
    pub(crate) seq: u64,
    pub(crate) payload: Vec<u8>,
}

impl Written {
    fn parse(station: u8, frame: &wire::Publish<'_>) -> Result<Self> {
        let publication = Publication::parse(frame.publication, Profile::ED25519)?;
        let Body::Payload(payload) = publication.body else {
            return Err("the client sealed a clear publication".into());
        };
        Ok(Self {
            station,
            id: frame.id,
            object: frame.publication.to_vec(),
            topic: publication.topic.to_owned(),
            epoch: publication.epoch.ok_or("the client wrote no epoch")?,
            seq: publication.seq,
            payload: payload.to_vec(),
        })
    }
}

pub(crate) struct Rig {
    pub(crate) client: Client,
    now: Now,
    stations: BTreeMap<u8, Peer>,
    /// Stations whose socket accepts no bytes.
    stalled: BTreeSet<u8>,
    pub(crate) settled: Vec<(Ticket, Outcome)>,
    pub(crate) written: Vec<Written>,
    /// How many transports have accepted each ticket.
    pub(crate) progress: BTreeMap<Ticket, u8>,
}

impl Rig {
    /// Starts a client with `stations` stations, none of them connected.
    pub(crate) fn new(config: ClientConfig, stations: u8, now: Now) -> Result<Self> {
        Ok(Self {
            client: peer::client(config, stations, [3; 32], now)?,
            now,
            stations: BTreeMap::new(),
            stalled: BTreeSet::new(),
            settled: Vec::new(),
            written: Vec::new(),
            progress: BTreeMap::new(),
        })
    }

    pub(crate) fn advance_to(&mut self, millis: u64) -> Result<()> {
        self.now = at(millis);
        self.call(|client, now| advance(client, now))?
    }

    /// Connects a station. Each station connects once, so no redial delay applies.
    pub(crate) fn up(&mut self, station: u8) -> Result<()> {
        let peer = Peer::station(&mut self.client, self.now, station)?;
        self.stations.insert(station, peer);
        self.stall(station, false)
    }

    pub(crate) fn down(&mut self, station: u8) -> Result<()> {
        let peer = self.stations.remove(&station).ok_or("the link is not up")?;
        self.call(|client, now| peer.disconnect(client, now))?
    }

    pub(crate) fn stall(&mut self, station: u8, stalled: bool) -> Result<()> {
        if stalled {
            self.stalled.insert(station);
        } else {
            self.stalled.remove(&station);
        }
        self.collect()
    }

    /// Answers the `publish` frame that `station` received under `id`.
    pub(crate) fn answer(&mut self, station: u8, id: u64, outcome: Outcome) -> Result<()> {
        let (subscribers, reason) = match outcome {
            Outcome::Routed { subscribers } => (subscribers, None),
            Outcome::Refused(reason) => (0, Some(reason)),
            _ => (0, None),
        };
        let frame = Frame::Published(Published {
            id,
            outcome: outcome.code(),
            subscribers,
            reason,
            limit: None,
        });
        let peer = self
            .stations
            .get_mut(&station)
            .ok_or("the link is not up")?;
        peer.send(&mut self.client, self.now, &frame)?;
        self.collect()
    }

    /// Calls the client at the current time.
    pub(crate) fn call<T>(&mut self, call: impl FnOnce(&mut Client, Now) -> T) -> Result<T> {
        let result = call(&mut self.client, self.now);
        self.collect()?;
        Ok(result)
    }

    pub(crate) fn take_written(&mut self) -> Vec<Written> {
        std::mem::take(&mut self.written)
    }

    fn collect(&mut self) -> Result<()> {
        for (station, peer) in &self.stations {
            if self.stalled.contains(station) {
                continue;
            }
            for body in peer.receive(&mut self.client, self.now)? {
                if let Frame::Publish(frame) = decode(&body)? {
                    self.written.push(Written::parse(*station, &frame)?);
                }
            }
        }
        while let Some(action) = self.client.poll_action() {
            match action {
                Action::Settle { ticket, outcome } => self.settled.push((ticket, outcome)),
                Action::Progress { ticket, links } => _ = self.progress.insert(ticket, links),
                _ => {}
            }
        }
        Ok(())
    }
}
