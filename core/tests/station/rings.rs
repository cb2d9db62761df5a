//! Expiry, eviction and size limits in the rings, at their exact boundaries.

use tidings::wire::{self, Frame, Phase};
use tidings::{
    ClientConfig, Duration, Instant, Intake, Item, Now, Publish, StationConfig, StationLimits,
};
use tidings_sim::Net;

use crate::common::{self, Fact, Far, TOPIC, at, items, move_to, open, realm, signer, station};
use crate::scripted_nodes::with_idle_reader;

#[test]
fn an_entry_of_a_ring_is_read_through_its_last_millisecond_and_not_beyond() {
    for (over, read) in [(0, "event 1"), (1, "skipped 1")] {
        let (mut station, mut from, mut reader) = with_idle_reader(StationLimits::default());
        let short = Fact {
            published_at: at(0).wall.saturating_sub(wire::SKEW_MS),
            ttl_ms: Some(10),
            ..Fact::numbered(1)
        };
        for (now, id, fact) in [(1, 1, short), (10 + over, 2, Fact::numbered(2))] {
            let object = fact.sign(&signer(7));
            let taken = from.publish(&mut station, at(now), id, &object);
            assert_eq!(taken, Ok(Intake::Open));
        }
        let types = reader.types(&mut station, at(10 + over));
        assert_eq!(types, [read, "event 2"]);
    }
}

#[test]
fn skip_ages_round_outwards_to_whole_milliseconds() {
    let mut limits = StationLimits::default();
    limits.ring_items = 1;
    let (mut station, mut from, mut reader) = with_idle_reader(limits);
    for seq in 1..=2 {
        let object = Fact::numbered(seq).sign(&signer(7));
        let taken = from.publish(&mut station, at(seq), seq, &object);
        assert_eq!(taken, Ok(Intake::Open));
    }
    // The topic and the lost publication both date from 1 ms.
    let now = Now::new(
        Instant::from_millis(3).saturating_add(Duration::from_micros(1)),
        at(3).wall,
    );
    // Output methods take no time argument, so the clock is advanced first.
    common::move_to(&mut station, now);
    let _turn = station.handle_timeout(now);
    let bodies = reader.read(&mut station, now);
    let ages: Vec<_> = bodies
        .iter()
        .filter_map(|body| match Frame::decode(body, Phase::Established) {
            Ok(Frame::Skipped(skipped)) => Some((skipped.count, skipped.from, skipped.to)),
            _ => None,
        })
        .collect();
    assert_eq!(ages, [(1, 3, 2)]);
}

#[test]
fn an_object_that_fits_its_link_to_the_byte_is_delivered_and_one_byte_more_is_not() {
    let mut net = Net::new(4);
    let station = net.station(StationConfig::new(signer(100)));
    let publisher = net.client(ClientConfig::new(signer(1)), &[station]);
    let reader = net.client(ClientConfig::new(signer(2)).max_frame(1024), &[station]);
    net.run_for(common::secs(1));
    let now = net.now();
    let stream = net.at(reader).subscribe(now, open()).expect("accepted");
    net.run_for(common::secs(1));
    // A zero is one byte, so each object is one byte longer than the one before.
    for zeros in 500..900 {
        let request = Publish::new(realm(), TOPIC, &vec![0u8; zeros]).expect("an array");
        let now = net.now();
        net.at(publisher).publish(now, request).expect("room");
        net.run_for(common::ms(5));
    }
    net.run_for(common::secs(1));
    let got = items(net.at(reader), stream);
    let longest = got.iter().filter_map(|item| match item {
        Item::Fact(fact) => Some(fact.bytes().len()),
        _ => None,
    });
    assert_eq!(longest.max(), Some(1024 - wire::MAX_HEAD));
}

#[test]
fn progress_tells_no_later_time_than_that_of_the_last_one_read() {
    let mut limits = StationLimits::default();
    limits.ring_items = 2;
    let mut station = station(StationConfig::new(signer(1)).limits(limits));
    let mut reader = Far::dial(&mut station, at(0), signer(2));
    let mut writer = Far::dial(&mut station, at(0), signer(7));
    let taken = reader.subscribe(&mut station, at(0), 1, TOPIC);
    assert!(taken.is_ok());
    let mut publish = |station: &mut tidings::Station, seq: u64| {
        let object = Fact::numbered(seq).sign(&signer(7));
        let taken = writer.publish(station, at(seq * 1000), seq, &object);
        assert!(taken.is_ok());
    };
    publish(&mut station, 1);
    assert_eq!(
        reader.types(&mut station, at(1000)),
        ["subscribed 1", "event 1"]
    );
    for seq in 2..=5 {
        publish(&mut station, seq);
    }
    // Two and three are gone, and a progress is due.
    move_to(&mut station, at(10_000));
    let frames = reader.read(&mut station, at(10_000));
    let decoded: Vec<Frame<'_>> = frames
        .iter()
        .map(|body| Frame::decode(body, Phase::Established).expect("a frame"))
        .collect();
    let Frame::Progress(wire::Progress {
        offset, behind_ms, ..
    }) = decoded[0]
    else {
        panic!("{decoded:?}")
    };
    assert_eq!((offset, behind_ms), (1, 9000));
    assert!(matches!(decoded[1], Frame::Skipped(skipped) if skipped.count == 2));
}
