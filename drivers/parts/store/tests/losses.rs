//! A log that has replaced a lost one, or was copied while it was open, has the mark of a copy.
#![cfg(feature = "log-store")]

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tidings::store::{Commit, Entry, Event, Request};
use tidings::{RealmId, WallMs};
use tidings_store::LogStore;

/// A station's key, and its data folders.
struct Host(TempDir);

impl Host {
    fn new() -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        fs::write(host.path("key"), "").unwrap();
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn open(&self, folder: &str, realm: &str) -> LogStore {
        let mut store = LogStore::open(&self.path(folder), RealmId::of_name(realm)).unwrap();
        store.detect_loss(&self.path("key"));
        store
    }

    /// Overwrites existing files in place, as `cp` does.
    fn copy(&self, from: &str, to: &str) {
        // The clock that dates files ticks at least every 10 ms.
        std::thread::sleep(std::time::Duration::from_millis(20));
        fs::create_dir_all(self.path(to)).unwrap();
        for file in fs::read_dir(self.path(from)).unwrap().map(Result::unwrap) {
            fs::copy(file.path(), self.path(to).join(file.file_name())).unwrap();
        }
    }

    fn dates_files(&self) -> bool {
        self.path("key").metadata().unwrap().created().is_ok()
    }
}

fn is_marked(store: &LogStore) -> bool {
    let contents = store.contents();
    contents.mark_copy().unwrap().state == Some(contents.state)
}

/// Stores an entry and a state without a mark, as a station's first commit does.
fn append(store: &mut LogStore) {
    let entry = Entry {
        number: store.contents().extent.last + 1,
        stored_at: WallMs::new(1),
        topic: "demo/a".into(),
        bytes: "fact".into(),
    };
    let commit = Commit {
        entries: vec![(entry, None)],
        state: Some(Vec::new().into()),
        remove_before: WallMs::new(0),
        max_bytes: u64::MAX,
        usage: None,
    };
    let event = store.handle(Request::Commit(commit));
    assert!(matches!(event, Event::Committed { is_stored, .. } if is_stored));
}

#[test]
fn a_lost_log_is_marked_at_each_start_until_the_station_has_stored_its_gap() {
    let host = Host::new();
    for realm in ["demo", "demo", "other"] {
        assert!(!is_marked(&host.open("data", realm)));
    }
    for _ in 0..2 {
        fs::remove_dir_all(host.path("data")).unwrap();
        assert!(is_marked(&host.open("data", "demo")));
        let mut store = host.open("data", "demo");
        assert!(is_marked(&store));
        append(&mut store);
        drop(store);
        assert!(!is_marked(&host.open("data", "demo")));
    }
    assert!(is_marked(&host.open("data", "other")));
    assert!(!is_marked(&host.open("data", "new")));
}

#[test]
fn a_log_with_entries_takes_the_place_of_another_without_a_mark() {
    let host = Host::new();
    drop(host.open("data", "demo"));
    append(&mut LogStore::open(&host.path("moved"), RealmId::of_name("demo")).unwrap());
    assert!(!is_marked(&host.open("moved", "demo")));
}

#[test]
fn a_list_of_the_first_format_keeps_its_meaning_despite_a_damaged_line() {
    let line = "2a97516c354b68848cdbd8f54a226a0a55b21ed138e207ad6c5cbb9c00aa5aea 0123456789abcdef";
    let (host, list) = (Host::new(), [b"\xff x\n", line.as_bytes()].concat());
    fs::write(host.path("key.logs"), list).unwrap();
    assert!(is_marked(&host.open("data", "demo")));
}

#[test]
fn a_log_opens_although_its_list_is_unusable() {
    let host = Host::new();
    fs::create_dir(host.path("key.logs")).unwrap();
    let mut store = host.open("data", "demo");
    store.detect_loss(Path::new("no such key"));
    assert!(!is_marked(&store));
    append(&mut store);
}

#[test]
fn a_copy_of_an_open_log_is_marked_until_the_station_has_stored_its_gap() {
    let host = Host::new();
    let mut original = host.open("data", "demo");
    append(&mut original);
    host.copy("data", "copy");
    drop(original);
    host.copy("data", "moved");
    assert!(!is_marked(&host.open("moved", "demo")));

    host.copy("copy", "data");
    for folder in ["copy", "data"] {
        assert_eq!(is_marked(&host.open(folder, "demo")), host.dates_files());
        let mut store = host.open(folder, "demo");
        assert_eq!(is_marked(&store), host.dates_files());
        append(&mut store);
        drop(store);
        assert!(!is_marked(&host.open(folder, "demo")));
    }
}

#[test]
fn a_torn_file_of_a_running_log_is_no_sign_of_a_copy() {
    let host = Host::new();
    drop(host.open("data", "demo"));
    let file = host.path(&format!("data/{}.running", RealmId::of_name("demo")));
    for (text, is_copy) in [("", false), ("1 2", false), ("1 2\n", host.dates_files())] {
        fs::write(&file, text).unwrap();
        assert_eq!(is_marked(&host.open("data", "demo")), is_copy, "{text:?}");
    }
}

/// Both texts were written from the formats alone. Never change them.
#[test]
fn the_first_formats_of_the_list_and_of_the_running_file_are_read() {
    let host = Host::new();
    let realm = RealmId::of_name("demo");
    drop(host.open("closed", "demo"));
    fs::write(host.path(&format!("closed/{realm}.running")), "1 2\n").unwrap();
    assert_eq!(is_marked(&host.open("closed", "demo")), host.dates_files());

    let host = Host::new();
    fs::write(host.path("key.logs"), format!("{realm} 7\n")).unwrap();
    assert!(is_marked(&host.open("data", "demo")));
    assert!(!is_marked(&host.open("data", "other")));
}
