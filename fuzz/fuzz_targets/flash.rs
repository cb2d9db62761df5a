//! The records and slots of an outbox in flash, against a naive reader.
//!
//! The input is a series of values. Each has a byte of flags, a length of two bytes, and its bytes.
//! The flags choose between a slot and a record, and can add a right head and a right checksum.

#![no_main]

use libfuzzer_sys::fuzz_target;
use sha2::{Digest, Sha256};
use tidings::endpoint::Step;
use tidings::endpoint::flash::{Outbox, Work};
use tidings::testbed::{Host, Socket, Testbed};
use tidings::{Duration, Endpoint, Entropy};
use tidings_fuzz::decoders::topic;

const IS_SLOT: u8 = 1;
const ADDS_HEAD: u8 = 2;
const ADDS_CHECKSUM: u8 = 4;
/// The slot names the latest record.
const NAMES_RECORD: u8 = 8;
const MAX_VALUES: usize = 8;
const MAX_LEN: usize = 600;
/// The envelope's version and node.
const HEAD: usize = 9;

#[derive(Default)]
struct Store {
    records: Vec<(u128, Vec<u8>)>,
    slots: Vec<Vec<u8>>,
}

fuzz_target!(|data: &[u8]| {
    let mut bed = Testbed::open();
    let host = bed.add_node();
    let head = [&[1], &bed.id(host).as_bytes()[..8]].concat();
    let mut store = Store::parse(data, &head);
    let records = store.records.clone();
    let mut reports = run(&mut bed, host, &mut store);
    // The second run reads what the first has written.
    reports.extend(run(&mut bed, host, &mut store));

    for (key, bytes) in &records {
        let heard = |reason| reports.contains(&(*key, reason));
        let is_kept = store.records.iter().any(|(it, _)| it == key);
        // Nobody subscribes, so no station accepts a fact.
        assert!(is_kept != (heard("damaged") || heard("ttl_passed")));
        let verdict = naive_verdict(*key, bytes, &head);
        for reason in ["other_node", "other_version"] {
            assert!(!heard(reason) || verdict == Some(reason));
        }
        assert!(!heard("ttl_passed") || verdict.is_none() && has_ttl(bytes));
        match verdict {
            Some(reason) if *key == 0 => assert!(heard(reason)),
            Some(reason) => assert!(reports.iter().all(|it| it.0 != *key || it.1 == reason)),
            None => assert!(!heard("damaged") || has_bad_payload(bytes)),
        }
    }
});

impl Store {
    fn parse(mut data: &[u8], head: &[u8]) -> Self {
        let mut store = Self::default();
        for _ in 0..MAX_VALUES {
            let [flags, high, low, rest @ ..] = data else {
                break;
            };
            let len = usize::from(u16::from_be_bytes([*high, *low]));
            let (bytes, rest) = rest.split_at(len.min(rest.len()));
            store.add(*flags, bytes.to_vec(), head);
            data = rest;
        }
        if store.slots.is_empty() {
            store.slots.push(Vec::new());
        }
        store
    }

    fn add(&mut self, flags: u8, mut bytes: Vec<u8>, head: &[u8]) {
        let key = self.records.len() as u128;
        if flags & ADDS_HEAD != 0 {
            bytes = [head, &bytes].concat();
        }
        let latest = self.records.last().and_then(|(_, it)| it.last_chunk::<8>());
        if let Some((named, latest)) = bytes.get_mut(HEAD + 9..HEAD + 17).zip(latest)
            && flags & NAMES_RECORD != 0
        {
            named.copy_from_slice(latest);
        }
        if flags & ADDS_CHECKSUM != 0 {
            bytes.extend(match flags & IS_SLOT {
                0 => checksum(&key.to_be_bytes(), &bytes),
                _ => checksum(b"slot", &bytes),
            });
        }
        match flags & IS_SLOT {
            0 => self.records.push((key, bytes)),
            _ => self.slots.push(bytes),
        }
    }

    fn serve(&mut self, outbox: &mut Outbox, request: Work<'_>) {
        match request {
            Work::Next(after) => {
                let next = self.records.iter().find(|(key, _)| Some(*key) > after);
                return outbox.loaded(next.map(|(key, bytes)| (*key, &bytes[..])));
            }
            Work::Put(slot, bytes) => {
                let (checked, sum) = bytes.split_at(bytes.len() - 8);
                assert!(bytes.len() <= MAX_LEN && checksum(b"slot", checked) == sum);
                self.slots[slot] = bytes;
            }
            Work::Remove(key) => self.records.retain(|(it, _)| *it != key),
            other => panic!("{other:?}"),
        }
        outbox.done();
    }
}

fn checksum(context: &[u8], bytes: &[u8]) -> Vec<u8> {
    Sha256::digest([context, bytes].concat())[..8].into()
}

/// Why a record cannot be read, apart from its payload.
fn naive_verdict(key: u128, bytes: &[u8], head: &[u8]) -> Option<&'static str> {
    let (checked, sum) = bytes.split_at(bytes.len().saturating_sub(8));
    if checked.len() < HEAD || checksum(&key.to_be_bytes(), checked) != sum {
        return Some("damaged");
    } else if checked[0] != 1 {
        return Some("other_version");
    } else if !checked.starts_with(head) {
        return Some("other_node");
    }
    let body = &checked[HEAD..];
    let number =
        |at: usize, len| (body[at..at + len].iter()).fold(0, |n, it| n << 8 | u64::from(*it));
    let is_valid_topic = |text: &str| topic::fault(text, false).is_none() && !text.starts_with('_');
    let is_valid = body.len() >= 64
        && [32, 40]
            .iter()
            .all(|at| (1..1 << 53).contains(&number(*at, 8)))
        && matches!(number(56, 4), 0..=3_600_000 | 0xffff_ffff)
        && (body[64..].get(..number(62, 2) as usize))
            .is_some_and(|it| str::from_utf8(it).is_ok_and(is_valid_topic));
    (!is_valid).then_some("damaged")
}

fn has_ttl(record: &[u8]) -> bool {
    record[HEAD + 56..HEAD + 60] != [0xff; 4]
}

/// The target `cbor` checks this verdict.
fn has_bad_payload(record: &[u8]) -> bool {
    let body = &record[HEAD..record.len() - 8];
    let topic_len = usize::from(u16::from_be_bytes([body[62], body[63]]));
    tidings::wire::check_payload(&body[64 + topic_len..]).is_err()
}

/// Runs a node for a second. Returns the key and the reason of each `Held` and `Lost`.
fn run(bed: &mut Testbed, host: Host, store: &mut Store) -> Vec<(u128, &'static str)> {
    let (settings, now) = (bed.take_over(host), bed.now(host));
    let mut node = Endpoint::new(settings, Some(0), now, Entropy::from_os([1; 32])).unwrap();
    let mut outbox = Outbox::new(&mut node, now, &store.slots, MAX_LEN).unwrap();
    let end = now.mono.saturating_add(Duration::from_secs(1));
    let (mut socket, mut reports) = (None::<Socket>, Vec::new());
    for _ in 0..10_000 {
        let now = bed.now(host);
        match outbox.poll(&mut node, now) {
            Work::Held(key, why) | Work::Lost(key, why) => {
                assert!(!why.to_string().contains(char::is_control));
                reports.push((key, why.reason()));
            }
            Work::Step(Step::Dial(station, _, port)) => {
                socket = bed.connect(host, port).ok();
                node.connected(now, station).unwrap();
            }
            Work::Step(Step::Write(station, bytes)) => {
                let count = bed.write_socket(socket.unwrap(), bytes);
                node.wrote(now, station, count);
            }
            Work::Step(Step::Wait(_)) if end <= now.mono => return reports,
            Work::Step(Step::Wait(wait)) => {
                let (deadline, station) = (wait.deadline, wait.may_read.first().copied());
                assert!(deadline > now.mono, "the driver would spin");
                bed.wait(host, deadline.min(end));
                match station.map(|it| (it, bed.read_socket(socket.unwrap()))) {
                    Some((station, Some(bytes))) => node.received(bed.now(host), station, &bytes),
                    Some((station, None)) => node.disconnected(bed.now(host), station),
                    None => {}
                }
            }
            Work::Step(_) => {}
            request => store.serve(&mut outbox, request),
        }
    }
    panic!("the outbox never waits");
}
