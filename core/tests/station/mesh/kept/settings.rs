//! A log remembers how it was kept, and that a run has not kept it.

use tidings::Duration;
use tidings::store::{Request, Retention};

use super::*;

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
