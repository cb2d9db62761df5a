//! A check finds damage, and changes nothing.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tidings::store::{Commit, Event, Read, Request};
use tidings::{RealmId, WallMs};
use tidings_tokio::LogStore;

use super::{Kept, check, filled, log_in, tree};
use crate::daily_use::site::is_available;

fn ranges(log: &Value) -> Value {
    let damage = log["damage"].as_array().unwrap().iter();
    let ranges = damage.filter(|damage| damage.get("first").is_some());
    ranges
        .map(|range| json!([range["first"], range["last"]]))
        .collect()
}

/// Changes one bit wherever a file has these bytes.
fn flip(file: &Path, part: &[u8]) {
    let mut bytes = fs::read(file).unwrap();
    for at in 0..bytes.len() {
        bytes[at] ^= u8::from(bytes[at..].starts_with(part));
    }
    fs::write(file, bytes).unwrap();
}

#[test]
#[ignore = "slow"]
fn a_check_reads_what_a_kill_has_left_and_changes_nothing() {
    let (site, station) = filled(300);
    site.start("data check data")
        .exits(2)
        .logged("a station uses");
    drop(station);
    let wal = log_in(&site, "data").with_extension("sqlite-wal");
    assert!(wal.metadata().unwrap().len() > 0);
    let data = site.folder.join("data");
    let state = || {
        let paths = tree(&data).into_iter().chain([data.clone()]);
        let changed = |path: &Path| path.metadata().unwrap().modified().unwrap();
        Vec::from_iter(paths.map(|path| (fs::read(&path).ok(), changed(&path), path)))
    };
    for is_killed in [true, false] {
        let before = state();
        let stores = check(&site, "data", 0);
        assert!(state() == before, "{is_killed}");
        assert_eq!(stores[0]["name"], "demo");
        assert_eq!(stores[0]["entries"], 300);
        assert_eq!(stores[0]["keep_ms"], 7 * 24 * 3_600_000);
        assert!(stores[0]["from"].as_u64().unwrap() <= stores[0]["to"].as_u64().unwrap());
        assert_eq!(stores[1]["records"], 0);

        let mount = "unshare -m sh -c 'mount -o bind,ro data data";
        if is_available(&format!("cd {} && {mount}'", site.folder.display())) {
            let both = format!("$T data check data && $T data backup data {is_killed}");
            let out = site.shell(&format!("{mount} && {both}'")).exits(0).out();
            assert!(out.contains("realm: demo\n  entries: 300\n"), "{out}");
        }
        Kept::start(&site, "data").stop();
    }
}

#[test]
fn a_check_and_a_reader_both_name_a_damaged_entry() {
    let (site, station) = filled(100);
    site.start(&format!("pub demo/a -m target {}", station.at))
        .exits(0);
    station.publish(&site, 100, 200);
    station.stop();
    flip(&log_in(&site, "data"), b"target");
    assert_eq!(ranges(&check(&site, "data", 1)[0]), json!([[101, 101]]));
    let out = site.start("data check data").exits(1).out();
    assert!(out.contains("damaged: entries 101 to 101"), "{out}");

    let station = Kept::start(&site, "data");
    let out = station.replay(&site, "--json").exits(1).out();
    assert!(out.contains(r#""gap","reason":"damaged""#), "{out}");
}

#[test]
fn a_changed_entry_with_a_right_checksum_fails_by_its_signature() {
    let (site, station) = filled(20);
    station.stop();
    let open = |name| LogStore::open(&site.folder.join(name), RealmId::of_name("demo")).unwrap();
    let Event::Read(mut page) = open("data").handle(Request::Read(Read {
        after: 0,
        until: 20,
        filter: None,
        last_values: false,
        max_bytes: usize::MAX,
    })) else {
        panic!("no page");
    };
    for entry in &mut page.entries[4..7] {
        let mut bytes = entry.bytes.to_vec();
        *bytes.last_mut().unwrap() ^= 1;
        entry.bytes = bytes.into();
    }
    page.entries[14].topic = "demo/other".into();
    open("forged").handle(Request::Commit(Commit {
        entries: page
            .entries
            .into_iter()
            .map(|entry| (entry, None))
            .collect(),
        state: None,
        remove_before: WallMs::new(0),
        max_bytes: u64::MAX,
        usage: None,
    }));
    let log = &check(&site, "forged", 1)[0];
    assert_eq!(ranges(log), json!([[5, 7], [15, 15]]));
    assert_eq!(log["damage"][0]["why"], "a signature fails");
}

#[test]
#[ignore = "slow"]
fn a_slow_copy_of_a_running_station_fails_the_check() {
    let (site, station) = filled(1000);
    station.stop();
    let early = fs::read(log_in(&site, "data")).unwrap();
    let station = Kept::start(&site, "data");
    station.publish(&site, 1000, 2000);
    station.stop();
    // The copy has read the first page before the log grew, and the others afterwards.
    let mut mixed = fs::read(log_in(&site, "data")).unwrap();
    mixed[..4096].copy_from_slice(&early[..4096]);
    fs::write(log_in(&site, "data"), mixed).unwrap();
    let log = &check(&site, "data", 1)[0];
    assert_eq!(ranges(log)[0][1], 2000, "{log}");
}

#[test]
fn a_store_that_cannot_be_opened_counts_as_damaged() {
    let (site, station) = filled(100);
    station.stop();
    let stores = [log_in(&site, "data"), site.folder.join("data/records.redb")];
    for (index, store) in stores.iter().enumerate() {
        let intact = fs::read(store).unwrap();
        for broken in [&intact[..intact.len() / 2], &[], &[7; 5000]] {
            fs::write(store, broken).unwrap();
            let found = check(&site, "data", 1);
            assert_eq!(found[index]["intact"], false, "{found:?}");
            assert_eq!(found[1 - index]["intact"], true, "{found:?}");
        }
        fs::write(store, intact).unwrap();
    }
}

#[test]
fn a_run_that_did_not_keep_the_realm_is_no_damage() {
    let (site, station) = filled(10);
    station.stop();
    LogStore::mark_unkept(&site.folder.join("data"), &[]);
    check(&site, "data", 0);
    let station = Kept::start(&site, "data");
    let out = station.replay(&site, "--json").exits(1).out();
    assert!(out.contains(r#""gap","reason":"expired""#), "{out}");
    station.stop();
    assert_eq!(check(&site, "data", 0)[0]["entries"], 11);
}
