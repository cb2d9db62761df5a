//! A wrong clock deletes nothing early, and hides nothing from a reader.

use super::*;

const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// A station that keeps two hours, and has three entries.
fn with_entries() -> MeshNet {
    let mut mesh = keeping_for(1, 2 * 3600);
    publish(&mut mesh, 3);
    mesh
}

fn publish(mesh: &mut MeshNet, count: usize) {
    let publisher = mesh.node(&[0]);
    mesh.publish(publisher, count);
}

/// Runs for this long, and returns the number of entries.
fn len_after(mesh: &mut MeshNet, millis: u64) -> u64 {
    mesh.run(millis);
    store(mesh, 0).len()
}

fn has_warned(mesh: &MeshNet) -> bool {
    mesh.reports.contains(&(0, "expiry_held"))
}

#[test]
fn a_clock_that_is_briefly_ahead_deletes_nothing_and_later_entries_expire_on_time() {
    let mut mesh = with_entries();
    mesh.run(30 * MINUTE);
    mesh.set_wall_ahead(40 * DAY as i64);
    publish(&mut mesh, 1);
    assert_eq!(len_after(&mut mesh, 3000), 4);
    assert!(has_warned(&mesh));
    mesh.set_wall_ahead(0);
    mesh.run(30 * MINUTE);
    let since = mesh.now().wall;
    publish(&mut mesh, 2);
    mesh.restart(0);
    assert_eq!(
        replay(&mut mesh, &[0], Start::Time(since)),
        ["1", "2", "caught_up"]
    );
    let newest = mesh.stations[0].status().kept[0].extent.last_at;
    assert_eq!(newest, since);
    // Each group goes two hours after its true time.
    assert_eq!(len_after(&mut mesh, 59 * MINUTE), 6);
    assert_eq!(len_after(&mut mesh, 2 * MINUTE), 3);
    assert_eq!(len_after(&mut mesh, 28 * MINUTE), 3);
    assert_eq!(len_after(&mut mesh, 2 * MINUTE), 2);
    assert_eq!(len_after(&mut mesh, 28 * MINUTE), 2);
    assert_eq!(len_after(&mut mesh, 2 * MINUTE), 0);
}

#[test]
fn starts_under_a_wrong_clock_delete_nothing() {
    let mut mesh = with_entries();
    mesh.set_wall_ahead(40 * DAY as i64);
    for starts in 1..=2 {
        mesh.reports.clear();
        mesh.restart(0);
        publish(&mut mesh, 1);
        assert_eq!(len_after(&mut mesh, 40 * MINUTE), 3 + starts);
        assert!(has_warned(&mesh));
    }
    mesh.set_wall_ahead(0);
    mesh.restart(0);
    assert_eq!(len_after(&mut mesh, 35 * MINUTE), 5);
    publish(&mut mesh, 1);
    assert_eq!(len_after(&mut mesh, 119 * MINUTE), 3);
    // The right time has counted since it had held for an hour.
    assert_eq!(len_after(&mut mesh, 27 * MINUTE), 0);
}

#[test]
fn after_a_long_stop_old_entries_go_when_the_time_has_held_for_an_hour() {
    let mut mesh = with_entries();
    mesh.ms += 3 * DAY;
    mesh.restart(0);
    publish(&mut mesh, 1);
    assert_eq!(len_after(&mut mesh, HOUR - 1000), 4);
    assert!(has_warned(&mesh));
    assert_eq!(len_after(&mut mesh, MINUTE), 1);
    assert_eq!(len_after(&mut mesh, 58 * MINUTE), 1);
    assert_eq!(len_after(&mut mesh, 2 * MINUTE), 0);
}

#[test]
fn a_clock_that_is_behind_for_long_makes_no_entry_older() {
    let mut mesh = keeping_for(1, 86_400);
    publish(&mut mesh, 3);
    mesh.set_wall_ahead(-40 * DAY as i64);
    mesh.run(2 * HOUR);
    publish(&mut mesh, 1);
    mesh.set_wall_ahead(0);
    assert_eq!(len_after(&mut mesh, 2 * HOUR), 4);
    assert!(!has_warned(&mesh));
}

#[test]
fn facts_that_a_late_clock_has_dated_before_the_start_give_a_gap() {
    let mut mesh = kept();
    publish(&mut mesh, 3);
    mesh.run(2 * HOUR);
    let since = Start::Time(mesh.now().wall.saturating_sub(30 * MINUTE));
    mesh.set_wall_ahead(-(HOUR as i64));
    publish(&mut mesh, 2);
    mesh.set_wall_ahead(0);
    mesh.run(MINUTE);
    publish(&mut mesh, 1);
    assert_eq!(replay(&mut mesh, &[0], since), ["gap", "1", "caught_up"]);
}

#[test]
fn a_slow_replay_delivers_facts_that_a_late_clock_has_dated() {
    let mut mesh = kept();
    publish(&mut mesh, 20);
    mesh.set_wall_ahead(-(HOUR as i64));
    publish(&mut mesh, 2);
    mesh.set_wall_ahead(0);
    mesh.restart(0);
    let request = open().history(Start::Oldest).queue_capacity(4);
    let reader = reader(&mut mesh, &[0], request);
    let mut words = Vec::new();
    // Each pause brings a `progress`, which raises the reader's floor.
    for _ in 0..10 {
        mesh.run(MINUTE);
        words.extend(mesh.words(reader));
    }
    assert_eq!(words, with(&[], (1..=20).chain(1..=2), &["caught_up"]));
}

#[test]
fn a_clock_that_was_ahead_hides_no_later_backlog_of_a_peer() {
    let mut mesh = keeping(2, &Store::default());
    mesh.set_wall_ahead(40 * DAY as i64);
    mesh.run(MINUTE);
    mesh.set_wall_ahead(0);
    mesh.run(MINUTE);
    mesh.cut(0, 1);
    publish(&mut mesh, 3);
    mesh.run(30 * MINUTE);
    mesh.heal();
    assert_eq!(
        replay(&mut mesh, &[1], Start::Oldest),
        with(&[], 1..=3, &["caught_up"])
    );
}
