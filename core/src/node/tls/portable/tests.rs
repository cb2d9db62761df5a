//! The portable provider against aws-lc.

use alloc::vec::Vec;

use bytes::BytesMut;
use rustls::crypto::SupportedKxGroup;
use rustls::crypto::aws_lc_rs::{default_provider, kx_group};
use rustls::{NamedGroup, PeerMisbehaved};

use super::*;
use crate::Binding;
use crate::tls::session::tests::{carry, faults, secret, sent};
use crate::tls::{NodeKey, Session, Tls, TlsFault};

type Group = &'static dyn SupportedKxGroup;

fn groups() -> [(Group, Group); 2] {
    [
        (&exchange::X25519MlKem768, kx_group::X25519MLKEM768),
        (&exchange::X25519, kx_group::X25519),
    ]
}

fn tls(part: u8, provider: CryptoProvider) -> Tls {
    Tls::with_provider(&NodeKey::new(secret(part)), provider).unwrap()
}

/// A portable client, and a station on aws-lc that has only this key exchange.
fn pair(group: Group) -> (Session, Session) {
    let only = CryptoProvider {
        kx_groups: vec![group],
        ..default_provider()
    };
    let (node, station) = (tls(1, provider()), tls(2, only));
    (node.dial(station.id()).unwrap(), station.accept().unwrap())
}

fn established() -> (Session, Session) {
    let (mut node, mut station) = pair(kx_group::X25519MLKEM768);
    assert_eq!(faults(&mut node, &mut station), [None, None]);
    (node, station)
}

fn exporter(session: &Session) -> [u8; 32] {
    match session.channel() {
        Some(Binding::Proved { exporter, .. }) => exporter,
        other => panic!("{other:?}"),
    }
}

#[test]
fn both_key_exchanges_complete_a_handshake_with_aws_lc() {
    for (_, group) in groups() {
        let (mut node, mut station) = pair(group);
        assert_eq!(faults(&mut node, &mut station), [None, None], "{group:?}");
        assert_eq!(exporter(&node), exporter(&station));
        // The longest text needs several records.
        for length in [1, 15, 16, 17, 16_384, 50_000] {
            let text: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            assert_eq!([node.seal(&[&text]), station.seal(&[&text])], [length; 2]);
            let both = [(None, text.clone()), (None, text)];
            assert!(carry(&mut node, &mut station) == both, "{length}");
        }
    }
}

#[test]
fn the_first_hello_serves_both_key_exchanges_and_prefers_the_hybrid() {
    let names: Vec<_> = provider().kx_groups.iter().map(|one| one.name()).collect();
    assert_eq!(names, [NamedGroup::X25519MLKEM768, NamedGroup::X25519]);
    for (_, group) in groups() {
        let (mut node, mut station) = pair(group);
        let mut plain = BytesMut::new();
        station.receive(&sent(&mut node), &mut plain).unwrap();
        node.receive(&sent(&mut station), &mut plain).unwrap();
        assert!(node.channel().is_some(), "{group:?}");
    }
}

#[test]
fn every_exchange_has_a_new_share_and_the_secret_of_aws_lc() {
    for (own, other) in groups() {
        let (first, second) = (own.start().unwrap(), own.start().unwrap());
        let mut parts = first.pub_key().chunks(32).zip(second.pub_key().chunks(32));
        assert!(parts.all(|(first, second)| first != second));
        let answer = other.start_and_complete(first.pub_key()).unwrap();
        let secret = first.complete(&answer.pub_key).unwrap();
        assert_eq!(secret.secret_bytes(), answer.secret.secret_bytes());
    }
}

#[test]
fn a_share_of_small_order_or_of_another_length_is_refused() {
    let (zero, mut one, mut minus_one) = ([0; 32], [0; 32], [0xff; 32]);
    one[0] = 1;
    (minus_one[0], minus_one[31]) = (0xec, 0x7f);
    let refused = Some(PeerMisbehaved::InvalidKeyShare.into());
    for (own, other) in groups() {
        let offer = own.start().unwrap();
        let good = other.start_and_complete(offer.pub_key()).unwrap().pub_key;
        let kem = &good[..good.len() - 32];
        let mut bad = Vec::from([zero, one, minus_one].map(|point| [kem, &point].concat()));
        bad.extend([Vec::new(), good[1..].to_vec(), [&[0], &good[..]].concat()]);
        for share in bad {
            assert_eq!(own.start().unwrap().complete(&share).err(), refused);
        }
    }
    let hybrid = exchange::X25519MlKem768.start().unwrap();
    assert_eq!(hybrid.complete_hybrid_component(&zero).err(), refused);
}

#[test]
fn a_changed_share_ends_the_handshake() {
    // The server's hello has its share between these offsets: ML-KEM's part, and then X25519's.
    for at in [100, 600, 1190] {
        let (mut node, mut station) = pair(kx_group::X25519MLKEM768);
        let mut plain = BytesMut::new();
        station.receive(&sent(&mut node), &mut plain).unwrap();
        let mut answer = sent(&mut station);
        answer[at] ^= 1;
        assert_eq!(node.receive(&answer, &mut plain), Err(TlsFault::Protocol));
        assert_eq!(node.channel(), None);
    }
}

#[test]
fn a_record_with_any_changed_byte_is_refused() {
    const HEADER: usize = 5;
    let text = b"a fact";
    for at in HEADER..HEADER + text.len() + 17 {
        let (mut node, mut station) = established();
        station.seal(&[text]);
        let (mut record, mut plain) = (sent(&mut station), BytesMut::new());
        record[at] ^= 1 << (at % 8);
        assert_eq!(node.receive(&record, &mut plain), Err(TlsFault::Protocol));
        assert!(plain.is_empty(), "{at}");
    }
}

#[test]
fn a_repeated_record_and_one_shorter_than_a_tag_are_refused() {
    let (mut node, mut station) = established();
    station.seal(&[b"once"]);
    let (twice, mut plain) = (sent(&mut station).repeat(2), BytesMut::new());
    assert_eq!(node.receive(&twice, &mut plain), Err(TlsFault::Protocol));
    assert_eq!(plain, b"once"[..]);

    let short = [23, 3, 3, 0, 3, 1, 2, 3];
    let refused = established().0.receive(&short, &mut plain);
    assert_eq!(refused, Err(TlsFault::Protocol));
}

#[test]
fn a_portable_client_accepts_only_the_station_that_it_names() {
    let mut node = tls(1, provider()).dial(secret(3).node_id()).unwrap();
    let mut station = tls(2, default_provider()).accept().unwrap();
    let [fault, _] = faults(&mut node, &mut station);
    assert_eq!(fault, Some(TlsFault::WrongStation));
}
