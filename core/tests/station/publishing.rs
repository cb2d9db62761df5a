//! How a station answers publications: its window, its checks and copies.

use tidings::wire::{self, Frame};
use tidings::{Intake, Publish, Refusal, Station, StationConfig, StationLimits};

use crate::common::{
    Fact, Far, TOPIC, at, move_to, numbers, other_signature, realm, secs, signer, station,
};
use crate::scripted_nodes::with_idle_reader;

fn publish(station: &mut Station, from: &mut Far, id: u64, route: wire::Route, object: &[u8]) {
    let publish = wire::Publish {
        id,
        route,
        publication: object,
    };
    let taken = from.frame(station, at(1), &Frame::Publish(publish));
    assert_eq!(taken, Ok(Intake::Open));
}

#[test]
fn unanswered_publications_fill_the_window_exactly() {
    let mut limits = StationLimits::default();
    limits.ring_items = 2;
    limits.publish_window = 2;
    let (mut station, mut from, _reader) = with_idle_reader(limits);
    for seq in 1..=4 {
        let object = Fact::numbered(seq).sign(&signer(7));
        publish(&mut station, &mut from, seq, wire::Route::All, &object);
    }
    // The reader is more than half a ring behind from the second on.
    let answers = from.types(&mut station, at(1));
    assert_eq!(answers, ["published 1 routed", "published 4 window_full"]);
}

#[test]
fn a_wrong_signer_or_route_is_refused() {
    let (mut station, mut from, mut reader) = with_idle_reader(StationLimits::default());
    let one = Fact {
        one: true,
        ..Fact::numbered(2)
    };
    let other = Fact::numbered(1).sign(&signer(9));
    publish(&mut station, &mut from, 1, wire::Route::All, &other);
    let one = one.sign(&signer(7));
    publish(&mut station, &mut from, 2, wire::Route::All, &one);
    let all = Fact::numbered(3).sign(&signer(7));
    publish(&mut station, &mut from, 3, wire::Route::One, &all);
    let answers = [
        "published 1 not_the_publisher",
        "published 2 route_mismatch",
        "published 3 route_mismatch",
    ];
    assert_eq!(from.types(&mut station, at(1)), answers);
    assert_eq!(reader.types(&mut station, at(1)), Vec::<String>::new());
}

#[test]
fn a_copy_under_another_signature_is_answered_as_the_first_was() {
    let (mut station, mut from, mut reader) = with_idle_reader(StationLimits::default());
    let object = Fact::numbered(1).sign(&signer(7));
    let twin = other_signature(&object, 1);
    publish(&mut station, &mut from, 1, wire::Route::All, &object);
    publish(&mut station, &mut from, 2, wire::Route::All, &twin);
    let answers = ["published 1 routed", "published 2 routed"];
    assert_eq!(from.types(&mut station, at(1)), answers);
    assert_eq!(reader.types(&mut station, at(1)), ["event 1"]);
}

#[test]
fn a_station_recognises_evicted_publications_before_a_gap() {
    let mut limits = StationLimits::default();
    limits.dedup_entries = 8;
    let (mut station, mut from, mut reader) = with_idle_reader(limits);
    for (id, seq) in [1, 5, 6, 7, 8, 9, 1].into_iter().enumerate() {
        let object = Fact::numbered(seq).sign(&signer(7));
        publish(
            &mut station,
            &mut from,
            id as u64 + 1,
            wire::Route::All,
            &object,
        );
    }
    let answers = from.types(&mut station, at(1));
    assert!(
        answers.iter().all(|answer| answer.ends_with("routed")),
        "{answers:?}"
    );
    assert_eq!(reader.types(&mut station, at(1)).len(), 6);
}

#[test]
fn a_refused_publication_of_the_stations_own_uses_no_number() {
    let mut limits = StationLimits::default();
    limits.dedup_entries = 1;
    let mut station = station(StationConfig::new(signer(1)).limits(limits));
    let mut reader = Far::dial(&mut station, at(0), signer(2));
    let taken = reader.subscribe(&mut station, at(0), 1, TOPIC);
    assert!(taken.is_ok());
    let own = |n: u64| {
        let request = Publish::new(realm(), TOPIC, &n).expect("a number");
        request.ttl(secs(0))
    };
    assert_eq!(station.publish(at(0), own(1)).ok(), Some(1));
    // A publication without an epoch takes the only entry, and cannot be evicted.
    let mut writer = Far::dial(&mut station, at(0), signer(7));
    let unnumbered = Fact {
        epoch: None,
        ..Fact::numbered(5)
    };
    let object = unnumbered.sign(&signer(7));
    let taken = writer.publish(&mut station, at(1), 1, &object);
    assert!(taken.is_ok());
    let refused = station.publish(at(2), own(2)).expect_err("no room");
    assert_eq!(refused.reason, Refusal::WouldBlock);
    move_to(&mut station, at(1_000_000));
    assert_eq!(station.publish(at(1_000_000), own(3)).ok(), Some(1));
    let numbers = numbers(&reader.read(&mut station, at(1_000_000)));
    let own = numbers
        .iter()
        .rfind(|(publisher, _)| *publisher == station.id());
    assert_eq!(own, Some(&(station.id(), 2)), "{numbers:?}");
}
