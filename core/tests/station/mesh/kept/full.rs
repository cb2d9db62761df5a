//! A log at its size, and publishers at their quotas.

use tidings::{NodeId, Publish};

use super::*;
use crate::common::realm;
use crate::mesh::net::{id, member};

const NOT_STORED: Outcome = Outcome::Refused(PublishRefusal::NotStored);
const DAY: u64 = 24 * 60 * MINUTE;

fn of_one_mib(stations: usize, seconds: u64, refuses: bool) -> MeshNet {
    let mut store = Store::default();
    (store.retention.age, store.retention.bytes) = (secs(seconds), 1 << 20);
    store.retention.refuses_when_full = refuses;
    keeping(stations, &store)
}

/// Three large publications reach the quota.
fn rationed(stations: usize) -> MeshNet {
    let mut mesh = keeping(stations, &Store::default());
    for host in 0..stations {
        mesh.restart_as(host, member(host, stations).keep_quota(300 << 10));
    }
    mesh.run(6000);
    mesh
}

/// Sends publications of 128 KiB at once, and returns the outcomes that follow.
fn send_large(mesh: &mut MeshNet, publisher: usize, count: usize) -> Vec<Outcome> {
    let payload = [&[0x5a, 0, 2, 0, 0][..], &vec![0; 2 << 16]].concat();
    for _ in 0..count {
        let (now, large) = (mesh.now(), Publish::raw(realm(), TOPIC, payload.clone()));
        mesh.client(publisher).publish(now, large).unwrap();
    }
    mesh.run(1000);
    std::mem::take(&mut mesh.outcomes)
}

fn named(mesh: &MeshNet, host: usize) -> Vec<NodeId> {
    let heaviest = mesh.stations[host].reported_publishers().iter();
    heaviest.map(|(node, _)| *node).collect()
}

/// Sends this many large publications at each three hours, to a log of 16 MiB and 30 days. Returns
/// the number of warnings, and the MiB that the log needs.
fn forecast(counts: &[usize]) -> (usize, Option<u64>) {
    let mut store = Store::default();
    (store.retention.age, store.retention.bytes) = (secs(30 * 86_400), 16 << 20);
    let mut mesh = keeping(1, &store);
    let publisher = mesh.node(&[0]);
    for count in counts {
        mesh.run(180 * MINUTE);
        send_large(&mut mesh, publisher, *count);
        mesh.publish(publisher, 1);
        mesh.run(1000);
    }
    let warnings = mesh.reports.iter().filter(|it| it.1 == "log_too_small");
    let needed = mesh.stations[0].needed_bytes(realm());
    (
        warnings.count(),
        needed.map(|bytes| (bytes + (1 << 19)) >> 20),
    )
}

#[test]
fn a_log_that_is_too_small_for_its_age_warns_once_on_the_first_day() {
    // 128 KiB in three hours are 1 MiB a day.
    assert_eq!(forecast(&[1; 6]), (1, Some(30)));
}

#[test]
fn a_single_import_gives_no_warning_about_the_size() {
    assert_eq!(forecast(&[8, 0, 1, 0]), (0, Some(15)));
}

#[test]
fn the_warning_of_an_eviction_names_the_heaviest_publishers_at_every_station() {
    let mut mesh = of_one_mib(2, 3600, false);
    let (light, heavy) = (mesh.node(&[0]), mesh.node(&[1]));
    send_large(&mut mesh, light, 1);
    send_large(&mut mesh, heavy, 9);
    for host in 0..2 {
        assert!(mesh.reports.contains(&(host, "log_evicting")));
        assert_eq!(named(&mesh, host), [id(heavy), id(light)]);
    }
}

#[test]
fn a_refusing_log_evicts_nothing_and_stays_full_after_a_restart() {
    let mut mesh = of_one_mib(1, 3600, true);
    let publisher = mesh.node(&[0]);
    let outcomes = send_large(&mut mesh, publisher, 12);
    assert_eq!(outcomes, [&[ROUTED; 7][..], &[NOT_STORED; 5]].concat());
    assert!(mesh.reports.contains(&(0, "log_full")));
    assert_eq!(named(&mesh, 0), [id(publisher)]);

    let disk = store(&mut mesh, 0);
    disk.retention = disk.log.contents().default_retention();
    disk.retention.bytes = 1 << 20;
    mesh.restart(0);
    mesh.run(MINUTE);
    let (status, commits) = (mesh.stations[0].status(), store(&mut mesh, 0).commits);
    assert!(status.kept[0].is_full && !status.accepting);
    assert_eq!(send_large(&mut mesh, publisher, 1), [NOT_STORED]);
    mesh.run(MINUTE);
    assert_eq!(store(&mut mesh, 0).commits, commits);
    let all = with(&[], 1..=7, &["caught_up"]);
    assert_eq!(replay(&mut mesh, &[0], Start::Oldest), all);
}

#[test]
fn the_last_eighth_of_a_log_is_for_the_publishers_that_have_stored_little_today() {
    let mut mesh = of_one_mib(1, 7 * 86_400, Store::default().retention.refuses_when_full);
    let (heavy, light) = (mesh.node(&[0]), mesh.node(&[0]));
    assert_eq!(use_quota(&mut mesh, heavy), 7);
    // A light publisher stops when it has stored an eighth of what is left, which is a ninth of it.
    let size = |mesh: &MeshNet| mesh.stations[0].status().kept[0].extent.bytes;
    let before = size(&mesh);
    mesh.publish(light, 200);
    mesh.publish(heavy, 1);
    mesh.run(5000);
    let outcomes = std::mem::take(&mut mesh.outcomes);
    let count = |outcome| outcomes.iter().filter(|it| **it == outcome).count();
    let added = size(&mesh) - before;
    assert!((13 << 10..17 << 10).contains(&added), "{added}");
    assert_eq!(count(ROUTED) + count(NOT_STORED), 201);

    mesh.set_wall_ahead(DAY as i64);
    mesh.run(10_000);
    assert_eq!(use_quota(&mut mesh, heavy), 0);
    mesh.publish(light, 1);
    mesh.run(1000);
    assert_eq!(mesh.outcomes, [ROUTED]);
}

/// A log of 16 MiB and one day, which a publisher has filled with one publication each second.
fn filled() -> MeshNet {
    let mut store = Store::default();
    store.retention.bytes = 16 << 20;
    let mut mesh = keeping(1, &store);
    let publisher = mesh.node(&[0]);
    while send_large(&mut mesh, publisher, 1) == [ROUTED] {}
    mesh
}

#[test]
fn after_a_long_stop_a_full_log_makes_room_at_once_and_keeps_making_it() {
    let mut mesh = filled();
    mesh.ms += 3 * DAY;
    mesh.restart(0);
    mesh.run(3000);
    assert!(mesh.stations[0].status().accepting);
    mesh.reports.clear();
    let publisher = mesh.node(&[0]);
    assert_eq!(use_quota(&mut mesh, publisher), 100);
    assert!(!mesh.reports.contains(&(0, "log_full")));
    assert!(!mesh.reports.contains(&(0, "log_evicting")));
}

#[test]
fn a_wrong_clock_takes_from_a_full_log_only_the_room_that_it_needs() {
    let mut mesh = filled();
    let before = store(&mut mesh, 0).len();
    mesh.set_wall_ahead(DAY as i64 / 2);
    mesh.run(10 * MINUTE);
    assert_eq!(store(&mut mesh, 0).len(), before, "nothing has its age yet");
    mesh.set_wall_ahead(40 * DAY as i64);
    mesh.run(30 * MINUTE);
    assert_eq!(before - store(&mut mesh, 0).len(), 3);
    assert!(mesh.reports.contains(&(0, "expiry_held")));
}

#[test]
fn a_log_remembers_a_chosen_evict_and_an_older_one_evicts_only_if_it_is_full() {
    let note_of_choice = [&[0; 31][..], &[11], &[0; 33]].concat();
    for (count, older_refuses) in [(6, true), (9, false)] {
        let mut mesh = of_one_mib(1, 3600, false);
        let publisher = mesh.node(&[0]);
        send_large(&mut mesh, publisher, count);
        let mut contents = store(&mut mesh, 0).log.contents();
        assert!(contents.states_policy() && !contents.default_retention().refuses_when_full);

        let mut state = contents.state.to_vec();
        let at = state
            .windows(65)
            .position(|it| it == note_of_choice)
            .unwrap();
        state.drain(at..at + 65);
        contents.state = state.into();
        assert!(!contents.states_policy());
        let refuses = contents.default_retention().refuses_when_full;
        assert_eq!(refuses, older_refuses);
    }
}

#[test]
fn a_resending_publisher_continues_in_order_when_the_age_has_made_room() {
    let mut mesh = of_one_mib(1, 20, true);
    let (reader, publisher) = (mesh.reader(&[0]), resending(&mut mesh, &[0]));
    assert_eq!(send_large(&mut mesh, publisher, 7), [ROUTED; 7]);
    mesh.publish(publisher, 3);
    mesh.run(10_000);
    assert_eq!(read_all(&mut mesh, reader), numbers(1..=7));
    mesh.run(20_000);
    assert_eq!(mesh.outcomes, [ROUTED; 3]);
    assert_eq!(read_all(&mut mesh, reader), numbers(8..=10));
    assert!(mesh.stations[0].status().accepting);
}

#[test]
fn a_full_log_still_copies_what_a_peer_has_accepted() {
    let mut mesh = of_one_mib(2, 3600, true);
    let publishers = [mesh.node(&[0]), mesh.node(&[1])];
    mesh.cut(0, 1);
    for publisher in publishers {
        assert_eq!(send_large(&mut mesh, publisher, 7), [ROUTED; 7]);
    }
    mesh.heal();
    assert_eq!([0, 1].map(|host| store(&mut mesh, host).len()), [14, 14]);
}

#[test]
fn a_quota_refuses_one_publisher_at_every_station_until_the_next_day() {
    let mut mesh = rationed(2);
    let (heavy, other) = (mesh.node(&[0, 1]), mesh.node(&[0]));
    let outcomes = [0; 4].map(|_| send_large(&mut mesh, heavy, 1)[0]);
    assert_eq!(outcomes, [ROUTED, ROUTED, ROUTED, NOT_STORED]);
    assert_eq!(send_large(&mut mesh, other, 1), [ROUTED]);
    let named = mesh.stations[0].reported_refusal(tidings::code::DiagnosticCode::NearLimit);
    assert_eq!(named.map(|request| request.node), Some(id(heavy)));
    assert!(mesh.reports.contains(&(0, "quota_used")));
    assert!(mesh.stations[0].status().accepting);
    mesh.set_wall_ahead(DAY as i64);
    mesh.run(10_000);
    assert_eq!(send_large(&mut mesh, heavy, 1), [ROUTED]);
}

#[test]
fn a_publisher_that_resends_beyond_its_quota_delays_no_other() {
    let mut mesh = rationed(1);
    let (heavy, other) = (resending(&mut mesh, &[0]), resending(&mut mesh, &[0]));
    assert_eq!(send_large(&mut mesh, heavy, 4), [ROUTED; 3]);
    for sent in 1..=5 {
        mesh.publish(other, 1);
        assert_eq!(mesh.outcomes, vec![ROUTED; sent]);
        mesh.run(300);
    }
    mesh.outcomes.clear();
    mesh.run(6 * MINUTE);
    assert_eq!(mesh.outcomes, [NOT_STORED]);
}

/// Restarts station 0 with a quota that this many large publications reach.
fn restart_with_quota(mesh: &mut MeshNet, count: u64) {
    let stations = mesh.stores.len();
    mesh.restart_as(0, member(0, stations).keep_quota(count << 17));
    mesh.run(MINUTE);
}

/// Sends large publications until one is refused, and returns how many were stored.
fn use_quota(mesh: &mut MeshNet, publisher: usize) -> usize {
    (0..100)
        .take_while(|_| send_large(mesh, publisher, 1) == [ROUTED])
        .count()
}

#[test]
fn a_restart_keeps_the_counts_of_the_day_even_if_their_entries_are_gone() {
    for mut mesh in [kept(), of_one_mib(1, 3600, false), keeping_for(1, 5)] {
        let (heavy, light) = (mesh.node(&[0]), mesh.node(&[0]));
        send_large(&mut mesh, light, 1);
        for _ in 0..4 {
            assert_eq!(send_large(&mut mesh, heavy, 3), [ROUTED; 3]);
            restart_with_quota(&mut mesh, 14);
        }
        assert_eq!(use_quota(&mut mesh, heavy), 2);
        assert_eq!(use_quota(&mut mesh, light), 13);

        mesh.set_wall_ahead(DAY as i64);
        restart_with_quota(&mut mesh, 14);
        assert_eq!(send_large(&mut mesh, heavy, 1), [ROUTED]);
        restart_with_quota(&mut mesh, 14);
        assert_eq!(use_quota(&mut mesh, heavy), 13);
    }
}

#[test]
fn a_restart_keeps_the_count_of_what_a_peer_has_accepted() {
    let mut mesh = keeping(2, &Store::default());
    let publisher = mesh.node(&[0, 1]);
    mesh.cut(publisher, 0);
    assert_eq!(send_large(&mut mesh, publisher, 2), [ROUTED; 2]);
    mesh.heal();
    restart_with_quota(&mut mesh, 3);
    mesh.cut(publisher, 1);
    assert_eq!(use_quota(&mut mesh, publisher), 1);
}

#[test]
fn few_commits_carry_a_snapshot_and_a_start_can_do_without_it() {
    let mut mesh = kept();
    let publisher = mesh.node(&[0]);
    restart_with_quota(&mut mesh, 66);
    assert_eq!(use_quota(&mut mesh, publisher), 66);
    assert_eq!(store(&mut mesh, 0).snapshots.len(), 1);
    let intact = store(&mut mesh, 0).snapshots[0].clone();
    let (cut, beyond_the_log) = (intact[..30].to_vec(), vec![0xff; intact.len()]);
    for (quota, snapshot) in (67..).zip([intact, cut, beyond_the_log]) {
        store(&mut mesh, 0).snapshots.push(snapshot);
        restart_with_quota(&mut mesh, quota);
        assert_eq!(use_quota(&mut mesh, publisher), 1);
    }
}

#[test]
fn a_snapshot_has_a_whole_fleet_or_in_a_small_log_its_heaviest_members() {
    for (log_bytes, records) in [(34 << 20, 50_000), (1 << 20, 1489)] {
        let mut mesh = keeping_for(1, 5);
        let publisher = mesh.node(&[0]);
        let day = ((mesh.now().wall.as_millis() / DAY) as u32).to_be_bytes();
        let record = |id: &[u8], bytes: u64| [id, &day, &bytes.to_be_bytes()].concat();
        let mut snapshot = [vec![0; 8], record(id(publisher).as_bytes(), 2 << 17)].concat();
        snapshot.extend((1..50_000_u32).flat_map(|n| record(&n.to_be_bytes().repeat(8), 100)));
        let disk = store(&mut mesh, 0);
        (disk.retention.bytes, disk.snapshots) = (log_bytes, vec![snapshot]);
        for quota in [3, 4] {
            restart_with_quota(&mut mesh, quota);
            assert_eq!(use_quota(&mut mesh, publisher), 1);
            mesh.run(MINUTE);
        }
        assert_eq!(store(&mut mesh, 0).snapshots[1].len(), 8 + 44 * records);
    }
}

#[test]
fn a_start_with_a_wrong_clock_keeps_the_counts() {
    for days in [-9, 9] {
        let mut mesh = kept();
        let publisher = mesh.node(&[0]);
        send_large(&mut mesh, publisher, 2);
        mesh.set_wall_ahead(days * DAY as i64);
        restart_with_quota(&mut mesh, 3);
        mesh.set_wall_ahead(0);
        mesh.run(MINUTE);
        assert_eq!(use_quota(&mut mesh, publisher), 1);
    }
}

#[test]
fn a_failed_commit_uses_no_quota() {
    let mut mesh = rationed(1);
    let publisher = mesh.node(&[0]);
    store(&mut mesh, 0).log.is_full = true;
    assert_eq!(use_quota(&mut mesh, publisher), 0);
    store(&mut mesh, 0).log.is_full = false;
    mesh.run(MINUTE);
    assert_eq!(use_quota(&mut mesh, publisher), 3);
}
