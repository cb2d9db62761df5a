//! What a running station's store answers after a bug has made it panic.

use super::*;
use crate::store::log_store::panics::PanicGuard;

/// Commits one entry. Returns whether the store has stored it, and the last number that it has.
fn append_through(guard: &mut PanicGuard, store: &mut LogStore) -> (bool, u64) {
    let request = Request::Commit(next_entries(store, 1, 10));
    match guard.handle(&mut store.log, &store.rows, request) {
        Event::Committed {
            is_stored, extent, ..
        } => (is_stored, extent.last),
        other => panic!("wrong event: {other:?}"),
    }
}

#[test]
fn every_request_fails_after_a_panic_until_the_store_is_opened_again() {
    let (folder, mut store) = new_store();
    let mut guard = PanicGuard::new(|log, rows, request| match request {
        Request::Read(_) => panic!("a planted bug"),
        other => log.handle(rows, other),
    });
    assert_eq!(append_through(&mut guard, &mut store), (true, 1));

    let locate = Request::Locate(Locate {
        after: 0,
        since: WallMs::new(0),
        filter: None,
    });
    for request in [Request::Read(whole(&store, None, false)), locate] {
        let event = guard.handle(&mut store.log, &store.rows, request);
        assert_eq!(event, Event::ReadFailed);
    }
    assert_eq!(append_through(&mut guard, &mut store), (false, 1));

    drop(store);
    let mut store = open(folder.path());
    append(&mut store, 1, 10);
    let read = whole(&store, None, true);
    let entries = pages(&mut store, read)
        .into_iter()
        .flat_map(|it| it.entries);
    assert_eq!(Vec::from_iter(entries), [entry(1, 10), entry(2, 10)]);
}

#[test]
fn a_commit_that_panics_says_whether_it_has_reached_the_disk() {
    let before_the_write = PanicGuard::new(|_, _, _| panic!("a planted bug"));
    let after_the_write = PanicGuard::new(|log, rows, request| {
        log.handle(rows, request);
        panic!("a planted bug")
    });
    for (mut guard, is_stored, last) in [(before_the_write, false, 0), (after_the_write, true, 1)] {
        let (folder, mut store) = new_store();
        assert_eq!(append_through(&mut guard, &mut store), (is_stored, last));
        assert_eq!(append_through(&mut guard, &mut store), (false, last));
        drop(store);
        assert_eq!(open(folder.path()).extent().last, last);
    }
}
