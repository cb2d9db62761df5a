//! The retention and a full disk.

use std::process::Command;

use super::*;

const MIB: u64 = 1 << 20;

fn folder_bytes(folder: &Path) -> u64 {
    let files = fs::read_dir(folder).unwrap();
    files
        .map(|file| file.unwrap().metadata().unwrap().len())
        .sum()
}

#[test]
fn an_expired_log_shrinks_and_keeps_its_numbering() {
    let (folder, mut store) = new_store();
    for _ in 0..10 {
        // Each entry has its own publisher, so that the buckets must shrink too.
        let mut request = next_entries(&store, 1000, 500);
        request
            .entries
            .iter_mut()
            .for_each(|(entry, old)| *old = rank(entry.number, 1));
        commit(&mut store, request);
    }
    assert!(folder_bytes(folder.path()) > 5 * MIB);
    assert!(
        settle(&mut store, 50_001, u64::MAX) > 1,
        "one commit has bounded work"
    );
    assert_eq!(store.extent().removed, 5000);
    assert!(folder_bytes(folder.path()) < 4 * MIB);
    settle(&mut store, u64::MAX, u64::MAX);
    assert!(folder_bytes(folder.path()) < 64 << 10);
    drop(store);

    let mut store = open(folder.path());
    let Extent {
        removed,
        oldest_at,
        last,
        last_at,
        ..
    } = store.extent();
    assert_eq!((removed, oldest_at, last), (10_000, None, 10_000));
    assert_eq!(last_at, WallMs::new(100_000));
    append(&mut store, 1, 1);
    assert_eq!(numbers(&mut store, None, true), [10_001]);
}

#[test]
fn the_size_limit_keeps_up_with_entries_of_any_size() {
    let (folder, mut store) = new_store();
    for (count, bytes) in [(3000, 20), (1, 500_000), (200, 2100), (500, 600)] {
        for _ in 0..24 {
            let request = Commit {
                max_bytes: 2 * MIB,
                ..next_entries(&store, count, bytes)
            };
            let extent = commit(&mut store, request);
            assert!(extent.bytes < 3 * MIB, "{bytes}: {extent:?}");
        }
        assert!(store.extent().bytes > MIB, "{bytes}: {:?}", store.extent());
        assert!(folder_bytes(folder.path()) < 9 * MIB);
    }
}

#[test]
fn a_lowered_size_limit_removes_no_more_than_it_must() {
    // Only one such entry fits in a page, so it uses twice its size.
    let (folder, mut store) = new_store();
    append(&mut store, 1500, 2100);
    assert!(settle(&mut store, 0, MIB) > 1);
    assert!((MIB * 9 / 10..=MIB).contains(&store.extent().bytes));
    assert!(folder_bytes(folder.path()) < MIB * 11 / 10);
}

#[test]
fn a_commit_never_removes_its_own_entries() {
    let (_folder, mut store) = new_store();
    append(&mut store, 3, 10);
    let request = Commit {
        remove_before: WallMs::new(u64::MAX),
        max_bytes: 0,
        ..next_entries(&store, 2, 10)
    };
    commit(&mut store, request);
    assert_eq!(numbers(&mut store, None, false), [4, 5]);
}

/// Appends until a commit fails, and checks that nothing of that commit remains.
fn fill(store: &mut LogStore) -> Contents {
    for _ in 0..1000 {
        let before = store.contents();
        let request = Commit {
            state: Some(before.extent.last.to_string().into()),
            ..next_entries(store, 100, 1000)
        };
        if !try_commit(store, request) {
            assert_eq!(store.contents(), before);
            return before;
        }
    }
    panic!("the disk never filled");
}

/// Checks that a store on a full disk reads and removes, but stores nothing.
fn check_while_full(mut store: LogStore, full: &Contents) -> LogStore {
    assert_eq!(store.contents(), *full);
    assert_eq!(
        numbers(&mut store, None, false).len() as u64,
        full.extent.last
    );
    let request = next_entries(&store, 1, 1);
    assert!(!try_commit(&mut store, request));
    let retention = Commit {
        remove_before: WallMs::new(1001),
        ..idle()
    };
    assert!(!try_commit(&mut store, retention));
    assert_eq!(
        (store.extent().removed, store.extent().last),
        (100, full.extent.last)
    );
    store
}

#[test]
fn commits_fail_until_the_spare_file_fits_again() {
    let (folder, mut store) = new_store();
    store.rows.pragma("PRAGMA max_page_count = 200").unwrap();
    let full = fill(&mut store);
    let spare = file_in(folder.path()).with_extension("spare");
    assert!(!spare.exists());
    // A folder in its place makes the spare file fail, as a full disk does.
    fs::create_dir(&spare).unwrap();
    fs::write(spare.join("file"), "").unwrap();
    drop(store);
    let mut store = check_while_full(open(folder.path()), &full);
    fs::remove_dir_all(&spare).unwrap();
    commit(&mut store, idle());
    assert!(spare.is_file());
    assert_eq!(append(&mut store, 1, 1).last, full.extent.last + 1);
}

struct Mount<'a>(&'a Path);

impl Drop for Mount<'_> {
    fn drop(&mut self) {
        Command::new("umount").arg(self.0).status().ok();
    }
}

#[test]
#[ignore = "mounts a tmpfs, which needs root"]
fn a_full_disk_serves_reads_and_recovers_only_with_room() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let mut mount = Command::new("mount");
    mount
        .args(["-t", "tmpfs", "-o", "size=48m", "tmpfs"])
        .arg(folder);
    assert!(mount.status().unwrap().success());
    let _mount = Mount(folder);
    let mut store = LogStore::open(folder, realm()).unwrap();
    append(&mut store, 1, 1);
    drop(store);

    let ballast = folder.join("ballast");
    let fill_disk = || fs::write(&ballast, vec![1; 48 << 20]).unwrap_err();
    fill_disk();
    let mut store = LogStore::open(folder, realm()).unwrap();
    assert_eq!(numbers(&mut store, None, false), [1]);
    assert_eq!(fill(&mut store).extent.last, 1);
    fs::remove_file(&ballast).unwrap();

    let full = fill(&mut store);
    assert!(full.extent.bytes > 30 * MIB);
    assert!(!try_commit(&mut store, idle()));
    drop(store);
    let mut store = check_while_full(LogStore::open(folder, realm()).unwrap(), &full);
    let retention = Commit {
        max_bytes: 8 * MIB,
        ..idle()
    };
    assert!((0..100).any(|_| try_commit(&mut store, retention.clone())));
    assert!(folder_bytes(folder) <= 40 * MIB);
    assert_eq!(append(&mut store, 1000, 1000).last, full.extent.last + 1000);
}
