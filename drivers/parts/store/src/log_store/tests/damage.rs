//! Flipped bits and lost rows.

use super::*;

/// Each kind of read that the sweep compares.
const READS: [(Option<&str>, bool); 3] = [(None, false), (Some("demo/t1"), false), (None, true)];

/// Checks that the pages have only right entries, and that each omission is reported in its place.
fn check_pages(pages: &[Page], expected: &[Entry]) {
    let mut rest = expected;
    for page in pages {
        let wanted;
        (wanted, rest) = rest.split_at(rest.partition_point(|entry| entry.number <= page.through));
        if page.is_damaged {
            assert!(wanted.ends_with(&page.entries));
        } else {
            assert!(wanted == page.entries);
        }
    }
}

/// Returns a small file with rows in every table, a journal, an overflow page and an interior page.
fn small_file() -> (TempDir, Vec<u8>) {
    let (folder, mut store) = new_store();
    append(&mut store, 4076, 0);
    append(&mut store, 30, 200);
    settle(&mut store, 40_771, u64::MAX);
    // A large removal empties the journal, so the last entry follows it.
    append(&mut store, 1, 4200);
    let state = Some(Bytes::from_static(b"state"));
    commit(&mut store, Commit { state, ..idle() });
    store.rows.checkpoint();
    assert!(store.log.disk.meta.has_journal());
    let content = fs::read(file_in(folder.path())).unwrap();
    drop(store);
    (folder, content)
}

/// Flips one bit in every `step`th byte, and every bit of the bytes that `is_dense` selects.
fn sweep(step: usize, is_dense: impl Fn(usize) -> bool) {
    let (folder, good) = small_file();
    let (folder, path) = (folder.path(), file_in(folder.path()));
    let mut store = open(folder);
    let contents = store.contents();
    let expected = READS.map(|(filter, last_values)| {
        let read = whole(&store, filter, last_values);
        (read.clone(), undamaged(pages(&mut store, read)))
    });
    drop(store);

    let (mut refused, mut reported, mut harmless, mut stuck) = (0, 0, 0, 0);
    let is_chosen = |bit: &usize| is_dense(bit / 8) || bit.is_multiple_of(8 * step + 1);
    for bit in (0..8 * good.len()).filter(is_chosen) {
        let mut content = good.clone();
        content[bit / 8] ^= 1 << (bit % 8);
        fs::write(&path, &content).unwrap();
        println!("byte {}, bit {}", bit / 8, bit % 8);
        let Ok(mut store) = try_open(folder) else {
            assert!(fs::read(&path).unwrap() == content);
            refused += 1;
            continue;
        };
        let mut found = store.contents();
        found.extent.bytes = contents.extent.bytes;
        assert_eq!(found, contents);
        let mut is_damaged = false;
        for (read, entries) in &expected {
            let pages = pages(&mut store, read.clone());
            check_pages(&pages, entries);
            is_damaged |= pages.iter().any(|page| page.is_damaged);
        }
        let located = locate(&mut store, 4077, 40_900, Some("demo/t1"));
        assert!(located.after == 4089 || (is_damaged && located.after < 4089));
        let counted = (located.after + 1..=located.until).filter(|number| number % 5 == 1);
        assert_eq!(located.count, counted.count() as u64);
        *(if is_damaged {
            &mut reported
        } else {
            &mut harmless
        }) += 1;

        // The new entry is an old copy, so the last values stay unless they are reported.
        let request = Commit {
            entries: vec![(entry(4108, 1), rank(1, 1))],
            remove_before: WallMs::new(40_901),
            ..idle()
        };
        if try_commit(&mut store, request) {
            // Damaged entries wait for the first intact one behind them.
            let Extent { removed, .. } = store.extent();
            assert!(removed == 4090 || (is_damaged && removed < 4090));
            let read = whole(&store, None, true);
            let kept = expected[2]
                .1
                .iter()
                .filter(|entry| entry.number > read.after);
            let kept: Vec<_> = kept.cloned().collect();
            let pages = pages(&mut store, read);
            if pages.iter().all(|page| !page.is_damaged) {
                assert!(undamaged(pages) == kept);
            }
        } else {
            stuck += 1;
        }
        drop(store);
        fs::remove_file(path.with_extension("sqlite-wal")).ok();
    }
    println!("{refused} refused, {reported} reported, {harmless} harmless, {stuck} stop commits");
    assert!(refused > 0 && reported > 0 && harmless > 0);
    assert!(stuck < reported);
}

#[test]
fn a_flipped_bit_is_refused_reported_or_harmless() {
    // The start of a page has its type and its number of rows.
    sweep(41, |byte| matches!(byte % 4096, 0 | 4));
}

#[test]
#[ignore = "takes minutes"]
fn a_flipped_bit_in_any_byte_is_refused_reported_or_harmless() {
    sweep(1, |byte| byte < 128 || byte % 4096 < 64);
}

#[test]
fn damaged_entries_cost_only_themselves() {
    let (_folder, mut store) = new_store();
    // Each commit gives its entry a row of its own.
    for _ in 0..100 {
        append(&mut store, 1, 10);
    }
    execute(
        &store,
        "UPDATE entries SET value = x'00' WHERE key IN (1, 50, 100)",
    );
    execute(&store, "DELETE FROM entries WHERE key = 51");
    // This ends a span that contains the damage.
    append(&mut store, 4100, 10);
    for filter in [None, Some("demo/*")] {
        let read = whole(&store, filter, false);
        let pages = pages(&mut store, read);
        let damaged = pages.iter().filter(|page| page.is_damaged);
        assert!(damaged.map(|page| page.entries[0].number).eq([2, 52, 101]));
        assert_eq!(
            pages.iter().map(|page| page.entries.len()).sum::<usize>(),
            4196
        );
    }
    assert_eq!(locate(&mut store, 0, 510, None).after, 49);
    assert_eq!(locate(&mut store, 0, 530, None).after, 52);

    // The damaged entries may be as young as the one behind them.
    for (remove_before, removed) in [(500, 49), (520, 49), (521, 52)] {
        settle(&mut store, remove_before, u64::MAX);
        let extent = store.extent();
        assert_eq!(
            (extent.removed, extent.removed_at),
            (removed, WallMs::new(10 * removed))
        );
    }
    settle(&mut store, 2000, u64::MAX);
    assert_eq!(numbers(&mut store, None, false).len(), 4001);
}

#[test]
fn a_lost_span_costs_nothing() {
    let (_folder, mut store) = new_store();
    append(&mut store, 8300, 0);
    execute(&store, "DELETE FROM spans WHERE key = 4096");
    assert_eq!(numbers(&mut store, Some("demo/t1"), false).len(), 1660);
    assert_eq!(locate(&mut store, 0, 0, Some("demo/t1")).count, 1660);
}

#[test]
fn lost_ranks_and_marks_are_reported_until_their_entries_are_gone() {
    for table in ["buckets", "marks"] {
        let (folder, mut store) = new_store();
        append(&mut store, 10, 1);
        // A store that has these rows in memory would replace them.
        drop(store);
        let mut store = open(folder.path());
        execute(&store, &format!("DELETE FROM {table}"));
        append(&mut store, 1, 1);
        let read = whole(&store, None, true);
        let pages = pages(&mut store, read);
        assert_eq!(pages.iter().filter(|page| page.is_damaged).count(), 1);
        assert_eq!(pages.last().unwrap().entries.last(), Some(&entry(11, 1)));
        settle(&mut store, u64::MAX, u64::MAX);
        append(&mut store, 6, 1);
        assert_eq!(numbers(&mut store, None, true), [13, 14, 15, 16, 17]);
    }
}

#[test]
fn the_retention_gets_past_a_destroyed_page() {
    let (folder, mut store) = new_store();
    append(&mut store, 2000, 500);
    drop(store);
    let path = file_in(folder.path());
    let mut content = fs::read(&path).unwrap();
    content[50 * 4096..51 * 4096].fill(0);
    fs::write(&path, content).unwrap();

    let mut store = open(folder.path());
    let read = whole(&store, None, false);
    let pages = pages(&mut store, read);
    check_pages(
        &pages,
        &(1..=2000)
            .map(|number| entry(number, 500))
            .collect::<Vec<_>>(),
    );
    let count: usize = pages.iter().map(|page| page.entries.len()).sum();
    assert!((1992..2000).contains(&count), "{count}");
    settle(&mut store, 19_901, u64::MAX);
    append(&mut store, 10, 500);
    assert!(numbers(&mut store, None, false).into_iter().eq(1991..=2010));
    assert!(store.extent().bytes < 200 << 10, "{:?}", store.extent());
}
