//! The copy of an open log, and the check of a closed one.

use std::fs::File;
use std::io::Write;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use super::*;
use crate::data;
use crate::store_threads::{Queue, Work};

const ENTRY_BYTES: usize = 20_000;

/// Serves a log of about 6 MB while `test` runs. A commit that appends and removes is always
/// waiting. `test` gets the folder and the last number that was committed.
fn under_load(test: impl FnOnce(&Path, &AtomicU64)) {
    let (folder, mut store) = new_store();
    let last = AtomicU64::new(append(&mut store, 300, ENTRY_BYTES).last);
    let commit_after = |last: u64| {
        Work::Request(Request::Commit(Commit {
            entries: vec![(entry(last + 1, ENTRY_BYTES), rank(1, last + 1))],
            // The file shrinks and grows in turns.
            max_bytes: (4 + last / 100 % 3) << 20,
            ..idle()
        }))
    };
    thread::scope(|scope| {
        let (sender, receiver) = mpsc::channel();
        sender.send(commit_after(300)).unwrap();
        let owner = Arc::new(sender);
        let (sender, next) = (Arc::downgrade(&owner), Arc::downgrade(&owner));
        let last = &last;
        let answer = move |event| {
            let Event::Committed { extent, .. } = event else {
                panic!("wrong event");
            };
            last.store(extent.last, Ordering::Relaxed);
            next.upgrade()
                .map(|next| next.send(commit_after(extent.last)).ok());
        };
        scope.spawn(move || store.serve(Queue { receiver, sender }, &answer));
        test(folder.path(), last);
    });
}

fn wait_until(mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < Duration::from_secs(120));
        thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn a_copy_is_the_log_after_one_of_the_commits_that_ran_beside_it() {
    under_load(|folder, last| {
        let parent = tempfile::tempdir().unwrap();
        let (copy, before) = (parent.path().join("copy"), last.load(Ordering::Relaxed));
        data::backup(folder, &copy, |_, _| ControlFlow::Continue(())).unwrap();
        let checked = check::run(&file_in(&copy), realm(), &mut |_| ControlFlow::Continue(()));
        assert_eq!(checked.unwrap().1, [""; 0]);
        let mut store = open(&copy);
        let (extent, all) = (store.extent(), whole(&store, None, false));
        assert!(extent.last > before && extent.removed > 0, "{extent:?}");
        let expected = (extent.removed + 1..=extent.last).map(|number| entry(number, ENTRY_BYTES));
        assert!(undamaged(pages(&mut store, all)).into_iter().eq(expected));
    });
}

#[test]
fn a_station_removes_the_copy_of_a_dead_backup() {
    under_load(|folder, _| {
        let (id, log) = ("a".repeat(32), file_in(folder));
        let mut request = File::create(log.with_added_extension("backup-request")).unwrap();
        request.write_all(id.as_bytes()).unwrap();
        request.lock_shared().unwrap();
        let copies = log.with_added_extension("backup-copy");
        wait_until(|| copies.join(format!("{id}.done")).exists());
        drop(request);
        wait_until(|| !copies.exists());
    });
}

#[test]
fn a_check_finds_damage_in_the_journal() {
    let (folder, mut store) = new_store();
    let mut marker = next_entries(&store, 1, 1);
    marker.entries[0].0.topic = "".into();
    commit(&mut store, marker);
    let damage = || {
        let image = crash_image(folder.path());
        let stores = data::check(image.path(), |_, _| ControlFlow::Continue(()));
        stores.unwrap().remove(0).damage
    };
    assert_eq!(damage(), [""; 0]);
    execute(&store, "DELETE FROM meta WHERE key = 3");
    assert_eq!(damage(), ["the table of last values is incomplete"]);
}

#[test]
fn a_check_finds_damage_in_each_index() {
    for (table, finding) in [
        ("marks", "last values"),
        ("buckets", "last values"),
        ("spans", "topics"),
    ] {
        let (folder, mut store) = new_store();
        // Markers need no signature.
        let mut markers = next_entries(&store, 5000, 1);
        markers
            .entries
            .iter_mut()
            .for_each(|(entry, _)| entry.topic = "".into());
        commit(&mut store, markers);
        // A store that has these rows in memory would replace them.
        drop(store);
        let store = open(folder.path());
        let sql = format!("UPDATE {table} SET value = x'0000000000'");
        store.rows.connection().execute_batch(&sql).unwrap();
        drop(store);
        let stores = data::check(folder.path(), |_, _| ControlFlow::Continue(())).unwrap();
        let damage = &stores[0].damage;
        assert!(
            damage.len() == 1 && damage[0].contains(finding),
            "{table}: {damage:?}"
        );
    }
}
