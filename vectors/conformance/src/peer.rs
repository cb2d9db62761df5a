//! A fake client or server with which the test vectors talk to a real `Station` (server) or
//! `Client` in memory.
//!
//! A `Peer` completes the handshake, and then sends whatever bytes a test gives it, even invalid
//! ones. The file also builds the real side, and advances its clock.

use bytes::BytesMut;
use tidings::code::{CloseReason, HandshakeRefusal};
use tidings::crypto::{Profile, SecretKey, Signer};
use tidings::link::{HandshakeStep, Link, LinkSettings, PROBE_EVERY_MAX};
use tidings::pump::Machine;
use tidings::wire::{Frame, FrameSplit, PREFIX, Phase, Role, next_frame};
use tidings::{
    Binding, Client, ClientConfig, Duration, Entropy, Intake, LinkEvent, LinkId, Now, OnFull,
    RealmId, Seed, Sources, Station, StationConfig, StationRef, Subscribe, Turn,
};

use crate::entry::{Result, at, ensure, key, millis, refused};

/// The most deadlines that one step may pass. It stops traces with absurd times.
const MAX_DEADLINES: usize = 100_000;

/// The settings that the traces assume: no resending, and an order timeout of 250 ms.
pub(crate) fn config(key: SecretKey) -> ClientConfig {
    ClientConfig::new(key)
        .resend_for(Duration::ZERO)
        .order_timeout(Duration::from_millis(250))
}

/// A subscription to anybody that uses no credit for live traffic.
pub(crate) fn lagging(realm: RealmId, filter: impl Into<String>) -> Subscribe {
    Subscribe::new(realm, filter, Sources::Open).on_full(OnFull::Lag)
}

/// Builds a client with `stations` stations to dial. It probes as rarely as it can.
pub(crate) fn client(
    config: ClientConfig,
    stations: u8,
    seed: [u8; 32],
    now: Now,
) -> Result<Client> {
    probing_client(config.probe_every(PROBE_EVERY_MAX), stations, seed, now)
}

/// Like `client`, with the probe interval of `config`. A long one extends the station's deadlines.
pub(crate) fn probing_client(
    config: ClientConfig,
    stations: u8,
    seed: [u8; 32],
    now: Now,
) -> Result<Client> {
    let config = (0..stations).fold(config, |config, _| config.station(None));
    let config = config.allow_local(true);
    let entropy = Entropy::from_hardware([8; 32]);
    Ok(Client::new(config.build()?, Seed::new(seed), entropy, now))
}

/// Builds a station that probes as rarely as it can. Its run ids depend on `entropy`.
pub(crate) fn station(config: StationConfig, entropy: u8) -> Result<Station> {
    station_at(config, entropy, at(0))
}

/// Like `station`, for one that starts at `now`.
pub(crate) fn station_at(config: StationConfig, entropy: u8, now: Now) -> Result<Station> {
    probing_station(config.probe_every(PROBE_EVERY_MAX), entropy, now)
}

/// Like `station_at`, with the probe interval of `config`.
pub(crate) fn probing_station(config: StationConfig, entropy: u8, now: Now) -> Result<Station> {
    let config = config.allow_local(true);
    let (seed, entropy) = (Seed::new([7; 32]), Entropy::from_hardware([entropy; 32]));
    Ok(Station::new(config.build()?, seed, entropy, now))
}

/// Fires every deadline up to `to`, each at its own time.
pub(crate) fn advance(machine: &mut dyn Machine, to: Now) -> Result<()> {
    for _ in 0..MAX_DEADLINES {
        let Some(due) = machine.poll_timeout().filter(|due| *due <= to.mono) else {
            return Ok(());
        };
        let wall = to.wall.saturating_sub(millis(to.mono) - millis(due));
        if machine.handle_timeout(Now::new(due, wall)) != Turn::More {
            let cleared = machine.poll_timeout().is_none_or(|next| next > due);
            ensure!(cleared, "a deadline is still due after `Turn::Done`");
        }
    }
    Err(format!("passes more than {MAX_DEADLINES} deadlines").into())
}

pub(crate) fn local_settings(key: &SecretKey, role: Role) -> LinkSettings {
    LinkSettings {
        allow_local: true,
        ..LinkSettings::new(Profile::ED25519, key.public_key(), role)
    }
}

/// The body of the next frame that `link` wants to send.
pub(crate) fn next_body(link: &mut Link) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    link.poll_transmit(&mut out).then(|| out.split_off(PREFIX))
}

pub(crate) fn decode(body: &[u8]) -> Result<Frame<'_>> {
    Ok(Frame::decode(body, Phase::Established)?)
}

pub(crate) fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes(), body].concat()
}

pub(crate) struct Peer {
    pub(crate) link: LinkId,
    /// Bytes that were sent and that the machine has not consumed yet.
    pending: BytesMut,
    /// The bodies that arrived together with the end of the handshake.
    pub(crate) early: Vec<Vec<u8>>,
}

impl Peer {
    /// Connects to `station` as a node that announces `capabilities`.
    pub(crate) fn node(
        station: &mut Station,
        now: Now,
        key: &SecretKey,
        capabilities: u64,
    ) -> Result<Self> {
        Self::dial(station, now, key, Role::Node, capabilities)
    }

    pub(crate) fn dial(
        station: &mut Station,
        now: Now,
        key: &SecretKey,
        role: Role,
        capabilities: u64,
    ) -> Result<Self> {
        let mut settings = local_settings(key, role);
        settings.capabilities = capabilities;
        let link = Link::dial(now.mono, settings, None, Binding::Local, [9; 32])?;
        let mut peer = Self::open(station, now, None)?;
        peer.handshake(station, now, link, key, None)?;
        Ok(peer)
    }

    /// Accepts the client's connection to its station number `index`.
    pub(crate) fn station(client: &mut Client, now: Now, index: u8) -> Result<Self> {
        Self::answer(client, now, index, 0, None)
    }

    /// Like [`Self::station`], but can announce further `capabilities`, or end the handshake with a
    /// refusal.
    pub(crate) fn answer(
        client: &mut Client,
        now: Now,
        index: u8,
        capabilities: u64,
        refusal: Option<HandshakeRefusal>,
    ) -> Result<Self> {
        Self::accept(client, now, index, refusal, |settings| {
            settings.capabilities |= capabilities
        })
    }

    /// Like [`Self::answer`], for stations that share a mesh.
    pub(crate) fn in_mesh(
        client: &mut Client,
        now: Now,
        index: u8,
        capabilities: u64,
    ) -> Result<Self> {
        Self::accept(client, now, index, None, |settings| {
            settings.capabilities |= capabilities;
            settings.mesh = Some([7; 32]);
        })
    }

    fn accept(
        client: &mut Client,
        now: Now,
        index: u8,
        refusal: Option<HandshakeRefusal>,
        adjust: impl FnOnce(&mut LinkSettings),
    ) -> Result<Self> {
        let key = key(index.wrapping_add(100));
        let mut settings = local_settings(&key, Role::Station);
        adjust(&mut settings);
        let link = Link::accept(now.mono, settings, Binding::Local, [8; 32])?;
        let mut peer = Self::open(client, now, Some(StationRef(index.into())))?;
        let result = peer.handshake(client, now, link, &key, refusal);
        match refusal {
            Some(_) => ensure!(result.is_err(), "the client ignored a refusal"),
            None => result?,
        }
        Ok(peer)
    }

    fn open(machine: &mut dyn Machine, now: Now, dialled: Option<StationRef>) -> Result<Self> {
        let binding = Binding::Local;
        Ok(Self {
            link: machine.handle_link(now, LinkEvent::Up { dialled, binding })?,
            pending: BytesMut::new(),
            early: Vec::new(),
        })
    }

    fn handshake(
        &mut self,
        machine: &mut dyn Machine,
        now: Now,
        mut link: Link,
        key: &SecretKey,
        refusal: Option<HandshakeRefusal>,
    ) -> Result<()> {
        // Two round trips, then the answerer's `hello`.
        for _ in 0..3 {
            while let Some(body) = next_body(&mut link) {
                self.send_bytes(machine, now, &framed(&body))?;
            }
            if link.is_up() {
                return Ok(());
            }
            for body in self.receive(machine, now)? {
                if link.is_up() {
                    self.early.push(body);
                    continue;
                }
                match (link.handle_frame(now, &body, key)?, refusal) {
                    (HandshakeStep::Verified(_), Some(refusal)) => _ = link.refuse(refusal),
                    (HandshakeStep::Verified(_), None) => link.admit(key)?,
                    _ => {}
                }
            }
        }
        ensure!(refusal.is_some(), "the handshake did not finish");
        Ok(())
    }

    /// Sends raw bytes. If the machine ends the link, its reason is returned as a refusal.
    pub(crate) fn send_bytes(
        &mut self,
        machine: &mut dyn Machine,
        now: Now,
        bytes: &[u8],
    ) -> Result<()> {
        self.pending.extend_from_slice(bytes);
        let intake = machine.handle_input(now, self.link, &mut self.pending);
        let intake = intake.map_err(|error| refused(error.text()))?;
        ensure!(intake == Intake::Open, "reading stopped with {intake:?}");
        Ok(())
    }

    pub(crate) fn send(
        &mut self,
        machine: &mut dyn Machine,
        now: Now,
        frame: &Frame<'_>,
    ) -> Result<()> {
        let mut bytes = Vec::new();
        frame.encode_framed(&mut bytes);
        self.send_bytes(machine, now, &bytes)
    }

    /// Reads the bodies of all frames that the machine has ready for this link.
    pub(crate) fn receive(&self, machine: &mut dyn Machine, now: Now) -> Result<Vec<Vec<u8>>> {
        let (mut bytes, mut head) = (Vec::new(), Vec::new());
        while let Some(transmit) = machine.poll_transmit(self.link, &mut head) {
            bytes.append(&mut head);
            bytes.extend_from_slice(transmit.body());
            machine.handle_written(now, self.link, transmit.len());
        }
        let (mut rest, mut bodies) = (bytes.as_slice(), Vec::new());
        while let FrameSplit::Frame { body, taken } = next_frame(rest, u32::MAX)? {
            bodies.push(body.to_vec());
            rest = &rest[taken..];
        }
        ensure!(rest.is_empty(), "the output ends inside a frame");
        Ok(bodies)
    }

    /// Closes the transport without a `goodbye`.
    pub(crate) fn disconnect(self, machine: &mut dyn Machine, now: Now) -> Result<()> {
        let (link, reason) = (self.link, CloseReason::Io);
        machine.handle_link(now, LinkEvent::Down { link, reason })?;
        Ok(())
    }
}
