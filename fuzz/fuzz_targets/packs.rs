//! The rows of a kept log. Checks that:
//!
//! - entries come out of their rows unchanged, from any number on;
//! - any row yields consecutive numbers that end at its key or earlier.
//!
//! Input: an even byte and a row, or an odd byte and entries of four bytes each.

#![no_main]
#![allow(
    dead_code,
    reason = "the module is private, so it is compiled in whole"
)]

#[path = "../../drivers/parts/store/src/log_store/packing.rs"]
mod packing;

use std::ops::ControlFlow;

use libfuzzer_sys::fuzz_target;
use tidings::WallMs;
use tidings::store::Entry;
use tidings_fuzz::input::draft::PublicationSpec;

mod tables {
    pub const ENTRIES: () = ();
}

/// Stands in for the module of this name, which needs SQLite.
mod sqlite {
    pub mod rows {
        pub struct Write(pub u64, pub Vec<u8>);

        impl Write {
            pub fn put((): (), key: u64, fill: impl FnOnce(&mut Vec<u8>)) -> Self {
                let mut body = Vec::new();
                fill(&mut body);
                Self(key, body)
            }
        }

        pub fn put_topic(body: &mut Vec<u8>, topic: &str) {
            body.extend((topic.len() as u16).to_be_bytes());
            body.extend(topic.as_bytes());
        }

        pub fn take_topic<'a>(body: &mut &'a [u8]) -> Option<&'a [u8]> {
            let length = u16::from_be_bytes(body.split_off(..2)?.try_into().ok()?);
            body.split_off(..usize::from(length))
        }
    }
}

/// The head of a publication's entry. With zeros, it says that a node has sent it.
const HEAD_BYTES: usize = 17;
const TOPICS: [&str; 4] = ["fuzz/a", "fuzz/b", "fuzz/a/longer/topic", ""];

fuzz_target!(|data: &[u8]| match data {
    [mode, row @ ..] if mode % 2 == 0 => {
        let from = 200 - u64::from(mode / 2);
        let numbers = Vec::from_iter(unpack(200, row, from).iter().map(|entry| entry.number));
        assert!(numbers.iter().copied().eq((from..=200).take(numbers.len())));
    }
    [_, script @ ..] => round_trip(script),
    [] => {}
});

fn unpack(key: u64, row: &[u8], from: u64) -> Vec<Entry> {
    let mut entries = Vec::new();
    packing::unpack(key, row, from, |stored| {
        let entry = stored.to_entry(from + entries.len() as u64);
        assert_eq!(stored.size(), packing::size(&entry));
        entries.push(entry);
        ControlFlow::Continue(())
    });
    entries
}

fn round_trip(script: &[u8]) {
    let steps = script.as_chunks().0.iter().take(300).zip(1..);
    let entries = Vec::from_iter(steps.map(|(step, number)| (entry(number, *step), None)));
    let mut rest = &entries[..];
    for sqlite::rows::Write(key, row) in packing::pack(&entries).0 {
        let count = (key - rest[0].0.number) as usize + 1;
        let members = rest.split_off(..count).expect("a row ends at an entry");
        for members in [members, &members[count / 2..]] {
            let unpacked = unpack(key, &row, members[0].0.number);
            assert!(unpacked.iter().eq(members.iter().map(|(entry, _)| entry)));
        }
    }
    assert!(rest.is_empty(), "an entry is in no row");
}

/// A publication behind a head, which may be damaged, cut short or made long.
fn entry(number: u64, [a, b, place, change]: [u8; 4]) -> Entry {
    let spec = PublicationSpec {
        key: 10 + u64::from(a >> 2 & 1),
        topic: TOPICS[usize::from(a % 4).min(2)],
        epoch: u64::from(a >> 3 & 1),
        seq: 1 + u64::from(b),
        one: false,
        other: b % 2 == 1,
        forged: false,
        at: tidings::internal::fakes::START,
        seal: None,
    };
    let mut bytes = [vec![0; HEAD_BYTES], spec.sign().0].concat();
    let place = usize::from(place) % bytes.len();
    match a >> 6 {
        0 => {}
        1 => bytes[place] ^= change,
        2 => bytes.truncate(place),
        _ => bytes.resize(bytes.len() + 40 * usize::from(change), b),
    }
    Entry {
        number,
        stored_at: WallMs::new(number >> (a >> 4 & 3)),
        topic: TOPICS[usize::from(a % 4)].into(),
        bytes: bytes.into(),
    }
}
