//! A history on its way between a store and an external log.

use tidings::backbone::Entry;
use tidings::crypto::SecretKey;
use tidings::internal::backbone::{LogReader, LogWriter, Piece, StreamReader, StreamWriter};
use tidings::store::{Event, MemoryStore, Request, Retention};
use tidings::{Duration, RunId, Seed, Start, WallMs};

use super::MAX_ENTRY;
use super::cluster::BackboneCluster;
use crate::common::{Fact, at, open, realm, words};
use crate::mesh::kept::restores::last_values_of;

fn time(seconds: u64) -> WallMs {
    at(1000 * seconds).wall
}

fn fact(seconds: u64, seq: u64) -> Piece {
    Piece::Publication(
        time(seconds),
        Fact::numbered(seq)
            .sign(&SecretKey::from_seed([1; 32]))
            .into(),
    )
}

fn to_store(pieces: &[Piece]) -> MemoryStore {
    let (mut store, mut writer) = (MemoryStore::new(0), LogWriter::new(Retention::default()));
    let mut commits = Vec::from_iter(pieces.iter().flat_map(|piece| writer.push(piece)));
    commits.push(writer.flush());
    for request in commits.into_iter().map(Request::Commit) {
        store.check(&request).unwrap();
        store.serve(request);
    }
    store
}

fn from_store(mut store: MemoryStore) -> Vec<Piece> {
    store.max_work = 7;
    let mut reader = LogReader::new(&store.contents()).unwrap();
    let mut pieces = Vec::from_iter(reader.first_piece());
    while let Some(read) = reader.next_read() {
        let Event::Read(page) = store.serve(Request::Read(read)) else {
            panic!("a page is expected");
        };
        pieces.extend(reader.handle_page(&page));
    }
    pieces.extend(reader.last_piece(time(1000)));
    pieces
}

fn to_stream(pieces: &[Piece]) -> Vec<Entry> {
    let mut writer = StreamWriter::new(RunId::new([1; 8]), MAX_ENTRY);
    let mut entries = Vec::from_iter(pieces.chunks(50).flat_map(|page| writer.write(page)));
    assert!(entries.iter().all(|entry| entry.bytes.len() <= MAX_ENTRY));
    entries.split_off(writer.is_cut().into())
}

fn from_stream(entries: &[Entry]) -> Vec<Piece> {
    let mut reader = StreamReader::new(realm(), &Seed::new([0; 32]));
    Vec::from_iter(entries.iter().flat_map(|entry| reader.read(entry)))
}

#[test]
fn times_holes_and_removals_survive_both_kinds_of_log() {
    let mut pieces = vec![Piece::Removed(time(1)), Piece::Hole(time(1))];
    pieces.extend((1..=80).map(|seq| fact(2 + seq / 40, seq)));
    pieces.extend([Piece::Hole(time(9)), fact(9, 90), Piece::Hole(time(12))]);
    for start in 0..3 {
        let pieces = &pieces[start..];
        assert_eq!(from_store(to_store(pieces)), pieces);
        assert_eq!(from_stream(&to_stream(pieces)), pieces);
    }
}

#[test]
fn damage_and_an_unkept_time_in_a_store_become_holes() {
    let mut store = to_store(&[1, 2, 3, 4].map(|seq| fact(seq, seq)));
    store.damage(2);
    store.damage(4);
    let expected = |end| {
        [
            fact(1, 1),
            Piece::Hole(time(3)),
            fact(3, 3),
            Piece::Hole(time(end)),
        ]
    };
    assert_eq!(from_store(store.clone()), expected(4));
    store.serve(Request::Commit(store.contents().mark_unkept().unwrap()));
    assert_eq!(from_store(store), expected(1000));
}

#[test]
fn the_mark_of_a_copy_becomes_a_hole() {
    let mut store = to_store(&[fact(1, 1)]);
    store.serve(Request::Commit(store.contents().mark_copy().unwrap()));
    assert_eq!(from_store(store), [fact(1, 1), Piece::Hole(time(1000))]);
}

#[test]
fn a_store_doubts_the_last_values_before_a_hole_of_its_stream() {
    let hole = Piece::Hole(time(2));
    for (pieces, has_gap) in [
        ([fact(1, 1), hole.clone(), hole.clone()], true),
        ([hole.clone(), fact(3, 1), hole], false),
    ] {
        let words = last_values_of(to_store(&pieces));
        assert_eq!(words.contains(&"gap".into()), has_gap, "{words:?}");
    }
}

#[test]
fn junk_forgeries_and_missing_entries_in_a_stream_become_holes_and_copies_go() {
    let mut entries = to_stream(&[fact(1, 1), fact(2, 2), fact(3, 3), fact(4, 4), fact(5, 1)]);
    entries[2].bytes = "junk".into();
    let mut forged = entries[3].bytes.to_vec();
    *forged.last_mut().unwrap() ^= 1;
    entries[3].bytes = forged.into();
    entries.remove(4);
    let holes = [2, 3, 5].map(|seconds| Piece::Hole(time(seconds)));
    assert_eq!(from_stream(&entries), [&[fact(1, 1)][..], &holes].concat());
    let blank = Vec::from_iter(entries.iter().map(StreamReader::is_blank));
    assert_eq!(blank, [true, false, false, false, false]);
}

#[test]
fn a_loss_at_the_start_of_a_stream_is_a_gap_only_for_the_readers_that_it_concerns() {
    let losses: [fn(WallMs) -> Piece; 2] = [Piece::Hole, Piece::Removed];
    for (loss, concerns_oldest) in losses.into_iter().zip([true, false]) {
        let mut cluster = BackboneCluster::configured(1, &[0], |config| {
            config.keep_on_backbone(realm(), Duration::from_secs(3600))
        });
        let until = cluster.net.now().wall.saturating_sub(60_000);
        for entry in to_stream(&[loss(until)]) {
            cluster.log.last = entry.sequence;
            cluster.log.entries.insert(entry.sequence, entry);
        }
        for (start, has_gap) in [
            (Start::Oldest, concerns_oldest),
            (Start::Time(until.saturating_sub(10_000)), true),
            (Start::Time(until.saturating_add(10_000)), false),
        ] {
            let reader = cluster.reader(&[1], open().history(start));
            let expected = &["gap", "caught_up"][usize::from(!has_gap)..];
            assert_eq!(words(&cluster.items(reader)), expected, "{start:?}");
        }
    }
}
