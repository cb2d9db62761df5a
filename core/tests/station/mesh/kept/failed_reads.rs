//! A read that the disk fails moves no reader.

use super::*;

/// Returns what a reader gets while reads fail for this long, and what it gets afterwards.
fn fail_for(millis: u64, start: fn(&MeshNet) -> Start) -> [Vec<String>; 2] {
    let mut mesh = kept();
    let (publisher, start) = (mesh.node(&[0]), start(&mesh));
    mesh.publish(publisher, 20);
    mesh.restart(0);
    store(&mut mesh, 0).is_unreadable = true;
    let reader = reader(&mut mesh, &[0], open().history(start));
    mesh.run(millis);
    let during = mesh.words(reader);
    assert!(mesh.reports.contains(&(0, "log_not_readable")));
    let status = mesh.stations[0].status().kept[0];
    assert_eq!((status.failed_reads > 0, status.damaged_reads), (true, 0));
    store(&mut mesh, 0).is_unreadable = false;
    mesh.run(MINUTE);
    [during, read_all(&mut mesh, reader)]
}

#[test]
fn a_reader_waits_for_the_disk() {
    let all = with(&[], 1..=20, &["caught_up"]);
    assert_eq!(fail_for(30_000, |_| Start::Oldest), [vec![], all.clone()]);
    assert_eq!(
        fail_for(3000, |mesh| Start::Time(mesh.now().wall)),
        [vec![], all]
    );
}

#[test]
fn after_a_minute_the_reader_is_told_and_resumes() {
    let [during, after] = fail_for(MINUTE, |_| Start::Oldest);
    assert!(during.contains(&"interrupted".to_owned()), "{during:?}");
    let rest = during.into_iter().chain(after);
    let rest =
        rest.filter(|word| !["subscription_refused", "interrupted", "resumed"].contains(&&**word));
    assert_eq!(rest.collect::<Vec<_>>(), with(&[], 1..=20, &["caught_up"]));
}
