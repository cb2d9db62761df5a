//! The positions decoder agrees with its model. Accepted positions encode to the same bytes in any
//! input order. The embedded node has its own decoder, and resumes only from valid positions.
//!
//! Each input is also wrapped as an endpoint stores it, which must not change how it decodes.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::embedded::{Config, Node, Sources, Storage};
use tidings::internal::fakes::{START, entropy, fake_signer};
use tidings::internal::unwrap_position;
use tidings::wire::Positions;
use tidings::wire::cbor::Writer;
use tidings::{Instant, Now};
use tidings_fuzz::decoders::positions::{Committed, Lane, Station, read};
use tidings_fuzz::input::draft::realm;

fuzz_target!(|data: &[u8]| {
    let decoded = Positions::decode(data);
    let spec = decoded.as_ref().map(spec).map_err(|fault| fault.text());
    // The model has only version 1. Packed lanes and wrappers must still pass the checks below.
    let is_wrapped = unwrap_position(data) != data;
    if data.get(1..8) != Some(b"\x66packed") && !is_wrapped {
        assert_eq!(spec, read(data));
    }
    check_wrapped(data, decoded.as_ref().ok().filter(|_| !is_wrapped));
    check_embedded(data, decoded.as_ref().ok());
    let Ok(positions) = decoded else {
        return;
    };
    assert_eq!(positions.encode(), data, "positions have one encoding");
    let (mut lanes, mut stations) = (positions.lanes().to_vec(), positions.stations().to_vec());
    // Add older duplicates and reverse the lists.
    lanes.extend(positions.lanes().iter().map(|lane| {
        let mut lane = lane.clone();
        lane.seq /= 2;
        lane
    }));
    lanes.reverse();
    stations.reverse();
    let sorted = Positions::new(lanes, stations);
    assert_eq!(sorted.lanes(), positions.lanes());
    assert_eq!(sorted.stations(), positions.stations());
});

/// `expected` is `None` if `data` is invalid, or has a wrapper already.
fn check_wrapped(data: &[u8], expected: Option<&Positions>) {
    let mut wrapped = Vec::new();
    let w = &mut Writer::new(&mut wrapped);
    w.map(4).text("realm").bytes(realm().as_bytes());
    w.text("filter").text("demo/**");
    w.text("version").unsigned(3);
    w.text("position").bytes(data);
    assert_eq!(unwrap_position(&wrapped), data);
    let decoded = Positions::decode(&wrapped).ok();
    assert_eq!(decoded.as_ref().map(spec), expected.map(spec));
    assert!(decoded.is_none_or(|it| it.encode() == wrapped));
}

/// The node may refuse valid positions, because it has one station and few lanes.
fn check_embedded(data: &[u8], decoded: Option<&Positions>) {
    let (signer, mut storage) = (fake_signer(5), Storage::<512, 4, 2>::new());
    let mut node: Node<'_> = Node::new(Config::new(&signer), &mut storage, entropy(0));
    let now = Now::new(Instant::ORIGIN, START);
    let Ok(id) = node.resume(now, realm(), "**", Sources::Open, data) else {
        return;
    };
    let given = decoded.expect("the node has resumed from invalid positions");
    let mut buffer = [0; 8192];
    if let Ok(length) = node.checkpoint(id, &mut buffer) {
        let saved = Positions::decode(&buffer[..length]).expect("its checkpoint is valid");
        // A lower epoch is one that a subscriber has assigned itself, and no node saves those.
        let mut lanes = given.lanes().to_vec();
        lanes.retain(|lane| lane.epoch >= 1 << 32);
        assert_eq!(saved.lanes(), lanes, "a reboot changes the lanes");
    }
}

fn spec(positions: &Positions) -> Committed {
    let lane = |lane: &tidings::wire::LanePosition| -> Lane {
        (
            lane.publisher.as_bytes().to_vec(),
            lane.topic.to_string(),
            lane.epoch as i64,
            lane.seq as i64,
            lane.untold
                .iter()
                .map(|(first, last)| (*first as i64, *last as i64))
                .collect(),
        )
    };
    let station = |one: &tidings::wire::StationPosition| -> Station {
        (
            one.station.as_bytes().to_vec(),
            one.mesh.to_vec(),
            one.position.run.as_bytes().to_vec(),
            one.position.offset as i64,
            one.from.as_millis() as i64,
        )
    };
    Committed {
        lanes: positions.lanes().iter().map(lane).collect(),
        stations: positions.stations().iter().map(station).collect(),
        evicted: (positions.evicted()).map(|(lowest, greatest)| (lowest as i64, greatest as i64)),
        expires: positions.expiries().map(|times| {
            let bytes = times.iter().flat_map(|time| time.as_millis().to_be_bytes());
            bytes.collect()
        }),
        proofs: positions.proofs().to_vec(),
    }
}
