//! Tests of the store, without a node.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use tempfile::TempDir;
use tidings::outbox::{Commit, Fact, Held, Load, Row, SetAside, Signature, Unsendable};
use tidings::{NodeId, RealmId, Seed, WallMs};

use super::layout::{LAYOUT, MAX_QUEUES};
use super::*;
use crate::sqlite::file::wal_bytes;
use crate::sqlite::spare;

const NODE: NodeId = NodeId::new([7; 32]);

/// Has a sparse spare file, because a real one takes long to write.
fn folder() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let spare = File::create(folder.path().join("outbox.spare")).unwrap();
    spare.set_len(spare::BYTES).unwrap();
    folder
}

fn open(folder: &Path) -> Result<Opened, OutboxError> {
    Folder::new(folder).open(Some(NODE))
}

fn entry<'a>(topic: &'a str, payload: &'a [u8], epoch: u64) -> Entry<'a> {
    let fact = Fact {
        realm: RealmId::of_name("demo"),
        topic,
        group_len: 0,
        ttl_ms: None,
        payload,
    };
    Entry {
        fact,
        stored_at: WallMs::new(1),
        epoch: Some(epoch),
    }
}

fn try_append(store: &mut OutboxStore, topic: &str, payload: &[u8], epoch: u64) -> Appended {
    store
        .append(&entry(topic, payload, epoch), u64::MAX, false)
        .unwrap()
}

/// Appends facts without a commit, however slow this machine is.
fn burst(store: &mut OutboxStore, topics: &[&str], epoch: u64) {
    for topic in topics {
        store.appended_at = Some(Instant::now() + Duration::from_secs(600));
        let appended = store.append(&entry(topic, topic.as_bytes(), epoch), u64::MAX, true);
        assert!(appended.unwrap() == Appended::Stored && store.is_bursting());
    }
}

fn append(store: &mut OutboxStore, topic: &str, payload: &[u8], epoch: u64) {
    assert_eq!(try_append(store, topic, payload, epoch), Appended::Stored);
}

/// Empties the queues as a sender does. Returns the topic and the row of each fact.
fn drain(store: &OutboxStore) -> Result<Vec<(String, Option<Row>)>, Cause> {
    let mut drained = Vec::new();
    while let Some(queue) = store.find(0)? {
        let rows = store.load(&Load {
            queue: queue.id,
            rows: queue.rows.clone(),
            bytes: 2000,
        })?;
        let mut commit = Commit::default();
        for (index, row) in (queue.rows.start..).zip(rows) {
            commit.removed.insert(queue.id, index + 1);
            commit.set_aside.extend(row.is_none().then(|| SetAside {
                queue: queue.id,
                index,
                topic: queue.topic.clone(),
                reason: Unsendable::Damaged,
            }));
            drained.push((queue.topic.clone(), row));
        }
        store.commit(&commit)?;
    }
    Ok(drained)
}

fn numbers(store: &OutboxStore) -> Vec<(u64, u64)> {
    let rows = drain(store).unwrap().into_iter();
    rows.map(|(_, row)| row.map(|row| (row.epoch, row.seq)).unwrap())
        .collect()
}

#[test]
#[cfg(unix)]
fn a_burst_keeps_its_turn_until_it_ends() {
    let folder = folder();
    let mut opened = open(folder.path()).unwrap();
    let other = OutboxStore::connect(&Folder::new(folder.path()), Duration::ZERO).unwrap();
    burst(&mut opened.store, &["a"], 1);
    std::fs::read(folder.path().join("outbox.journal")).unwrap();
    assert!(matches!(other.in_turn(|| Ok(())), Err(Cause::InUse)));
    opened.store.end_burst().unwrap();
    other.in_turn(|| Ok(())).unwrap();
}

#[test]
fn a_topic_takes_a_new_epoch_only_after_nobody_had_the_outbox_open() {
    let folder = folder();
    let mut first = open(folder.path()).unwrap();
    append(&mut first.store, "a", b"", 10);
    let mut second = open(folder.path()).unwrap();
    append(&mut second.store, "a", b"", 20);
    assert_eq!(numbers(&first.store), [(10, 1), (10, 2)]);
    drop(first);
    append(&mut open(folder.path()).unwrap().store, "a", b"", 30);
    drop(second);

    let mut alone = open(folder.path()).unwrap();
    assert_eq!(
        try_append(&mut alone.store, "a", b"", 10),
        Appended::NeedsEpoch(10)
    );
    append(&mut alone.store, "a", b"", 40);
    assert_eq!(numbers(&alone.store), [(10, 3), (40, 1)]);
}

#[test]
fn a_burst_that_never_commits_is_appended_once_before_any_later_fact() {
    let folder = folder();
    let mut survivor = open(folder.path()).unwrap();
    for (epoch, topics) in [
        (10, &["a", "b", "a", "a"][..]),
        (20, &["a"]),
        (30, &["c", "a"]),
    ] {
        // Closing a connection discards its transaction, as the death of its process does.
        burst(&mut open(folder.path()).unwrap().store, topics, epoch);
        assert!(survivor.store.is_behind().unwrap());
    }
    burst(&mut survivor.store, &["a"], 40);
    survivor.store.end_burst().unwrap();
    assert!(!survivor.store.is_behind().unwrap());
    burst(&mut survivor.store, &["b"], 40);
    drop(survivor);

    let mut alone = open(folder.path()).unwrap();
    append(&mut alone.store, "b", b"", 50);
    let (a, rest) = (
        (1..=6).map(|seq| (10, seq)),
        [(10, 1), (10, 2), (50, 1), (30, 1)],
    );
    assert_eq!(numbers(&alone.store), Vec::from_iter(a.chain(rest)));
}

#[test]
fn a_journal_that_a_power_cut_has_torn_gives_its_whole_records() {
    let folder = folder();
    burst(&mut open(folder.path()).unwrap().store, &["a", "a", "a"], 1);
    let file = folder.path().join("outbox.journal");
    let content = fs::read(&file).unwrap();
    let totals = Totals {
        run: 1,
        ..Totals::new(NODE)
    };
    for length in 0..=content.len() {
        let entries = journal::entries(&content[..length], totals);
        assert_eq!(entries.count(), length / (content.len() / 3));
    }
    fs::write(file, &content[..content.len() - 1]).unwrap();
    assert_eq!(
        numbers(&open(folder.path()).unwrap().store),
        [(1, 1), (1, 2)]
    );
}

#[test]
fn signatures_return_with_their_rows_until_they_are_replaced() {
    let folder = folder();
    let store = &mut open(folder.path()).unwrap().store;
    (0..3).for_each(|_| append(store, "a", b"payload", 1));
    let signature = |time| Signature {
        object: Bytes::from(vec![time as u8; 300]),
        published_at: WallMs::new(time),
        expires_at: WallMs::new(time + 1),
    };
    let lists = [vec![signature(1), signature(5)], vec![], vec![signature(9)]];
    for lists in [lists.clone().map(|_| vec![signature(3)]), lists.clone()] {
        let mut commit = Commit::default();
        commit
            .signatures
            .extend((0..).map(|index| (1, index)).zip(lists));
        store.commit(&commit).unwrap();
    }
    let rows = drain(store).unwrap().into_iter();
    assert_eq!(
        Vec::from_iter(rows.map(|(_, row)| row.unwrap().signatures)),
        lists
    );
}

#[test]
fn a_row_has_the_date_of_the_last_signed_row_of_its_queue() {
    let folder = folder();
    let store = &mut open(folder.path()).unwrap().store;
    for topic in ["a", "a", "a", "b"] {
        append(store, topic, b"payload", 1);
    }
    let mut commit = Commit::default();
    for (place, time) in [((1, 0), 10), ((1, 1), 20), ((2, 0), 30)] {
        let signature = Signature {
            object: Bytes::new(),
            published_at: WallMs::new(time),
            expires_at: WallMs::new(time + 1),
        };
        commit.signatures.insert(place, vec![signature]);
    }
    store.commit(&commit).unwrap();
    let load = Load {
        queue: 1,
        rows: 0..1,
        bytes: 100,
    };
    let row = store.load(&load).unwrap().remove(0).unwrap();
    assert_eq!(row.queue_signed_at, WallMs::new(20));
}

#[test]
fn a_new_topic_takes_an_empty_queue_once_all_ids_are_used() {
    let folder = folder();
    let store = &mut open(folder.path()).unwrap().store;
    append(store, "first", b"", 1);
    // This stands in for that many topics with waiting facts.
    let fill = |rows: &Rows| {
        let (mut totals, mut busy) = (header::totals(rows)?, header::Busy::default());
        totals.queues = MAX_QUEUES;
        (1..=MAX_QUEUES).for_each(|id| busy.set(id, true));
        rows.apply(&totals.row())?;
        Ok(rows.apply(&busy.row())?)
    };
    store.write(fill).unwrap();
    assert!(matches!(
        try_append(store, "second", b"", 2),
        Appended::Full(_)
    ));
    assert_eq!(store.totals().unwrap().stored, 1);

    let mut commit = Commit::default();
    commit.removed.insert(1, 1);
    store.commit(&commit).unwrap();
    append(store, "second", b"", 2);
    let queue = store.find(0).unwrap().unwrap();
    assert_eq!((queue.id, &*queue.topic, queue.rows), (1, "second", 1..2));
    assert!(matches!(
        try_append(store, "first", b"", 3),
        Appended::Full(_)
    ));
}

#[test]
fn a_damaged_table_of_signatures_strands_no_fact() {
    let folder = folder();
    append(&mut open(folder.path()).unwrap().store, "a", b"", 1);
    let (file, sql) = (
        folder.path().join("outbox.sqlite"),
        "SELECT rootpage FROM sqlite_schema WHERE name = 'signed'",
    );
    let page = open(folder.path()).unwrap().store.rows.pragma(sql).unwrap();
    let mut bytes = fs::read(&file).unwrap();
    bytes[(page as usize - 1) * LAYOUT.page_bytes as usize] ^= 1;
    fs::write(file, bytes).unwrap();

    let signatures = vec![Signature {
        object: Bytes::from("signed"),
        published_at: WallMs::new(1),
        expires_at: WallMs::new(2),
    }];
    let mut commit = Commit::default();
    commit.signatures.insert((1, 0), signatures.clone());
    open(folder.path()).unwrap().store.commit(&commit).unwrap();
    let drained = drain(&open(folder.path()).unwrap().store).unwrap();
    assert_eq!(drained[0].1.as_ref().unwrap().signatures, signatures);
}

#[test]
fn a_reading_adds_less_than_ten_kilobytes_to_the_log() {
    let folder = folder();
    let store = &mut open(folder.path()).unwrap().store;
    let lengths = [0, 1].map(|index| {
        append(store, "a", &[7; 36], 1);
        let signature = Signature {
            object: Bytes::from(vec![1; 400]),
            published_at: WallMs::new(1),
            expires_at: WallMs::new(2),
        };
        let mut commit = Commit::default();
        commit.signatures.insert((1, index), vec![signature]);
        store.commit(&commit).unwrap();
        drain(store).unwrap();
        wal_bytes(store.rows.path()).unwrap()
    });
    assert!(
        (1..10_000).contains(&(lengths[1] - lengths[0])),
        "{lengths:?}"
    );
}

#[test]
fn a_peek_writes_nothing() {
    let folder = folder();
    append(&mut open(folder.path()).unwrap().store, "a", b"", 1);
    let file = folder.path().join("outbox.sqlite");
    let before = fs::read(&file).unwrap();
    let totals = Folder::new(folder.path()).peek(|store| {
        assert!(!folder.path().join("outbox.sqlite-shm").exists());
        store.totals()
    });
    assert_eq!(totals.unwrap().waiting(), 1);
    assert!(fs::read(&file).unwrap() == before);
}

#[test]
fn a_peek_declines_an_outbox_that_is_open_or_needs_recovery() {
    let folder = folder();
    let peek = || Folder::new(folder.path()).peek(OutboxStore::totals);
    let mut opened = open(folder.path()).unwrap();
    assert_eq!(peek(), None);
    burst(&mut opened.store, &["a"], 1);
    drop(opened);
    assert_eq!(peek(), None, "only the journal has the fact");
    drop(open(folder.path()));
    assert_eq!(peek().unwrap().waiting(), 1);
    folder::mark_synced(&Folder::new(folder.path()), 2);
    assert_eq!(peek(), None, "a synced fact is missing");
}

/// What became of the facts after one flipped bit.
#[derive(Debug, Default)]
struct Fates {
    whole: u32,
    reported: u32,
    refused: u32,
}

/// Flips one bit of `name` in each of 400 copies of a folder with synced facts.
fn flip_bits(name: &str, is_closed: bool) -> Fates {
    let (original, image) = (folder(), folder());
    let mut opened = open(original.path()).unwrap();
    let mut facts = Vec::new();
    for number in 0..150_usize {
        let length = if number % 50 == 7 { 6000 } else { 60 };
        let (topic, payload) = (
            format!("topic/{}", number / 50),
            format!("{number:0length$}"),
        );
        append(&mut opened.store, &topic, payload.as_bytes(), 1);
        facts.push((topic, payload));
    }
    opened.store.sync().unwrap();
    let opened = (!is_closed).then_some(opened);
    let names = ["outbox.sqlite", "outbox.sqlite-wal", "outbox.synced"];
    let files = names.map(|name| fs::read(original.path().join(name)).unwrap_or_default());
    drop(opened);

    let target = &files[names.iter().position(|it| *it == name).unwrap()];
    let used = Vec::from_iter((0..target.len()).filter(|at| target[*at] != 0));
    let (mut rng, mut fates) = (Seed::new([1; 32]).fork(name), Fates::default());
    for _ in 0..400 {
        let page = LAYOUT.page_bytes;
        // The start of a page has its structure.
        let at = match rng.below(2) {
            0 => used[rng.below(used.len() as u64) as usize],
            _ => (rng.below(target.len() as u64 / page) * page + rng.below(120)) as usize,
        };
        let mut flipped = target.clone();
        flipped[at] ^= 1 << rng.below(8);
        fs::remove_file(image.path().join("outbox.sqlite-shm")).ok();
        for (file, content) in names.iter().zip(&files) {
            let content = if *file == name { &flipped } else { content };
            fs::write(image.path().join(file), content).unwrap();
        }
        let drained = open(image.path()).and_then(|opened| {
            let drained = drain(&opened.store).and_then(|it| Ok((it, opened.store.totals()?)));
            drained.map_err(|cause| opened.store.folder.error(&cause))
        });
        let (drained, totals) = match drained {
            Ok(drained) => drained,
            Err(error) => {
                assert!(
                    error.to_string().contains("outbox.sqlite"),
                    "byte {at}: {error}"
                );
                fates.refused += 1;
                continue;
            }
        };
        let mut expected = facts.iter();
        let whole = drained
            .iter()
            .filter_map(|(topic, row)| Some((topic, row.as_ref()?)));
        for (topic, row) in whole.clone() {
            let is_next = expected.any(|it| it.0 == *topic && it.1.as_bytes() == row.payload);
            assert!(is_next, "byte {at} has changed or repeated a fact");
        }
        assert_eq!(whole.count() as u64 + totals.set_aside, 150, "byte {at}");
        *(if totals.set_aside > 0 {
            &mut fates.reported
        } else {
            &mut fates.whole
        }) += 1;
    }
    println!("{name}: {fates:?}");
    fates
}

#[test]
fn a_flipped_bit_in_the_database_loses_nothing_in_silence() {
    let fates = flip_bits("outbox.sqlite", true);
    assert!(fates.reported > 100 && fates.refused > 0, "{fates:?}");
}

#[test]
fn a_flipped_bit_in_the_log_of_a_killed_process_loses_nothing_in_silence() {
    let fates = flip_bits("outbox.sqlite-wal", false);
    assert!(fates.reported > 300, "{fates:?}");
}

/// Makes the closing tallies, and returns the payloads that wait.
fn tallies(store: &OutboxStore) -> Vec<tidings::tally::Tally> {
    let queue = store.tally(WallMs::new(1 << 41), true).unwrap().remove(0);
    let load = Load {
        queue: queue.id,
        rows: queue.rows,
        bytes: usize::MAX,
    };
    let rows = store.load(&load).unwrap().into_iter().flatten();
    rows.map(|row| tidings::tally::Tally::decode(&row.payload).unwrap())
        .collect()
}

#[test]
fn a_tally_lists_dropped_and_damaged_facts_of_every_epoch() {
    let folder = folder();
    for epoch in [10, 20, 30] {
        let mut opened = open(folder.path()).unwrap();
        for _ in 0..3 {
            assert_eq!(
                try_append(&mut opened.store, "demo/a", b"\0", epoch),
                Appended::Stored
            );
        }
    }
    let Opened { mut store, .. } = open(folder.path()).unwrap();
    store.set_tally(1000).unwrap();
    let mut brief = entry("demo/a", b"\0", 40);
    brief.fact.ttl_ms = Some(5);
    assert_eq!(
        store.append(&brief, u64::MAX, false).unwrap(),
        Appended::HasTtl
    );
    // Only the last row of an earlier epoch is needed.
    for index in [1, 5, 8] {
        let sql = "UPDATE facts SET value = x'00' WHERE key = ?";
        let key = layout::key(1, index).cast_signed();
        assert_eq!(store.rows.connection().execute(sql, [key]), Ok(1));
    }
    assert_eq!(store.drop_topic("demo/a").unwrap(), 9);
    let [first, second] = tallies(&store).try_into().unwrap();
    let listed = second.ranges.iter().map(|it| (it.epoch, it.first, it.last));
    assert_eq!(
        Vec::from_iter(listed),
        [(1, 1, 1), (10, 1, 3), (20, 1, 2), (30, 1, 3)]
    );
    assert!(first.prev.is_none() && second.is_closed);
}

#[test]
fn a_damaged_book_never_starts_the_chain_again() {
    let folder = folder();
    let mut opened = open(folder.path()).unwrap();
    opened.store.set_tally(1000).unwrap();
    try_append(&mut opened.store, "demo/a", b"\0", 10);
    let connection = opened.store.rows.connection();
    assert_eq!(
        connection.execute("UPDATE books SET value = x'00'", []),
        Ok(1)
    );
    drop(opened);
    let error = open(folder.path()).unwrap_err().to_string();
    assert!(error.contains("its header is invalid"), "{error}");
}

#[test]
fn a_count_that_would_overflow_is_damage() {
    let folder = folder();
    let opened = open(folder.path()).unwrap();
    let mut totals = opened.store.totals().unwrap();
    totals.run = u64::MAX;
    opened.store.rows.apply(&totals.row()).unwrap();
    drop(opened);
    let error = open(folder.path()).unwrap_err().to_string();
    assert!(error.contains("its header is invalid"), "{error}");
}

#[test]
fn the_cuts_of_a_fact_reach_other_connections_and_leave_with_it() {
    let folder = folder();
    let mut store = open(folder.path()).unwrap().store;
    append(&mut store, "demo/a", b"photo", 1);
    append(&mut store, "demo/a", b"next", 1);
    let other = open(folder.path()).unwrap().store;
    let queue = other.find(0).unwrap().unwrap();
    assert_eq!(queue.cuts, 0);

    let mut commit = Commit::default();
    commit.held.push(Held {
        queue: queue.id,
        topic: queue.topic,
        cause: tidings::outbox::Cause::Cut,
        silent_until: WallMs::new(0),
        cuts: 3,
    });
    store.commit(&commit).unwrap();
    append(&mut store, "demo/a", b"last", 2);
    assert_eq!(other.find(0).unwrap().unwrap().cuts, 3);

    let mut commit = Commit::default();
    commit.removed.insert(queue.id, queue.rows.start + 1);
    store.commit(&commit).unwrap();
    assert_eq!(other.find(0).unwrap().unwrap().cuts, 0);
}
