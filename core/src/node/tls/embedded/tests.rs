//! An embedded node against a station on aws-lc.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::BytesMut;

use super::*;
use crate::embedded::{Config, Event, Sources, Storage};
use crate::tls::Tls;
use crate::tls::session::tests::{secret, sent};
use crate::wire::{Frame, Phase as WirePhase};
use crate::{Entropy, LinkEvent, RealmId, Seed, Station, StationConfig, WallMs};

const NOW: Now = Now::new(Instant::ORIGIN, WallMs::new(1_790_000_000_000));

struct Pair {
    node: Node<'static>,
    session: Session,
    server: crate::tls::Session,
    /// What the server has decrypted.
    plain: BytesMut,
    /// The bytes that the session has not taken yet.
    line: Vec<u8>,
}

impl Pair {
    /// The server has the key 2, and the node expects the key `named`.
    fn new(named: u8) -> Self {
        let key = Box::leak(Box::new(NodeKey::new(secret(1))));
        let storage = Box::leak(Box::new(Storage::<512, 4, 2>::new()));
        let session = Dialler::new(key)
            .unwrap()
            .dial(NOW, secret(named).node_id());
        let mut node = Node::new(Config::new(key), storage, Entropy::from_hardware([3; 32]));
        assert!(matches!(node.poll_event(), Some(Event::Dial)));
        Self {
            node,
            session: session.unwrap(),
            server: Tls::new(&NodeKey::new(secret(2)))
                .unwrap()
                .accept()
                .unwrap(),
            plain: BytesMut::new(),
            line: Vec::new(),
        }
    }

    fn established() -> Self {
        let mut pair = Self::new(2);
        assert_eq!(pair.carry(usize::MAX), Ok(()));
        pair
    }

    /// Moves pieces of `size` bytes until nothing happens. Returns the session's fault.
    fn carry(&mut self, size: usize) -> Result<(), TlsFault> {
        loop {
            self.line.extend(sent(&mut self.server));
            let taken = self
                .session
                .handle_input(&self.line[..size.min(self.line.len())]);
            self.line.drain(..taken);
            let is_busy = self.session.turn(NOW, &mut self.node)?;
            let output = self.session.output();
            let output = &output[..size.min(output.len())];
            self.server.receive(output, &mut self.plain).unwrap();
            let written = output.len();
            self.session.handle_written(written);
            if !is_busy && taken + written == 0 {
                return Ok(());
            }
        }
    }

    /// Puts a station behind the server, and completes the node's own handshake with it.
    fn link(&mut self) {
        let config = StationConfig::new(secret(2)).build().unwrap();
        let entropy = Entropy::from_hardware([4; 32]);
        let mut station = Station::new(config, Seed::new([5; 32]), entropy, NOW);
        let (dialled, binding) = (None, self.server.channel().unwrap());
        let link = station.handle_link(NOW, LinkEvent::Up { dialled, binding });
        let link = link.unwrap();
        for _ in 0..3 {
            _ = station.handle_input(NOW, link, &mut self.plain).unwrap();
            let mut frames = Vec::new();
            while station.poll_transmit(link, &mut frames).is_some() {}
            assert_eq!(self.server.seal(&[&frames]), frames.len());
            self.carry(usize::MAX).unwrap();
        }
    }
}

/// Both proofs of the node's handshake cover the exporter, and the server uses that of rustls.
#[test]
fn the_derived_exporter_proves_a_link_whatever_the_size_of_the_pieces() {
    for size in [1, 100, usize::MAX] {
        let mut pair = Pair::new(2);
        let realm = RealmId::of_name("plant");
        let id = pair.node.subscribe(NOW, realm, "plant/*", Sources::Open);
        assert_eq!(pair.carry(size), Ok(()));
        pair.link();
        assert!(pair.node.is_subscribed(id.unwrap()), "{size}");
        assert_eq!(pair.session.poll_timeout(), None);
    }
}

#[test]
fn a_wrong_station_gets_an_alert_and_no_frame() {
    let mut pair = Pair::new(3);
    assert_eq!(pair.carry(usize::MAX), Err(TlsFault::WrongStation));
    let alert = pair.server.receive(pair.session.output(), &mut pair.plain);
    assert_eq!(alert, Err(TlsFault::Refused));
    assert!(pair.session.is_closed() && pair.plain.is_empty() && pair.node.output().is_empty());
    assert_eq!(pair.session.turn(NOW, &mut pair.node), Ok(false));
}

#[test]
fn a_silent_station_ends_the_handshake_after_ten_seconds() {
    let Pair {
        mut node,
        mut session,
        ..
    } = Pair::new(2);
    let at = |millis| Now::new(Instant::from_millis(millis), NOW.wall);
    assert_eq!(session.poll_timeout(), Some(at(10_000).mono));
    assert_eq!(session.turn(at(9_999), &mut node), Ok(true));
    assert_eq!(
        session.turn(at(10_000), &mut node),
        Err(TlsFault::HandshakeTimeout)
    );
}

#[test]
fn full_records_wait_until_the_node_has_written_its_answers() {
    let mut pair = Pair::established();
    pair.link();
    let (mut pings, mut pongs) = (Vec::new(), Vec::new());
    for number in 0..1000u128 {
        Frame::Ping(&number.to_be_bytes()).encode_framed(&mut pings);
        Frame::Pong(&number.to_be_bytes()).encode_framed(&mut pongs);
    }
    assert!(pair.server.seal(&[&pings]) > 3 << 14);
    let records = sent(&mut pair.server);
    let taken = pair.session.handle_input(&records);
    while pair.session.turn(NOW, &mut pair.node).unwrap() {}
    assert_eq!(pair.session.handle_input(&records[taken..]), 0);
    assert!(pair.session.output().len() < 2048);
    pair.line = records[taken..].to_vec();
    pair.carry(usize::MAX).unwrap();
    assert!(pair.plain == pongs);
}

#[test]
fn a_changed_record_and_foreign_bytes_end_the_session() {
    let mut pair = Pair::established();
    pair.server.seal(&[b"a frame"]);
    pair.line = sent(&mut pair.server);
    pair.line[7] ^= 1;
    assert_eq!(pair.carry(usize::MAX), Err(TlsFault::Protocol));

    let mut pair = Pair::new(2);
    pair.line = b"HTTP/1.1 400 Bad Request".to_vec();
    assert_eq!(pair.carry(usize::MAX), Err(TlsFault::NotTls));
}

#[test]
fn a_record_beyond_the_buffer_ends_the_session() {
    let mut pair = Pair::established();
    pair.line = [&[23, 3, 3, 0x42, 0][..], &[0; 0x4200]].concat();
    assert_eq!(pair.carry(usize::MAX), Err(TlsFault::Protocol));
}

#[test]
fn the_goodbye_precedes_close_notify() {
    let mut pair = Pair::established();
    pair.link();
    pair.server.seal(&[&[0, 0, 0, 1, 0xff]]);
    assert_eq!(pair.session.handle_input(&sent(&mut pair.server)), 27);
    pair.session.turn(NOW, &mut pair.node).unwrap();
    assert!(matches!(pair.node.poll_event(), Some(Event::Close { .. })));
    pair.session.close(NOW, &mut pair.node);
    pair.carry(1).unwrap();
    let goodbye = Frame::decode(&pair.plain[4..], WirePhase::Established);
    assert!(matches!(goodbye, Ok(Frame::Goodbye(_))), "{goodbye:?}");
    assert!(pair.server.has_ended() && pair.session.is_closed());
}

#[test]
fn the_frames_before_close_notify_are_read_and_the_close_is_answered() {
    let mut pair = Pair::established();
    pair.link();
    let mut ping = Vec::new();
    Frame::Ping(&[7; 16]).encode_framed(&mut ping);
    pair.server.seal(&[&ping]);
    pair.server.close();
    pair.carry(usize::MAX).unwrap();
    let pong = Frame::decode(&pair.plain[4..], WirePhase::Established);
    assert!(matches!(pong, Ok(Frame::Pong(_))), "{pong:?}");
    assert!(pair.server.has_ended() && pair.session.is_closed());
}
