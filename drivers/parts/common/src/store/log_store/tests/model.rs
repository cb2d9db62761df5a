//! Compares the store with a list of entries.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use tidings::topic::matches;

use super::*;

const FILTERS: [Option<&str>; 8] = [
    None,
    Some("**"),
    Some("demo/1/**"),
    Some("demo/**"),
    Some("demo/1/1"),
    Some("demo/*/2"),
    Some("demo/2/*"),
    Some("demo/none"),
];

/// The number of a publisher's newest last value on a topic, and its greatest rank.
type Newest = (u64, (u64, u64));

#[derive(Default)]
struct Model {
    /// Every entry, also the removed ones.
    entries: Vec<Entry>,
    removed: u64,
    ranks: BTreeMap<(Arc<str>, NodeId), Newest>,
    last_values: BTreeMap<Arc<str>, u64>,
    state: Bytes,
}

impl Model {
    fn append(&mut self, entry: &Entry, rank: Option<Rank>) {
        let mut is_last = !entry.topic.is_empty();
        if let Some(rank) = rank {
            let (key, new) = (
                (entry.topic.clone(), rank.publisher),
                (rank.epoch, rank.seq),
            );
            let kept = self.ranks.get(&key).filter(|old| old.0 > self.removed);
            let old = kept.map(|old| old.1);
            is_last = old < Some(new);
            if is_last {
                self.ranks.insert(key, (entry.number, new));
            }
        }
        if is_last {
            self.last_values.insert(entry.topic.clone(), entry.number);
        }
        self.entries.push(entry.clone());
    }

    fn read(&self, read: &Read) -> Vec<Entry> {
        let is_wanted = |entry: &&Entry| {
            let filter = read.filter.as_deref();
            (entry.topic.is_empty() || filter.is_none_or(|filter| matches(filter, &entry.topic)))
                && (!read.last_values || self.last_values.get(&entry.topic) == Some(&entry.number))
        };
        let range = &self.entries[read.after as usize..read.until as usize];
        range.iter().filter(is_wanted).cloned().collect()
    }

    fn time(&self, number: u64) -> Option<WallMs> {
        let index = number.checked_sub(1)?;
        Some(self.entries.get(index as usize)?.stored_at)
    }

    fn check(&self, contents: &Contents) {
        let last = self.entries.len() as u64;
        let expected = Extent {
            removed: self.removed,
            removed_at: self.time(self.removed).unwrap_or_default(),
            oldest_at: self.time(self.removed + 1),
            last,
            last_at: self.time(last).unwrap_or_default(),
            bytes: contents.extent.bytes,
        };
        assert_eq!((contents.extent, &contents.state), (expected, &self.state));
    }
}

fn random_commit(model: &Model, random: &mut impl FnMut(u64) -> u64) -> Commit {
    let last = model.entries.len() as u64;
    let mut now = model.time(last).map_or(1, WallMs::as_millis);
    let remove_before = WallMs::new([0, 0, random(now), now + 1][random(7) as usize / 2]);
    let (count, bytes) =
        [(1, 9), (30, 99), (300, 3000), (4500, 9), (9, 900_000)][random(5) as usize];
    let topics = [3, 40][random(2) as usize];
    let entries = (last + 1..=last + random(count + 1)).map(|number| {
        now += random(3);
        let is_marker = random(50) == 0;
        let topic = format!("demo/{}/{}", random(topics), random(3));
        let entry = Entry {
            stored_at: WallMs::new(now),
            topic: if is_marker { "".into() } else { topic.into() },
            ..entry(number, random(bytes) as usize)
        };
        let rank = rank(random(3), number + random(200)).map(|rank| Rank {
            epoch: number / 3000 + random(20) / 19,
            ..rank
        });
        (entry, rank.filter(|_| !is_marker && random(9) > 0))
    });
    Commit {
        entries: entries.collect(),
        state: (random(3) == 0).then(|| vec![random(2) as u8; random(6000) as usize].into()),
        remove_before,
        max_bytes: if random(6) == 0 { 1 << 20 } else { u64::MAX },
        usage: None,
    }
}

fn check_commit(store: &mut LogStore, model: &mut Model, request: Commit) {
    let before = store.extent();
    let extent = commit(store, request.clone());
    for (entry, rank) in &request.entries {
        model.append(entry, *rank);
    }
    model.state = request.state.unwrap_or_else(|| model.state.clone());
    assert!((before.removed..=before.last).contains(&extent.removed));
    if before
        .oldest_at
        .is_some_and(|at| at < request.remove_before)
    {
        assert!(extent.removed > before.removed);
    }
    if request.max_bytes == u64::MAX && extent.removed > before.removed {
        assert!(extent.removed_at < request.remove_before);
    }
    model.removed = extent.removed;
}

fn check_reads(store: &mut LogStore, model: &Model, random: &mut impl FnMut(u64) -> u64) {
    let Extent { removed, last, .. } = store.extent();
    let after = removed + random(2) * random(last - removed + 1);
    let filter = FILTERS[random(8) as usize];
    let mut read = Read {
        after,
        until: last - random(2) * random(last - after + 1),
        max_bytes: 100 << random(12),
        ..whole(store, filter, false)
    };
    for last_values in [false, true] {
        read.last_values = last_values;
        assert!(
            undamaged(pages(store, read.clone())) == model.read(&read),
            "{read:?}"
        );
    }

    let since = random(store.extent().last_at.as_millis() + 3);
    let older = model
        .entries
        .iter()
        .filter(|entry| entry.stored_at.as_millis() < since);
    let located = locate(store, after, since, filter);
    assert_eq!(located.after, after.max(older.count() as u64));
    let matching = model.entries[located.after as usize..]
        .iter()
        .filter(|entry| {
            !entry.topic.is_empty() && filter.is_some_and(|filter| matches(filter, &entry.topic))
        });
    let matching: Vec<_> = matching.map(|entry| entry.number).collect();
    // These logs are too short for the count to stop early.
    assert_eq!(located.count, matching.len() as u64);
    assert_eq!(located.until, *matching.last().unwrap_or(&located.after));
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 12,
        max_shrink_iters: 0,
        ..ProptestConfig::default()
    })]

    #[test]
    fn the_store_behaves_like_a_list_across_restarts_and_crashes(seed: [u8; 32]) {
        let mut rng = tidings::Seed::new(seed).fork("store");
        let mut random = |bound: u64| rng.below(bound);
        let (mut folder, mut store) = new_store();
        let (mut model, id) = (Model::default(), store.contents().id);
        for _ in 0..30 {
            let request = random_commit(&model, &mut random);
            check_commit(&mut store, &mut model, request);
            if random(5) == 0 {
                let image = (random(2) == 0).then(|| crash_image(folder.path()));
                drop(store);
                folder = image.unwrap_or(folder);
                store = open(folder.path());
            }
            model.check(&store.contents());
            assert_eq!(store.contents().id, id);
            check_reads(&mut store, &model, &mut random);
        }
    }
}

#[test]
fn a_crash_at_any_point_of_a_sweep_keeps_the_last_values_and_the_ranks() {
    for (seed, max_buckets) in [(1, 5), (2, 30), (3, buckets::MAX_CACHED)] {
        let mut rng = tidings::Seed::new([seed; 32]).fork("sweep");
        let mut random = |bound: u64| rng.below(bound);
        let (mut folder, mut store) = new_store();
        let mut model = Model::default();
        for step in 0..300 {
            let last = store.extent().last;
            let most = [3, 100][random(2) as usize];
            let mut request = next_entries(&store, random(most), 1);
            // The table grows and shrinks in turn.
            let topics = [400, 400, 3][step / 60 % 3];
            for (entry, old) in &mut request.entries {
                entry.topic = format!("demo/{}", random(topics)).into();
                *old = rank(random(2), entry.number + random(2000)).filter(|_| random(9) > 0);
            }
            request.remove_before = WallMs::new(10 * last.saturating_sub(1000 + random(3000)));
            store.log.max_buckets = max_buckets;
            check_commit(&mut store, &mut model, request);
            assert!(store.log.last_values.as_ref().unwrap().buckets.cached() <= max_buckets);
            if random(3) > 0 {
                continue;
            }
            store.rows.checkpoint();
            let image = crash_image(folder.path());
            let mut recovered = open(image.path());
            recovered.log.max_buckets = max_buckets;
            let read = whole(&recovered, None, true);
            let found = undamaged(pages(&mut recovered, read.clone()));
            assert!(found == model.read(&read), "seed {seed}, step {step}");
            if random(8) == 0 {
                (store, folder) = (recovered, image);
            }
        }
    }
}

#[test]
fn a_copy_stays_behind_another_publishers_last_value() {
    let (_folder, mut store) = new_store();
    for (number, rank) in (1..).zip([rank(1, 5), rank(2, 1), rank(1, 3), rank(1, 5)]) {
        let entry = Entry {
            topic: "demo/t".into(),
            ..entry(number, 1)
        };
        let entries = vec![(entry, rank)];
        commit(&mut store, Commit { entries, ..idle() });
        assert_eq!(numbers(&mut store, None, true), [number.min(2)]);
    }
    settle(&mut store, 21, u64::MAX);
    assert_eq!(numbers(&mut store, None, true), [0; 0]);
}

#[test]
fn entries_that_do_not_continue_the_log_are_refused() {
    let (_folder, mut store) = new_store();
    let before = append(&mut store, 2, 1);
    for number in [2, 4] {
        let entries = vec![(entry(number, 1), None)];
        assert!(!try_commit(&mut store, Commit { entries, ..idle() }));
        assert_eq!(store.extent(), before);
    }
    assert_eq!(append(&mut store, 1, 1).last, 3);
}
