//! The members of a fleet, which connect in turn and send a sealed reading on each of two topics.
//!
//! They write frames themselves. A whole node for each would not fit into one process, and could
//! not leave out a number.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::thread;
use std::time::Duration;

use tidings::RealmId;
use tidings::code::OutcomeCode;
use tidings::crypto::{Profile, Seal, SecretKey, Signer, Subkey};
use tidings::distributor::DistributorSecret;
use tidings::link::{Binding, HandshakeStep, Link, LinkSettings};
use tidings::wire::{self, Body, Draft, Frame, Phase, Role, Route};
use tidings_common::Clock;
use tidings_tokio::files::{NodeConfig, SecretFile, load_key};

use crate::Result;
use crate::client::{GROUP, REALM};
use crate::job::member;
use crate::realm::FOLDER;

/// How many members are connected at once.
const CONNECTED: usize = 64;
/// How many members leave out a reading, as if somebody had removed it.
const REMOVED: usize = 100;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Round {
    First = 1,
    Second,
    /// In this round, some sequences jump from number 2 to number 4.
    Third,
}

/// The payload of a reading is its number.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reading {
    pub(super) topic: String,
    pub(super) seq: u64,
}

pub(super) struct Fleet {
    address: String,
    keys: Vec<SecretKey>,
    secret: DistributorSecret,
    clock: Clock,
    epoch: u64,
}

impl Fleet {
    /// Reads the files of members that have been invited.
    pub(super) fn load(folder: &Path, members: usize) -> Result<Self> {
        let config = NodeConfig::load(folder.join(member(0)).join("node.toml"))?;
        let (_, address) = config.stations[0]
            .split_once('@')
            .ok_or("the address has no id")?;
        let key = |number| Ok(load_key(folder.join(member(number)).join("node.key"))?);
        let mut secrets = SecretFile::beside(folder.join(FOLDER).join("distributor.key")).load()?;
        let clock = Clock::start();
        Ok(Self {
            address: address.to_owned(),
            keys: (0..members).map(key).collect::<Result<_>>()?,
            secret: secrets.pop().ok_or("the distributor has no secret")?,
            epoch: clock.now().wall.as_millis() * 1000,
            clock,
        })
    }

    pub(super) fn readings(&self, round: Round) -> impl Iterator<Item = Reading> {
        (0..self.keys.len()).flat_map(move |number| self.readings_of(number, round))
    }

    /// The readings that the third round leaves out.
    pub(super) fn removed(&self) -> impl Iterator<Item = Reading> {
        let seq = Round::Third as u64;
        let jumps = self
            .readings(Round::Third)
            .filter(move |sent| sent.seq > seq);
        jumps.map(move |sent| Reading { seq, ..sent })
    }

    fn readings_of(&self, number: usize, round: Round) -> [Reading; 2] {
        let jumps = round == Round::Third && number * REMOVED % self.keys.len() < REMOVED;
        [("temperature", jumps), ("battery", false)].map(|(kind, jumps)| Reading {
            topic: format!("{GROUP}/{}/{kind}", member(number)),
            seq: round as u64 + u64::from(jumps),
        })
    }

    /// Returns when the station has stored every reading of the round.
    pub(super) fn send(&self, round: Round) -> Result<()> {
        thread::scope(|scope| {
            let threads = Vec::from_iter((0..CONNECTED).map(|first| {
                let mut numbers = (first..self.keys.len()).step_by(CONNECTED);
                scope.spawn(move || numbers.try_for_each(|number| self.visit(number, round)))
            }));
            let mut threads = threads.into_iter();
            threads.try_for_each(|thread| thread.join().expect("a member does not panic"))
        })
    }

    fn visit(&self, number: usize, round: Round) -> Result<()> {
        let (key, readings) = (&self.keys[number], self.readings_of(number, round));
        let (mut stream, mut out) = (self.connect(key)?, Vec::new());
        for (id, reading) in (1..).zip(&readings) {
            let (publication, route) = (&self.sign(key, reading)?[..], Route::All);
            Frame::Publish(wire::Publish {
                id,
                route,
                publication,
            })
            .encode_framed(&mut out);
        }
        stream.write_all(&out)?;
        for _ in readings {
            match Frame::decode(&read_frame(&mut stream)?, Phase::Established) {
                Ok(Frame::Published(answer)) if answer.outcome != OutcomeCode::Refused => {}
                other => return Err(format!("member {number} has received {other:?}").into()),
            }
        }
        Ok(())
    }

    fn connect(&self, key: &SecretKey) -> Result<TcpStream> {
        let mut stream = TcpStream::connect(&self.address)?;
        stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        stream.set_nodelay(true)?;
        let mut settings = LinkSettings::new(Profile::ED25519, key.public_key(), Role::Node);
        settings.allow_local = true;
        let mut link = Link::dial(
            self.clock.now().mono,
            settings,
            None,
            Binding::Local,
            [0; 32],
        )?;
        while !link.is_up() {
            let mut out = Vec::new();
            while link.poll_transmit(&mut out) {}
            stream.write_all(&out)?;
            let frame = read_frame(&mut stream)?;
            if let HandshakeStep::Verified(_) = link.handle_frame(self.clock.now(), &frame, key)? {
                link.admit(key)?;
            }
        }
        Ok(stream)
    }

    fn sign(&self, key: &SecretKey, reading: &Reading) -> Result<Vec<u8>> {
        let (realm, now) = (RealmId::of_name(REALM), self.clock.now().wall);
        let period = self.secret.period_at((realm, GROUP), false, now);
        let seal = Seal {
            key_id: *period.key().id(),
            subkey: &Subkey::derive(period.key(), &key.node_id()),
            entropy: [0; 32],
        };
        let draft = Draft {
            realm,
            topic: &reading.topic,
            publisher: key.node_id(),
            epoch: Some(self.epoch),
            seq: reading.seq,
            published_at: now,
            ttl_ms: None,
            one: false,
            // CBOR writes a number below 24 as that byte.
            body: Body::Payload(&[reading.seq as u8]),
        };
        let mut publication = Vec::new();
        draft.sign_sealed(key, &seal, &mut publication)?;
        Ok(publication)
    }
}

fn read_frame(stream: &mut TcpStream) -> Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut body = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut body)?;
    Ok(body)
}
