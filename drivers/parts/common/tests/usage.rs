//! The snapshot of the publishers' daily counts in a log's file.
#![cfg(feature = "log-store")]

use std::fs;
use std::path::Path;

use tidings::store::{Commit, Entry, Event, KeptValues, Read, Request};
use tidings::{RealmId, WallMs};
use tidings_common::LogStore;

fn open(folder: &Path) -> LogStore {
    LogStore::open(folder, RealmId::of_name("demo")).unwrap()
}

/// A snapshot up to the first entry. Its records end with `mark`.
fn snapshot(publishers: u32, mark: &[u8; 8]) -> Vec<u8> {
    let record = |number: u32| [&number.to_be_bytes().repeat(9), &mark[..]].concat();
    let records = (0..publishers).flat_map(record);
    1_u64.to_be_bytes().into_iter().chain(records).collect()
}

/// Commits one entry, and returns whether it is stored.
fn append(store: &mut LogStore, number: u64, snapshot: &[u8]) -> bool {
    let entry = Entry {
        number,
        stored_at: WallMs::new(1),
        topic: "demo/a".into(),
        bytes: "fact".into(),
    };
    let commit = Commit {
        entries: vec![(entry, None)],
        state: None,
        remove_before: WallMs::new(0),
        max_bytes: u64::MAX,
        usage: Some(snapshot.to_vec().into()),
    };
    let event = store.handle(Request::Commit(commit));
    matches!(event, Event::Committed { is_stored, .. } if is_stored)
}

fn starts_with(store: &mut LogStore, snapshot: &[u8]) -> bool {
    let (contents, found) = (store.contents(), store.kept_values());
    found == KeptValues::default().with_usage(&contents, snapshot, &mut |read| store.handle(read))
}

#[test]
fn a_start_finds_the_snapshot_of_the_last_stored_commit() {
    let folder = tempfile::tempdir().unwrap();
    let (mut store, fleet) = (open(folder.path()), snapshot(50_000, b"accepted"));
    assert!(starts_with(&mut store, &[]));
    assert!(append(&mut store, 1, &snapshot(1, b"replaced")));
    assert!(append(&mut store, 2, &fleet));
    assert!(!append(&mut store, 9, &snapshot(1, b"rejected")));
    drop(store);
    let mut store = open(folder.path());
    assert!(starts_with(&mut store, &fleet) && !starts_with(&mut store, &[]));
}

#[test]
fn damage_to_the_snapshot_costs_no_entry_and_stops_no_commit() {
    let (folder, saved) = (tempfile::tempdir().unwrap(), snapshot(300, b"snapshot"));
    assert!(append(&mut open(folder.path()), 1, &saved));
    let path = folder
        .path()
        .join(format!("{}.sqlite", RealmId::of_name("demo")));
    let intact = fs::read(&path).unwrap();
    let is_marked = |at: &usize| intact[*at..][..4096].windows(8).any(|it| it == b"snapshot");
    let pages = Vec::from_iter((0..intact.len()).step_by(4096).filter(is_marked));
    assert_eq!(pages.len(), 4);
    for (at, byte) in pages.into_iter().flat_map(|at| [(at, 0), (at, 0xff)]) {
        let mut damaged = intact.clone();
        damaged[at..][..4096].fill(byte);
        fs::write(&path, damaged).unwrap();
        let mut store = open(folder.path());
        assert!(starts_with(&mut store, &[]));
        assert!(append(&mut store, 2, &saved) && append(&mut store, 3, &saved));
        let read = store.handle(Request::Read(Read {
            after: 0,
            until: 3,
            filter: None,
            last_values: false,
            max_bytes: 1000,
        }));
        assert!(matches!(read, Event::Read(page) if page.entries.len() == 3));
    }
}
