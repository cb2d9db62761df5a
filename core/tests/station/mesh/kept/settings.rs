//! A log remembers how it was kept, and reports what its size limit removes.

use tidings::store::{Request, Retention};
use tidings::{Duration, Publish};

use super::*;
use crate::common::realm;

#[test]
fn the_default_retention_is_never_shorter_than_the_last_one() {
    let mut mesh = kept();
    let default = Retention::default();
    for (age, bytes) in [(Duration::MAX, 1 << 20), (secs(60), u64::MAX)] {
        let retention = &mut store(&mut mesh, 0).retention;
        (retention.age, retention.bytes) = (age, bytes);
        let stated = *retention;
        mesh.restart(0);
        mesh.run(1000);
        let contents = store(&mut mesh, 0).log.contents();
        assert_eq!(contents.retention(), Some(stated));
        let next = contents.default_retention();
        assert_eq!(
            (next.age, next.bytes),
            (age.max(default.age), bytes.max(default.bytes))
        );
    }
}

#[test]
fn no_reader_catches_up_without_the_gap_of_an_unkept_run() {
    let mut mesh = kept();
    let (resuming, publisher) = (mesh.reader(&[0]), mesh.node(&[0]));
    mesh.publish(publisher, 2);
    assert_eq!(mesh.words(resuming), ["1", "2"]);
    let log = &mut store(&mut mesh, 0).log;
    log.serve(Request::Commit(log.contents().mark_unkept().unwrap()));
    mesh.ms += MINUTE;
    let during = mesh.now();
    mesh.ms += MINUTE;
    store(&mut mesh, 0).is_stalled = true;
    mesh.restart(0);
    let live = reader(&mut mesh, &[0], open());
    let replaying = reader(&mut mesh, &[0], open().history(Start::Oldest));
    store(&mut mesh, 0).is_stalled = false;
    mesh.run(5000);
    assert_eq!(mesh.words(replaying), ["1", "2", "gap", "caught_up"]);
    assert_eq!(mesh.gaps_over(resuming, during).len(), 1);
    assert_eq!(mesh.words(live), NOTHING);
    mesh.restart(0);
    mesh.run(5000);
    assert_eq!(mesh.words(resuming), ["interrupted", "resumed"]);
}

#[test]
fn only_entries_that_go_before_their_age_count_as_evicted() {
    let mut mesh = keeping_for(1, 60);
    let retention = &mut store(&mut mesh, 0).retention;
    (retention.bytes, retention.refuses_when_full) = (1 << 20, false);
    mesh.restart(0);
    let publisher = mesh.node(&[0]);
    // A CBOR string of 320 KiB.
    let payload = [&[0x5a, 0, 5, 0, 0][..], &vec![0; 5 << 16]].concat();
    for _ in 0..5 {
        let (now, large) = (mesh.now(), Publish::raw(realm(), TOPIC, payload.clone()));
        mesh.client(publisher).publish(now, large).unwrap();
        mesh.run(11_000);
    }
    assert_eq!(store(&mut mesh, 0).len(), 3);
    mesh.run(2 * MINUTE);
    assert_eq!(store(&mut mesh, 0).len(), 0);
    assert_eq!(mesh.stations[0].status().kept[0].evicted, 2);
    let warnings = mesh
        .reports
        .iter()
        .filter(|report| **report == (0, "log_evicting"));
    assert_eq!(warnings.count(), 1);
}
