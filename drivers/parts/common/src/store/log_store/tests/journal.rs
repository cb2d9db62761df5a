//! The journal of last values: what it saves, and what a crash or damage leaves of it.

use super::*;

/// Returns a commit whose entries take turns on this many topics.
fn on_topics(store: &LogStore, count: u64, topics: u64) -> Commit {
    let mut request = next_entries(store, count, 400);
    for (entry, _) in &mut request.entries {
        entry.topic = format!("demo/{}", entry.number % topics).into();
    }
    request
}

/// Makes such commits, and returns the number of pages that they write.
fn stream(store: &mut LogStore, commits: u64, count: u64, topics: u64) -> u64 {
    const FRAME_BYTES: u64 = 24 + 4096;
    let wal = store.rows.path().with_extension("sqlite-wal");
    let pages = (0..commits).map(|_| {
        store.rows.checkpoint();
        commit(store, on_topics(store, count, topics));
        wal.metadata().unwrap().len() / FRAME_BYTES
    });
    pages.sum()
}

fn format_of(store: &LogStore) -> u32 {
    store.rows.pragma("PRAGMA user_version").unwrap()
}

/// Returns a store with 1,005 entries on 600 topics. Its journal has sealed rows and a recent one.
fn with_journal() -> (TempDir, LogStore) {
    let (folder, mut store) = new_store();
    stream(&mut store, 1, 800, 600);
    stream(&mut store, 5, 40, 600);
    stream(&mut store, 5, 1, 600);
    let meta = store.log.disk.meta;
    assert!(meta.indexed <= 800 && meta.sealed == 1000, "{meta:?}");
    (folder, store)
}

#[test]
fn a_lone_commit_usually_writes_only_its_entry_and_the_metadata() {
    for topics in [1, 1000] {
        let (_folder, mut store) = new_store();
        stream(&mut store, 1, 1000, topics);
        let pages = stream(&mut store, 200, 1, topics);
        assert!(pages < 200 * 11 / 4, "{pages} pages on {topics} topics");
    }
}

#[test]
fn ten_times_the_topics_write_about_as_much_and_keep_the_journal_in_proportion() {
    let [few, many] = [500, 5000].map(|topics| {
        let (_folder, mut store) = new_store();
        stream(&mut store, 1, topics, topics);
        let pages = stream(&mut store, 120, 250, topics);
        let meta = store.log.disk.meta;
        assert!(meta.last - meta.indexed <= 5 * topics, "{meta:?}");
        let stored = store.rows.pragma("SELECT sum(length(value)) FROM marks");
        assert!(u64::from(stored.unwrap()) < 6 * 64 * topics);
        pages
    });
    assert!(4 * many <= 5 * few, "{many} pages against {few}");
}

#[test]
fn only_a_log_that_was_not_closed_has_a_journal() {
    let (folder, store) = with_journal();
    let image = crash_image(folder.path());
    drop(store);
    for (folder, was_closed) in [(&folder, true), (&image, false), (&image, true)] {
        let mut store = open(folder.path());
        assert_eq!(format_of(&store), 3);
        assert!(numbers(&mut store, None, true).into_iter().eq(406..=1005));
        let sql = "SELECT (SELECT count(*) FROM meta) + (SELECT count(*) FROM marks)";
        assert_eq!(store.rows.pragma(sql).unwrap() == 3, was_closed);
    }
}

#[test]
fn a_lost_row_of_the_journal_is_reported_also_after_a_restart() {
    let (folder, _store) = with_journal();
    for sql in [
        "DELETE FROM meta WHERE key = 3",
        "UPDATE meta SET value = x'00' WHERE key = 3",
        "DELETE FROM marks WHERE key = (1 << 62) + 880",
        "UPDATE marks SET value = x'00' WHERE key = (1 << 62) + 1000",
    ] {
        let image = crash_image(folder.path());
        let damaged = open(image.path());
        execute(&damaged, sql);
        let image = crash_image(image.path());
        for _ in 0..2 {
            let mut store = open(image.path());
            let read = whole(&store, None, true);
            let pages = pages(&mut store, read);
            assert!(pages.iter().any(|page| page.is_damaged), "{sql}");
            let values = pages.iter().flat_map(|page| &page.entries);
            let newest = values.map(|entry| entry.number).filter(|n| *n >= 406);
            assert!(newest.eq(406..=1005), "{sql}");
            assert_eq!(numbers(&mut store, None, false).len(), 1005);
        }
    }
}

#[test]
fn the_journal_of_an_idle_log_goes_with_its_entries() {
    let (_folder, mut store) = with_journal();
    stream(&mut store, 20, 100, 600);
    assert!(store.log.disk.meta.has_journal());
    settle(&mut store, 20_001, u64::MAX);
    assert!(!store.log.disk.meta.has_journal());
    assert!(numbers(&mut store, None, true).into_iter().eq(2406..=3005));
}

#[test]
fn a_failed_commit_changes_no_last_value_and_no_rank() {
    let (_folder, mut store) = with_journal();
    store.rows.pragma("PRAGMA max_page_count = 1").unwrap();
    let request = on_topics(&store, 1000, 900);
    assert!(!try_commit(&mut store, request));
    assert!(numbers(&mut store, None, true).into_iter().eq(406..=1005));
    store.rows.pragma("PRAGMA max_page_count = 9999").unwrap();
    stream(&mut store, 1, 100, 600);
    assert!(numbers(&mut store, None, true).into_iter().eq(506..=1105));
}
