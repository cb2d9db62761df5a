//! The last values that outlast the log.

use std::collections::BTreeMap;

use tidings::Seed;
use tidings::wire::Draft;

use super::packs::{draft, sign};
use super::*;

const FILTER: &str = "demo/set/**";

fn keeping_store() -> (TempDir, LogStore) {
    let (folder, mut store) = new_store();
    store.keep_last(FILTER).unwrap();
    (folder, store)
}

/// The next entry, which is stored at ten times its number. Its sequence number is its number.
fn next(store: &LogStore, topic: &str, change: impl FnOnce(&mut Draft<'_>)) -> Commit {
    let (last, topics) = (store.extent().last, [topic.to_owned()]);
    let mut draft = draft(last, &topics, &[0xf6]);
    change(&mut draft);
    let (mut entry, _) = sign(last, &[draft]).remove(0);
    entry.stored_at = WallMs::new(10 * entry.number);
    let rank = draft.epoch.map(|epoch| Rank {
        publisher: draft.publisher,
        epoch,
        seq: draft.seq,
    });
    Commit {
        entries: vec![(entry, rank)],
        ..idle()
    }
}

fn set(store: &mut LogStore, topic: &str) -> u64 {
    commit(store, next(store, topic, |_| {})).last
}

fn expire_all(store: &mut LogStore) {
    settle(store, u64::MAX, u64::MAX);
}

/// The numbers of the last values, and whether their reader gets a notice of damage.
fn values(store: &mut LogStore, filter: &str) -> (Vec<u64>, bool) {
    let read = Read {
        after: 0,
        max_bytes: 700,
        ..whole(store, Some(filter), true)
    };
    let pages = pages(store, read);
    let entries = pages.iter().flat_map(|page| &page.entries);
    (
        entries.map(|entry| entry.number).collect(),
        pages.iter().any(|page| page.is_damaged),
    )
}

/// Returns a store whose empty log has left the values 1 to 3, on the topics `a` to `c`.
fn with_three_values() -> (TempDir, LogStore) {
    let (folder, mut store) = keeping_store();
    for topic in ["demo/set/a", "demo/set/b", "demo/set/c", "demo/other"] {
        set(&mut store, topic);
    }
    expire_all(&mut store);
    (folder, store)
}

#[test]
fn each_topic_has_its_newest_value_through_expiry_eviction_clearing_and_crashes() {
    let mut rng = Seed::new([1; 32]).fork("kept");
    let (mut folder, mut store) = keeping_store();
    // The newest entry of each topic, and whether it outlasts the log.
    let mut model = BTreeMap::new();
    for _ in 0..600 {
        let (is_setting, is_clearing) = (rng.below(4) > 0, rng.below(4) == 0);
        let kind = if is_setting { "set" } else { "other" };
        let topic = format!("demo/{kind}/{}", rng.below(12));
        let mut request = next(&store, &topic, |it| it.ttl_ms = is_clearing.then_some(1));
        match rng.below(12) {
            0 => request.max_bytes = 0,
            1..4 => request.remove_before = store.extent().last_at.saturating_sub(rng.below(90)),
            _ => {}
        }
        let extent = commit(&mut store, request);
        model.insert(topic, (extent.last, is_setting && !is_clearing));
        model.retain(|_, (number, outlasts)| *outlasts || *number > extent.removed);
        if rng.below(40) == 0 {
            let (image, declared) = (crash_image(folder.path()), store.kept_values());
            (store, folder) = (open(image.path()), image);
            assert_eq!(store.kept_values(), declared);
        }
        let mut expected = Vec::from_iter(model.values().map(|(number, _)| *number));
        expected.sort_unstable();
        assert_eq!(values(&mut store, "demo/**"), (expected, false));
    }
    assert!(store.values_beyond_log() > 0);
}

#[test]
fn a_kept_value_keeps_its_rank_and_its_time() {
    let (folder, mut store) = keeping_store();
    let original = next(&store, "demo/set/a", |it| it.seq = 9);
    commit(&mut store, original.clone());
    expire_all(&mut store);
    drop(store);
    let mut store = open(folder.path());
    let late: [fn(&mut Draft<'_>); 2] = [|it| it.seq = 8, |it| it.epoch = Some(5)];
    for (number, change) in (2..).zip(late) {
        let answer = store.handle(Request::Commit(next(&store, "demo/set/a", change)));
        assert!(
            matches!(answer, Event::Committed { is_stored: true, late, .. } if late == [number])
        );
        expire_all(&mut store);
        let read = Read {
            after: 0,
            ..whole(&store, None, true)
        };
        assert_eq!(
            undamaged(pages(&mut store, read)),
            [original.entries[0].0.clone()]
        );
    }
    let overlapping_run = next(&store, "demo/set/a", |it| {
        (it.epoch, it.published_at) = (Some(5), it.published_at.saturating_add(1));
    });
    commit(&mut store, overlapping_run);
    assert_eq!(values(&mut store, FILTER), (vec![4], false));
}

#[test]
fn a_failed_commit_replaces_no_kept_value() {
    let (_folder, mut store) = with_three_values();
    store.rows.pragma("PRAGMA max_page_count = 1").unwrap();
    let mut request = next(&store, "demo/set/a", |_| {});
    request.entries.push((entry(6, 100_000), None));
    assert!(!try_commit(&mut store, request));
    assert_eq!(values(&mut store, FILTER), (vec![1, 2, 3], false));
}

#[test]
fn a_log_has_format_4_from_its_first_filter_until_it_forgets_the_last() {
    let (folder, mut store) = with_three_values();
    assert!(store.keep_last("demo/**/a").is_err());
    store.keep_last("demo/*/b").unwrap();
    for (forgotten, format, left) in [
        ("demo/**", 4, vec![1, 2, 3]),
        (FILTER, 4, vec![2]),
        ("demo/*/b", 3, vec![]),
    ] {
        store.forget_last(forgotten).unwrap();
        drop(store);
        store = open(folder.path());
        assert_eq!(store.rows.pragma("PRAGMA user_version").unwrap(), format);
        assert_eq!(values(&mut store, FILTER), (left, false));
    }
    // A filter also takes the values that are in the log already.
    set(&mut store, "demo/set/a");
    store.keep_last(FILTER).unwrap();
    expire_all(&mut store);
    assert_eq!(values(&mut store, FILTER), (vec![5], false));
}

#[test]
fn only_the_readers_of_a_damaged_value_get_a_notice_until_it_is_replaced() {
    let (_folder, mut store) = with_three_values();
    execute(&store, "UPDATE kept SET value = x'00' WHERE key = 2");
    assert_eq!(values(&mut store, FILTER), (vec![1, 3], true));
    assert_eq!(values(&mut store, "demo/set/c"), (vec![3], false));
    set(&mut store, "demo/set/b");
    assert_eq!(values(&mut store, FILTER), (vec![1, 3, 5], false));
}

#[test]
fn a_start_rebuilds_a_lost_listing_from_its_value() {
    let (folder, store) = with_three_values();
    execute(&store, "DELETE FROM listings WHERE key = 2");
    drop(store);
    let mut store = open(folder.path());
    assert_eq!(values(&mut store, FILTER), (vec![1, 2, 3], false));
    assert_eq!(store.rows.pragma("SELECT count(*) FROM listings"), Ok(3));
}

#[test]
fn a_value_that_is_lost_with_its_topic_is_reported_until_the_operator_accepts_that() {
    let lose_kept: fn(&mut LogStore) = |store| {
        expire_all(store);
        execute(store, "DELETE FROM listings WHERE key = 5");
        execute(store, "DELETE FROM kept WHERE key = 5");
    };
    let lose_entry: fn(&mut LogStore) = |store| {
        execute(store, "DELETE FROM entries WHERE key = 5");
        expire_all(store);
    };
    for lose in [lose_kept, lose_entry] {
        let (folder, mut store) = with_three_values();
        set(&mut store, "demo/set/b");
        lose(&mut store);
        for is_reported in [true, false] {
            drop(store);
            drop(open(folder.path()));
            store = open(folder.path());
            assert_eq!(values(&mut store, FILTER), (vec![1, 3], is_reported));
            store.forget_lost_topics().unwrap();
        }
    }
}

#[test]
fn the_index_of_topics_says_whose_value_was_damaged_in_the_log() {
    let (_folder, mut store) = keeping_store();
    for topic in ["demo/other", "demo/set/a", "demo/set/b"] {
        set(&mut store, topic);
    }
    append(&mut store, 4096, 1);
    execute(&store, "DELETE FROM entries WHERE key <= 2");
    expire_all(&mut store);
    assert_eq!(values(&mut store, "demo/set/a"), (vec![], true));
    assert_eq!(values(&mut store, "demo/set/b"), (vec![3], false));
}

#[test]
fn a_damaged_index_of_last_values_costs_no_kept_value() {
    for tables in [&["marks"][..], &["buckets"], &["marks", "buckets"]] {
        let (folder, mut store) = keeping_store();
        for topic in ["demo/set/a", "demo/set/b", "demo/set/a"] {
            set(&mut store, topic);
        }
        drop(store);
        let mut store = open(folder.path());
        for table in tables {
            execute(&store, &format!("DELETE FROM {table}"));
        }
        expire_all(&mut store);
        assert_eq!(values(&mut store, FILTER).0, [2, 3], "{tables:?}");
    }
}

#[test]
fn wide_and_narrow_filters_find_their_values_among_many() {
    let (_folder, mut store) = keeping_store();
    let mut request = next(&store, "demo/set/a", |_| {});
    let (template, _) = request.entries.remove(0);
    request.entries.extend((1..=5000).map(|number| {
        let topic = format!("demo/set/{number}/{}", number % 4097).into();
        (
            Entry {
                number,
                topic,
                ..template.clone()
            },
            None,
        )
    }));
    commit(&mut store, request);
    expire_all(&mut store);
    assert_eq!(values(&mut store, "demo/set/45/**").0, [45]);
    assert_eq!(values(&mut store, "demo/set/*/0").0, [4097]);
    assert_eq!(values(&mut store, "demo/set/*/7").0, [7, 4104]);
    let read = Read {
        after: 0,
        ..whole(&store, None, true)
    };
    assert!(
        undamaged(pages(&mut store, read))
            .iter()
            .map(|it| it.number)
            .eq(1..=5000)
    );
}

#[test]
fn a_peers_backlog_leaves_the_later_value_of_another_publisher() {
    /// Appends a peer's copy from a new publisher. Bit 0 of its horizon marks backlog.
    /// Returns its number, unless the store reports it as late.
    fn copied(store: &mut LogStore, date: u64, is_backlog: bool) -> Option<u64> {
        let publisher = NodeId::new([store.extent().last as u8; 32]);
        let mut request = next(store, "demo/set/a", |draft| {
            (draft.publisher, draft.published_at) = (publisher, WallMs::new(date));
        });
        let entry = &mut request.entries[0].0;
        let mut bytes = entry.bytes.to_vec();
        (bytes[0], bytes[8]) = (1, is_backlog.into());
        entry.bytes = bytes.into();
        match store.handle(Request::Commit(request)) {
            Event::Committed {
                is_stored: true,
                extent,
                late,
            } => late.is_empty().then_some(extent.last),
            _ => panic!("the commit has failed"),
        }
    }
    for has_expired in [false, true] {
        let (_folder, mut store) = keeping_store();
        let value = copied(&mut store, 5000, false).unwrap();
        if has_expired {
            expire_all(&mut store);
        }
        assert_eq!(copied(&mut store, 4000, true), None);
        assert_eq!(values(&mut store, FILTER), (vec![value], false));
        for (date, is_backlog) in [(6000, true), (3000, false)] {
            let newer = copied(&mut store, date, is_backlog).unwrap();
            assert_eq!(values(&mut store, FILTER), (vec![newer], false));
        }
    }
}
