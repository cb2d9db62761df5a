//! Version 1 of the stored format. `v1.txt` says how it was made, and must never change.

use sha2::{Digest, Sha256};
use tidings::crypto::SecretKey;
use tidings::endpoint::{Address, Settings};
use tidings::testbed::Testbed;
use tidings::{Duration, RealmId, Sources};

use super::memory::Memory;
use super::site::{HOUR, MINUTE, SECOND, Site, TOPIC};

const FIXTURE: &str = include_str!("v1.txt");

/// The values of the lines that begin with `kind`.
fn lines(kind: &str) -> impl Iterator<Item = Vec<u8>> {
    let values = FIXTURE
        .lines()
        .filter_map(move |line| line.strip_prefix(kind));
    values.map(|hex| {
        let mut bytes = vec![0; hex.len() / 2];
        base16ct::lower::decode(hex, &mut bytes).unwrap();
        bytes
    })
}

pub(super) fn with_checksum(context: &[u8], bytes: &[u8]) -> Vec<u8> {
    [bytes, &Sha256::digest([context, bytes].concat())[..8]].concat()
}

fn key() -> SecretKey {
    SecretKey::from_seed([1; 32])
}

/// An open station, and a device with the fixture's key and two slots.
fn site() -> Site {
    let mut bed = Testbed::open();
    let hosts = [bed.add_node(), bed.add_node()];
    let mut site = Site::on(bed, hosts, Sources::Open, Memory::new(0));
    site.firmware.slots = 2;
    site.firmware.settings = Some(|| {
        let station = Address::local("127.0.0.1:7400".parse().unwrap());
        Settings::new(key()).station(station.unwrap())
    });
    site
}

#[test]
fn the_values_of_version_1_are_read_and_sent() {
    let mut site = site();
    site.flash.content.slots = lines("slot ").collect();
    site.flash.content.records = Vec::from_iter(lines("record ").map(|bytes| {
        let (key, record) = bytes.split_first_chunk().unwrap();
        (u128::from_be_bytes(*key), record.into())
    }));
    // The second slot has a quiet time, which ends two minutes after the start of the bed.
    site.run_for(MINUTE);
    assert_eq!(site.arrivals(), [0; 0]);
    site.run_for(2 * MINUTE);
    assert_eq!((site.arrivals(), site.losses()), (vec![1, 2], vec![]));
    let facts = site.bed.facts(site.desk);
    assert_eq!(facts[0].bytes(), lines("object ").next().unwrap());
    let second = (facts[1].topic(), facts[1].epoch(), facts[1].seq());
    assert_eq!(second, (TOPIC, Some(1_789_999_000_000_000), 2));
    // It was stored a minute before the start, for half an hour. Five minutes allow for skew.
    assert_eq!(facts[1].expires_at().as_millis(), 1_790_002_040_000);
    // The third must be sealed, and this node has not joined its group.
    assert_eq!(site.reasons(), ["slot_lost", "no_group"]);
}

#[test]
fn the_outbox_writes_version_1() {
    let mut site = site();
    site.run_for(SECOND);
    site.bed.delay(site.device, SECOND);
    let now = site.now().wall.as_millis();
    site.submit(TOPIC, Some(HOUR)).unwrap();
    site.run_for(SECOND * 3 / 2);
    site.cut_power(Duration::ZERO);
    let (fact, content) = (&site.bed.facts(site.desk)[0], &site.flash.content);
    let (id, realm) = (key().node_id(), RealmId::of_name("demo"));
    let head = [&[1], &id.as_bytes()[..8]].concat();

    let (key, record) = &content.records[0];
    let fields: [&[u8]; _] = [
        &head,
        realm.as_bytes(),
        &fact.epoch().unwrap().to_be_bytes(),
        &1_u64.to_be_bytes(),
        &now.to_be_bytes(),
        &3_600_000_u32.to_be_bytes(),
        &[0, 0, 0, 16],
        b"demo/acme/litres\x82\x01\x60",
    ];
    assert_eq!(*record, with_checksum(&key.to_be_bytes(), &fields.concat()));

    let signed: [&[u8]; _] = [
        &head,
        &[2, 0, 0, 0, 0, 0, 0, 0, 0],
        &record[record.len() - 8..],
        &[1],
        &now.to_be_bytes(),
        &(now + 3_900_000).to_be_bytes(),
        fact.bytes(),
    ];
    let free = [&head[..], &[2], &[0; 17]].concat();
    let slots = [signed.concat(), free].map(|it| with_checksum(b"slot", &it));
    assert_eq!(content.slots, slots);
}
