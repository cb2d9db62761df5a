//! Searches process memory. A station must hold no sealed plaintext, and a member no expired key.
#![cfg(target_os = "linux")]

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

use hkdf::Hkdf;
use sha2::Sha384;
use tidings::keyring::ACCEPT_MS;
use tidings::wire::SKEW_MS;
use tidings::{NodeId, WallMs};

use crate::common::raw_publisher::{Keys, Publisher, wall};
use crate::common::{Running, Station, Subscriber, folder, publish_to};

const CHUNK: usize = 1 << 20;

/// Whether `bytes` contains `wanted`.
fn is_in(wanted: &[u8], bytes: &[u8]) -> bool {
    let mut at = 0;
    while let Some(next) = bytes[at..].iter().position(|byte| *byte == wanted[0]) {
        at += next;
        if bytes[at..].starts_with(wanted) {
            return true;
        }
        at += 1;
    }
    false
}

/// For each wanted byte string, whether the writable memory of the process contains it.
fn search(process: &Running, wanted: &[Vec<u8>]) -> Vec<bool> {
    let id = process.0.id();
    let maps = std::fs::read_to_string(format!("/proc/{id}/maps")).unwrap();
    let memory = File::open(format!("/proc/{id}/mem")).unwrap();
    let longest = wanted.iter().map(Vec::len).max().unwrap();
    let mut found = vec![false; wanted.len()];
    let mut buffer = vec![0; CHUNK + longest];
    let mut seen = 0;
    for line in maps.lines() {
        let mut words = line.split_whitespace();
        let (range, mode) = (words.next().unwrap(), words.next().unwrap());
        let (from, to) = range.split_once('-').unwrap();
        let [mut from, to] = [from, to].map(|text| u64::from_str_radix(text, 16).unwrap());
        if !mode.starts_with("rw") {
            continue;
        }
        while from < to {
            let most = buffer.len().min((to - from) as usize);
            // A page may be gone by now.
            let Ok(read) = memory.read_at(&mut buffer[..most], from) else {
                break;
            };
            seen += read;
            for (found, wanted) in found.iter_mut().zip(wanted) {
                *found |= is_in(wanted, &buffer[..read]);
            }
            from += (read as u64).clamp(1, CHUNK as u64);
        }
    }
    assert!(seen > CHUNK, "{seen} bytes are no process");
    found
}

fn publish(station: &Station, topic: &str, more: &[&str], line: &str) {
    let args = [&["--station", &station.address], more].concat();
    assert_eq!(publish_to(topic, &args, line.as_bytes()).0, 0);
}

#[test]
#[ignore = "slow"]
fn a_station_holds_nothing_of_a_sealed_topic_that_could_be_read() {
    let keys = Keys::make("acme.keys", 900_000);
    let station = Station::start(&[]);
    // A station retains only topics that have a subscriber.
    let args = ["sub", "demo/**", "--from", "open"];
    let args = [&args[..], &["--station", &station.address]].concat();
    let _kept = Subscriber::start(&args, Stdio::null(), 1);
    let (clear, sealed) = ("everybody may know: 48151623", "nobody may know: 42108421");
    publish(&station, "demo/open", &[], clear);
    let now = wall();
    publish(
        &station,
        "demo/acme/closed",
        &["--keys", &keys.file],
        sealed,
    );
    let mut wanted: Vec<Vec<u8>> = [clear, "demo/acme/closed", sealed]
        .map(|text| text.as_bytes().to_vec())
        .into();
    wanted.extend([keys.digits.clone(), keys.secret.to_vec()]);
    wanted.extend([now, now + 900_000].map(|at| keys.at(at).1.to_vec()));
    let found = search(&station.process, &wanted);
    assert_eq!(found[..2], [true, true], "what is in the clear is found");
    assert!(found[2..].iter().all(|found| !found), "{found:?}");
}

/// Derives a publisher's subkey from a period's key (WIRE.md section 6.1).
fn subkey(key: &[u8; 32], publisher: NodeId) -> Vec<u8> {
    let label = b"TIDINGS-EVENT-KEY-V1";
    let info = [b"\x82\x74", &label[..], b"\x58\x20", publisher.as_bytes()].concat();
    let mut subkey = vec![0; 32];
    let hkdf = Hkdf::<Sha384>::new(Some(label), key);
    hkdf.expand(&info, &mut subkey).unwrap();
    subkey
}

/// Finds a rotation interval whose key expires near `about`. Returns it with the exact expiry.
fn over_at(about: u64) -> (u64, u64) {
    let opens = ACCEPT_MS + SKEW_MS;
    let sealed_until = about - opens;
    let fits = |rotation: &u64| sealed_until % rotation < 500;
    let rotation = (60_000..86_400_000).find(fits).unwrap();
    (rotation, about - sealed_until % rotation)
}

/// Searches a member's memory before and after a key expires. `None` if the fact arrived too late.
fn opened_then_over(patience: u64) -> Option<[Vec<bool>; 2]> {
    let (rotation_ms, over) = over_at(wall() + patience);
    let keys = Keys::make("acme.keys", rotation_ms);
    let (period, key) = keys.at(over - ACCEPT_MS - SKEW_MS - 1);
    assert_eq!(
        period.accept_until,
        WallMs::new(over - SKEW_MS),
        "it ends when it was meant to"
    );
    let station = Station::start(&[]);
    let out = folder("memory").join("heard");
    let args = ["sub", "demo/acme/**", "--from", "open", "--json"];
    let more = ["--keys", &keys.file, "--station", &station.address];
    let file = File::create(&out).unwrap();
    let member = Subscriber::start(&[&args[..], &more].concat(), file.into(), 1);
    let mut publisher = Publisher::connect(&station);
    publisher.publish(Some(&period), "nobody else may know");
    let received = loop {
        let received = std::fs::read_to_string(&out).unwrap();
        if received.ends_with('\n') {
            break received;
        }
        std::thread::sleep(Duration::from_millis(10));
    };
    if !received.contains("nobody else may know") {
        return None;
    }
    let wanted = [
        keys.secret.to_vec(),
        key.to_vec(),
        subkey(&key, publisher.id()),
        keys.digits,
    ];
    let before = search(&member.process, &wanted);
    if wall() >= over {
        return None;
    }
    while wall() <= over {
        std::thread::sleep(Duration::from_millis(10));
    }
    // The member's timer may fire late.
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let after = search(&member.process, &wanted);
        if !after[1..].iter().any(|found| *found) || Instant::now() > deadline {
            return Some([before, after]);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
#[ignore = "slow"]
fn a_member_holds_no_expired_key_and_no_text_of_its_keys_file() {
    // On a busy machine the fact may arrive after the key has expired.
    let patience = [6_000, 24_000, 96_000].into_iter();
    let [before, after] = patience
        .filter_map(opened_then_over)
        .next()
        .expect("the fact is opened in time");
    // The group's secret stays, because future keys are derived from it.
    assert_eq!(before, [true, true, true, false]);
    assert_eq!(after, [true, false, false, false]);
}
