//! Rows with several entries, and the step from format 1.

use std::ops::ControlFlow;

use proptest::prelude::*;
use tidings::crypto::{Profile, SecretKey};
use tidings::wire::{BatchTree, Body, Draft, Sealed};
use tidings::{PublicationHash, Rng, Seed};

use super::*;
use crate::sqlite::rows::Write;

fn random_bytes(rng: &mut Rng, length: usize) -> Vec<u8> {
    (0..length).map(|_| rng.next_u64() as u8).collect()
}

/// A plain publication of a stream whose topics take turns.
pub(super) fn draft<'a>(number: u64, topics: &'a [String], payload: &'a [u8]) -> Draft<'a> {
    let (round, index) = (number / topics.len() as u64, number % topics.len() as u64);
    Draft {
        realm: realm(),
        topic: &topics[index as usize],
        publisher: NodeId::new([1; 32]),
        epoch: Some(1_800_000_000_000_000 + index),
        seq: 1 + round,
        published_at: WallMs::new(1_800_000_000_000 + number / 100),
        ttl_ms: None,
        one: false,
        body: Body::Payload(payload),
    }
}

/// Returns the entries after `last` that a station makes of one batch, or of one single signature.
pub(super) fn sign(last: u64, drafts: &[Draft<'_>]) -> Vec<(Entry, Option<Rank>)> {
    let key = SecretKey::from_seed([1; 32]);
    let encode = |draft: &Draft<'_>| {
        let mut tbs = Vec::new();
        draft.encode_tbs(Profile::ED25519, &mut tbs);
        tbs
    };
    let all: Vec<_> = drafts.iter().map(encode).collect();
    let tree = BatchTree::new(all.iter().map(|tbs| PublicationHash::of_tbs(tbs)));
    let batch = tree.map(|tree| tree.sign(&key).unwrap());
    let entry = |(index, draft): (usize, &Draft<'_>)| {
        let time = draft.published_at.as_millis().to_be_bytes();
        let mut bytes = [&[2][..], &time, &time].concat();
        match &batch {
            Some(batch) => batch.write_object(index, &all[index], &mut bytes),
            None => draft.sign(&key, &mut bytes).unwrap(),
        }
        let entry = Entry {
            number: last + 1 + index as u64,
            stored_at: draft.published_at,
            topic: draft.topic.into(),
            bytes: bytes.into(),
        };
        (entry, rank(1, draft.seq))
    };
    drafts.iter().enumerate().map(entry).collect()
}

/// Appends four full batches in each commit, with random payloads of 256 bytes.
fn stream(store: &mut LogStore, commits: u64, topics: usize) -> Vec<Entry> {
    let topics: Vec<_> = (0..topics).map(|n| format!("demo/topic/{n}")).collect();
    let (mut rng, mut all) = (Seed::new([1; 32]).fork("payloads"), Vec::new());
    for _ in 0..commits {
        let mut request = idle();
        for _ in 0..4 {
            let last = store.extent().last + request.entries.len() as u64;
            let payloads =
                [(); 128].map(|()| [vec![0x59, 1, 0], random_bytes(&mut rng, 256)].concat());
            let drafts = (last..).zip(&payloads);
            let drafts = drafts.map(|(number, payload)| draft(number, &topics, payload));
            request.entries.extend(sign(last, &Vec::from_iter(drafts)));
        }
        all.extend(request.entries.iter().map(|(entry, _)| entry.clone()));
        commit(store, request);
    }
    all
}

fn read_all(store: &mut LogStore, filter: Option<&str>) -> Vec<Entry> {
    undamaged(pages(store, whole(store, filter, false)))
}

/// Returns the key and the value of each row of entries.
fn entry_rows(store: &LogStore) -> Vec<(u64, Vec<u8>)> {
    let sql = "SELECT key, value FROM entries";
    let mut statement = store.rows.connection().prepare(sql).unwrap();
    let rows = statement.query_map([], |row| Ok((row.get::<_, i64>(0)? as u64, row.get(1)?)));
    rows.unwrap().map(Result::unwrap).collect()
}

#[test]
fn a_stream_takes_little_more_than_its_payloads() {
    for (topics, most) in [(1, 400), (1000, 480)] {
        let (_folder, mut store) = new_store();
        let entries = stream(&mut store, 24, topics);
        assert!(entries[0].bytes.len() > 750);
        let each = store.extent().bytes / entries.len() as u64;
        assert!(each <= most, "{each} bytes on {topics} topics");
        assert!(read_all(&mut store, None) == entries);
    }
}

#[test]
fn a_replay_of_one_topic_reads_only_pages_with_its_own_entries() {
    let (_folder, mut store) = new_store();
    let mut entries = stream(&mut store, 8, 100);
    entries.retain(|entry| *entry.topic == *"demo/topic/0");
    let mut before = 0;
    for (key, value) in entry_rows(&store) {
        // SQLite's file format keeps a record of up to 4,061 bytes in its page. Its header has 4.
        assert!(value.len() <= 4057);
        let is_inside = |entry: &Entry| (before + 1..=key).contains(&entry.number);
        if !entries.iter().any(is_inside) {
            execute(&store, &format!("DELETE FROM entries WHERE key = {key}"));
        }
        before = key;
    }
    assert_eq!(entry_rows(&store).len(), entries.len());
    let read = Read {
        // A further page would begin by looking at the next entry.
        max_bytes: usize::MAX,
        ..whole(&store, Some("demo/topic/0"), false)
    };
    assert!(undamaged(pages(&mut store, read)) == entries);
}

#[test]
fn a_damaged_pack_costs_only_its_own_entries() {
    let (_folder, mut store) = new_store();
    let mut entries = stream(&mut store, 1, 1);
    let rows = entry_rows(&store);
    let lost = rows[2].0 + 1..=rows[3].0;
    assert!((2..32).contains(&lost.clone().count()), "{lost:?}");
    let sql = format!(
        "UPDATE entries SET value = x'00' WHERE key = {}",
        lost.end()
    );
    execute(&store, &sql);
    let read = whole(&store, None, false);
    let pages = pages(&mut store, read);
    let damaged = pages.iter().filter(|page| page.is_damaged);
    assert!(
        damaged
            .map(|page| page.entries[0].number)
            .eq([lost.end() + 1])
    );
    entries.retain(|entry| !lost.contains(&entry.number));
    assert!(pages.into_iter().flat_map(|page| page.entries).eq(entries));
}

#[test]
fn a_pack_stays_until_its_last_entry_is_removed() {
    let (_folder, mut store) = new_store();
    append(&mut store, 5, 10);
    append(&mut store, 5, 10);
    for (first, rows) in [(3, 2), (5, 2), (6, 1), (10, 1), (11, 0)] {
        settle(&mut store, 10 * first, u64::MAX);
        assert!(numbers(&mut store, None, false).into_iter().eq(first..=10));
        assert_eq!(entry_rows(&store).len(), rows);
    }
}

#[test]
fn rows_beyond_the_end_of_a_torn_copy_never_pass_for_new_entries() {
    let (folder, mut store) = new_store();
    append(&mut store, 2, 10);
    let early = store.log.disk.meta.row();
    for _ in 0..3 {
        append(&mut store, 4, 10);
    }
    store.rows.apply(&early).unwrap();
    let folder = crash_image(folder.path());
    let mut store = open(folder.path());
    append(&mut store, 5, 1);
    append(&mut store, 9, 1);
    let expected = (1..=16).map(|number| entry(number, if number > 2 { 1 } else { 10 }));
    assert!(read_all(&mut store, None).into_iter().eq(expected));
}

#[test]
fn a_pack_has_the_documented_layout() {
    let (_folder, mut store) = new_store();
    let mut request = next_entries(&store, 3, 2);
    let [first, second, third] = &mut request.entries[..] else {
        panic!("three entries");
    };
    (second.0.stored_at, second.0.bytes) = (first.0.stored_at, first.0.bytes.clone());
    third.0.bytes = "demo/t3".into();
    commit(&mut store, request);
    let sql = "SELECT hex(value) FROM entries WHERE key = 3";
    let connection = store.rows.connection();
    let row: String = connection.query_row(sql, [], |row| row.get(0)).unwrap();
    // The checksum comes from Python's `zlib.crc32`.
    let expected = "512959A8 000000000000000A FFFF 03 \
        800002 0007 64656D6F2F7431 0002 0101 \
        000002 0007 64656D6F2F7432 \
        800003 000000000000001E 0007 64656D6F2F7433 FFFF";
    assert_eq!(row, expected.replace(' ', ""));
}

#[test]
fn a_log_of_format_1_is_whole_wherever_a_kill_ends_its_first_append() {
    const FRAME_BYTES: usize = 24 + 4096;
    let format = |store: &LogStore| store.rows.pragma("PRAGMA user_version").unwrap();
    let (folder, mut store) = new_store();
    // A commit of one entry writes the row of format 1.
    for _ in 0..50 {
        append(&mut store, 1, 300);
    }
    drop(store);
    let store = open(folder.path());
    let connection = store.rows.connection();
    connection.execute_batch("PRAGMA user_version = 1").unwrap();
    drop(store);

    let mut store = open(folder.path());
    settle(&mut store, 11, u64::MAX);
    assert_eq!(format(&store), 1);
    let old_rows = entry_rows(&store);
    append(&mut store, 50, 300);
    assert!(entry_rows(&store).starts_with(&old_rows));
    let wal_in = |folder: &Path| file_in(folder).with_extension("sqlite-wal");
    let wal = fs::read(wal_in(folder.path())).unwrap();
    for length in (0..wal.len()).step_by(FRAME_BYTES / 2).chain([wal.len()]) {
        let image = crash_image(folder.path());
        fs::write(wal_in(image.path()), &wal[..length]).unwrap();
        let mut store = open(image.path());
        let (version, last) = if length < wal.len() {
            (1, 50)
        } else {
            (3, 100)
        };
        assert_eq!(format(&store), version);
        append(&mut store, 10, 300);
        assert_eq!(format(&store), 3);
        let expected = (2..=last + 10).map(|number| entry(number, 300));
        assert!(read_all(&mut store, None).into_iter().eq(expected));
    }
}

/// Returns up to six batches of any size, whose publications differ in every field.
fn mixed_entries(rng: &mut Rng) -> Vec<(Entry, Option<Rank>)> {
    let name = |length| format!("demo/{}", "t".repeat(length));
    let topics = [1, 1, 2, 30, 300].map(name);
    let topics = &topics[..=rng.below(5) as usize];
    let mut entries = Vec::new();
    for _ in 0..=rng.below(6) {
        let (count, longest) = (1 << rng.below(8), 10 << rng.below(11));
        let mut payloads = vec![Vec::new(); rng.between(1, count) as usize];
        for payload in &mut payloads {
            let length = rng.below(longest) as usize;
            *payload = random_bytes(rng, length);
        }
        let vary = |ct| {
            let plain = draft(rng.below(1000), topics, ct);
            let sealed = Body::Sealed(Sealed {
                ct,
                nonce: &[3; 12],
                key_id: &[4; 8],
                scheme: 1,
            });
            Draft {
                epoch: plain.epoch.filter(|_| rng.below(9) > 0),
                ttl_ms: (rng.below(4) == 0).then_some(5000),
                body: [plain.body, sealed][rng.below(2) as usize],
                ..plain
            }
        };
        let drafts: Vec<_> = payloads.iter().map(Vec::as_slice).map(vary).collect();
        entries.extend(sign(entries.len() as u64, &drafts));
    }
    entries
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 48,
        max_shrink_iters: 0,
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_contents_come_back_unchanged(seed: [u8; 32]) {
        let rng = &mut Seed::new(seed).fork("packs");
        let mut entries = mixed_entries(rng);
        for (entry, _) in &mut entries {
            let mut bytes = entry.bytes.to_vec();
            let at = rng.below(bytes.len() as u64) as usize;
            match rng.below(20) {
                0 => bytes[at] ^= 1 << rng.below(8),
                1 => bytes.truncate(at),
                2 => entry.topic = "".into(),
                _ => {}
            }
            entry.bytes = bytes.into();
        }
        let (_folder, mut store) = new_store();
        commit(&mut store, Commit { entries: entries.clone(), ..idle() });
        let read = Read { max_bytes: 100 << rng.below(12), ..whole(&store, None, false) };
        let expected = entries.into_iter().map(|(entry, _)| entry);
        assert!(undamaged(pages(&mut store, read)).into_iter().eq(expected));
    }

    #[test]
    fn a_malformed_row_yields_no_number_beyond_its_key(seed: [u8; 32]) {
        let rng = &mut Seed::new(seed).fork("packs");
        for write in packing::pack(&mixed_entries(rng)).0 {
            let Write::Put(_, key, value) = write else {
                panic!("a pack is a row");
            };
            for _ in 0..20 {
                let mut body = value[4..].to_vec();
                let reach = [16, 200, body.len()][rng.below(3) as usize].min(body.len());
                body[rng.below(reach as u64) as usize] = rng.next_u64() as u8;
                body.truncate(rng.below(4 * body.len() as u64) as usize);
                let from = key - rng.below(key.min(4));
                let mut next = from;
                packing::unpack(key, &body, from, |entry| {
                    next = entry.to_entry(next).number + 1;
                    ControlFlow::Continue(())
                });
                assert!(next <= key + 1);
            }
        }
    }
}
