//! Helpers for the tests of the store.

#[cfg(feature = "data")]
mod backup;
mod damage;
mod files;
mod journal;
mod kept;
mod limits;
mod model;
mod packs;
mod panics;

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tidings::store::{Entry, Locate, Located, Page, Rank, Read};
use tidings::{NodeId, WallMs};

use super::*;

/// Small, because every new store writes its spare file.
const SPARE_BYTES: u64 = 4096;

impl LogStore {
    fn extent(&self) -> Extent {
        self.log.extent()
    }
}

fn realm() -> RealmId {
    RealmId::of_name("demo")
}

fn file_in(folder: &Path) -> PathBuf {
    folder.join(format!("{}.sqlite", realm()))
}

fn try_open(folder: &Path) -> Result<LogStore, LogStoreError> {
    let store = LogStore::open_with_spare(folder, realm(), SPARE_BYTES)?;
    // No test cuts the power. A damaged schema can make this fail.
    let connection = store.rows.connection();
    connection.execute_batch("PRAGMA synchronous = OFF").ok();
    Ok(store)
}

fn open(folder: &Path) -> LogStore {
    try_open(folder).unwrap()
}

fn new_store() -> (TempDir, LogStore) {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path());
    (folder, store)
}

/// Copies the files of an open store, which gives what SIGKILL would leave.
fn crash_image(folder: &Path) -> TempDir {
    let image = tempfile::tempdir().unwrap();
    for file in fs::read_dir(folder).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), image.path().join(file.file_name())).unwrap();
    }
    // With this file, the store would know the image for a copy.
    fs::remove_file(file_in(image.path()).with_extension(running::EXTENSION)).ok();
    image
}

/// An entry on one of five topics, which was stored at ten times its number.
fn entry(number: u64, bytes: usize) -> Entry {
    Entry {
        number,
        stored_at: WallMs::new(10 * number),
        topic: format!("demo/t{}", number % 5).into(),
        bytes: vec![number as u8; bytes].into(),
    }
}

fn rank(publisher: u64, seq: u64) -> Option<Rank> {
    let mut id = [0; 32];
    id[..8].copy_from_slice(&publisher.to_be_bytes());
    Some(Rank {
        publisher: NodeId::new(id),
        epoch: 1,
        seq,
    })
}

/// A commit that does nothing.
fn idle() -> Commit {
    Commit {
        entries: Vec::new(),
        state: None,
        remove_before: WallMs::new(0),
        max_bytes: u64::MAX,
        usage: None,
    }
}

fn next_entries(store: &LogStore, count: u64, bytes: usize) -> Commit {
    let last = store.extent().last;
    let entries = (last + 1..=last + count).map(|number| (entry(number, bytes), rank(1, number)));
    Commit {
        entries: entries.collect(),
        ..idle()
    }
}

fn try_commit(store: &mut LogStore, commit: Commit) -> bool {
    let Event::Committed {
        is_stored, extent, ..
    } = store.handle(Request::Commit(commit))
    else {
        panic!("wrong event");
    };
    assert_eq!(extent, store.contents().extent);
    is_stored
}

fn commit(store: &mut LogStore, commit: Commit) -> Extent {
    assert!(try_commit(store, commit));
    store.extent()
}

fn append(store: &mut LogStore, count: u64, bytes: usize) -> Extent {
    commit(store, next_entries(store, count, bytes))
}

/// Repeats a commit as a station does, until the limits hold. Returns the number of commits.
fn settle(store: &mut LogStore, remove_before: u64, max_bytes: u64) -> u32 {
    let remove_before = WallMs::new(remove_before);
    let mut commits = 0;
    loop {
        let before = store.extent();
        let is_due = |at| at < remove_before || before.bytes > max_bytes;
        if !before.oldest_at.is_some_and(is_due) {
            return commits;
        }
        let retention = Commit {
            remove_before,
            max_bytes,
            ..idle()
        };
        assert_ne!(commit(store, retention), before);
        commits += 1;
    }
}

fn whole(store: &LogStore, filter: Option<&str>, last_values: bool) -> Read {
    Read {
        after: store.extent().removed,
        until: store.extent().last,
        filter: filter.map(Into::into),
        last_values,
        max_bytes: 64 << 10,
    }
}

/// Reads to the end, and checks the bounds of each page.
fn pages(store: &mut LogStore, mut read: Read) -> Vec<Page> {
    let mut pages = Vec::new();
    while read.after < read.until {
        let Event::Read(page) = store.handle(Request::Read(read.clone())) else {
            panic!("wrong event");
        };
        assert!(read.after < page.through && page.through <= read.until);
        let is_inside = |entry: &Entry| read.after < entry.number && entry.number <= page.through;
        assert!(page.entries.iter().all(is_inside));
        let all_but_last = page.entries.iter().rev().skip(1);
        assert!(all_but_last.map(|entry| entry.bytes.len()).sum::<usize>() < read.max_bytes);
        read.after = page.through;
        pages.push(page);
    }
    pages
}

fn undamaged(pages: Vec<Page>) -> Vec<Entry> {
    assert!(pages.iter().all(|page| !page.is_damaged));
    pages.into_iter().flat_map(|page| page.entries).collect()
}

fn numbers(store: &mut LogStore, filter: Option<&str>, last_values: bool) -> Vec<u64> {
    let entries = undamaged(pages(store, whole(store, filter, last_values)));
    entries.iter().map(|entry| entry.number).collect()
}

fn execute(store: &LogStore, sql: &str) {
    assert!(store.rows.connection().execute(sql, []).unwrap() > 0);
}

fn locate(store: &mut LogStore, after: u64, since: u64, filter: Option<&str>) -> Located {
    let Event::Located(located) = store.handle(Request::Locate(Locate {
        after,
        since: WallMs::new(since),
        filter: filter.map(Into::into),
    })) else {
        panic!("wrong event");
    };
    located
}
