//! Kept realms: commits, restarts, damage, history and the exchange of logs between peers.

mod clocks;
mod copies;
mod failed_reads;
mod full;
mod history;
pub(crate) mod latest;
mod peers;
pub(crate) mod restores;
mod settings;
mod workers;

use tidings::code::{ObjectFault, PublishRefusal};
use tidings::{Batches, Outcome, Start, Subscribe};

use super::credit::{numbers, read_all};
use super::net::{MeshNet, Reader};
use super::store::Store;
use crate::common::{NOTHING, TOPIC, open, secs};

const MINUTE: u64 = 60_000;
const ROUTED: Outcome = Outcome::Routed { subscribers: 1 };

/// A mesh in which every station has a copy of `store`.
fn keeping(stations: usize, store: &Store) -> MeshNet {
    let mut mesh = MeshNet::new(stations);
    mesh.batches = Batches::Sign;
    for host in 0..stations {
        mesh.stores.insert(host, store.clone());
        mesh.restart(host);
    }
    mesh.run(6000);
    mesh.reports.clear();
    mesh
}

fn kept() -> MeshNet {
    keeping(1, &Store::default())
}

fn keeping_for(stations: usize, seconds: u64) -> MeshNet {
    let mut store = Store::default();
    store.retention.age = secs(seconds);
    keeping(stations, &store)
}

fn store(mesh: &mut MeshNet, host: usize) -> &mut Store {
    mesh.stores.get_mut(&host).expect("a store")
}

fn resending(mesh: &mut MeshNet, stations: &[usize]) -> usize {
    mesh.configured_node(stations, |config| config.resend_for(secs(300)))
}

/// Subscribes on a new node.
fn reader(mesh: &mut MeshNet, stations: &[usize], request: Subscribe) -> Reader {
    let node = mesh.node(stations);
    let reader = mesh.request(node, request);
    mesh.run(1100);
    reader
}

/// Everything that a new subscription gets from `start`.
fn replay(mesh: &mut MeshNet, stations: &[usize], start: Start) -> Vec<String> {
    let reader = reader(mesh, stations, open().history(start));
    read_all(mesh, reader)
}

fn with(before: &[&str], facts: impl IntoIterator<Item = u64>, after: &[&str]) -> Vec<String> {
    let words = |words: &[&str]| words.iter().map(|word| word.to_string()).collect();
    [words(before), numbers(facts), words(after)].concat()
}

#[test]
fn nobody_hears_of_a_publication_before_its_commit() {
    let mut mesh = kept();
    let (reader, publisher) = (mesh.reader(&[0]), mesh.node(&[0]));
    store(&mut mesh, 0).is_stalled = true;
    mesh.publish(publisher, 5);
    mesh.run(1000);
    assert_eq!((mesh.outcomes.len(), mesh.words(reader).len()), (0, 0));
    store(&mut mesh, 0).is_stalled = false;
    mesh.run(0);
    assert_eq!(
        (mesh.words(reader), &*mesh.outcomes),
        (numbers(1..=5), &[ROUTED; 5][..])
    );
    assert_eq!(store(&mut mesh, 0).commits, 1);
}

#[test]
fn a_copy_is_answered_after_the_commit_of_its_original() {
    let mut mesh = kept();
    let publisher = resending(&mut mesh, &[0]);
    store(&mut mesh, 0).is_stalled = true;
    mesh.publish(publisher, 1);
    mesh.cut(publisher, 0);
    mesh.stalled.clear();
    mesh.run(5000);
    assert_eq!(
        mesh.stations[0].status().faults.of(ObjectFault::Duplicate),
        1
    );
    assert_eq!(mesh.outcomes, []);
    store(&mut mesh, 0).is_stalled = false;
    mesh.run(0);
    assert_eq!(
        (store(&mut mesh, 0).len(), &*mesh.outcomes),
        (1, &[ROUTED][..])
    );
}

#[test]
fn an_idle_realm_writes_nothing_and_a_subscriber_resumes_after_any_restart() {
    let mut mesh = kept();
    let (reader, publisher) = (mesh.reader(&[0]), resending(&mut mesh, &[0]));
    for round in 0..3 {
        let commits = store(&mut mesh, 0).commits;
        for _ in 0..2 {
            mesh.restart(0);
            mesh.run(MINUTE);
            assert_eq!(mesh.words(reader), ["interrupted", "resumed"]);
        }
        assert_eq!(store(&mut mesh, 0).commits, commits);
        mesh.cut(reader.0, 0);
        mesh.publish(publisher, 20);
        mesh.restart(0);
        mesh.heal();
        let facts = 20 * round + 1..=20 * round + 20;
        assert_eq!(
            read_all(&mut mesh, reader),
            with(&["interrupted", "resumed"], facts, &[])
        );
    }
}

#[test]
fn a_restored_backup_gives_a_gap_also_after_the_log_has_grown_again() {
    let mut mesh = kept();
    let (reader, publisher) = (mesh.reader(&[0]), resending(&mut mesh, &[0]));
    mesh.publish(publisher, 2);
    let backup = store(&mut mesh, 0).clone();
    mesh.publish(publisher, 2);
    assert_eq!(mesh.words(reader), numbers(1..=4));
    mesh.cut(reader.0, 0);
    mesh.stores.insert(0, backup);
    mesh.restart(0);
    mesh.publish(publisher, 5);
    mesh.run(5000);
    mesh.heal();
    assert_eq!(
        mesh.words(reader),
        with(&["interrupted", "gap"], 5..=9, &[])
    );
}

#[test]
fn a_full_disk_refuses_publications_serves_reads_and_recovers() {
    let mut mesh = kept();
    let (patient, impatient) = (resending(&mut mesh, &[0]), mesh.node(&[0]));
    mesh.publish(patient, 3);
    store(&mut mesh, 0).log.is_full = true;
    mesh.publish(patient, 3);
    mesh.run(10_000);
    mesh.publish(impatient, 1);
    assert_eq!(
        mesh.outcomes[3..],
        [Outcome::Refused(PublishRefusal::NotStored)]
    );
    assert!(!mesh.stations[0].status().accepting);
    let reader = reader(&mut mesh, &[0], open().history(Start::Oldest).worker());
    assert_eq!(mesh.words(reader), with(&[], 1..=3, &["caught_up"]));
    mesh.send(impatient, 1, TOPIC, true);
    assert_eq!(mesh.jobs(reader), ["1"]);
    store(&mut mesh, 0).log.is_full = false;
    mesh.run(3000);
    assert!(mesh.stations[0].status().accepting);
    assert_eq!(
        (mesh.words(reader), &mesh.outcomes[5..]),
        (numbers(4..=6), &[ROUTED; 3][..])
    );
}

#[test]
fn damage_gives_a_gap_and_the_rest_is_read() {
    let mut mesh = kept();
    let publisher = mesh.node(&[0]);
    mesh.publish(publisher, 20);
    store(&mut mesh, 0).log.damage(10);
    mesh.restart(0);
    let mut expected = with(&[], 1..=9, &["gap", "skipped 10..10"]);
    expected.extend(with(&[], 11..=20, &["caught_up"]));
    assert_eq!(replay(&mut mesh, &[0], Start::Oldest), expected);
}

#[test]
fn old_entries_go_without_new_ones_and_the_numbering_continues() {
    let mut mesh = keeping_for(1, 60);
    let (reader, publisher) = (mesh.reader(&[0]), resending(&mut mesh, &[0]));
    mesh.publish(publisher, 3);
    mesh.run(59_000);
    assert_eq!(store(&mut mesh, 0).len(), 3);
    mesh.run(3000);
    assert_eq!(store(&mut mesh, 0).len(), 0);
    mesh.restart(0);
    mesh.run(5000);
    mesh.publish(publisher, 1);
    assert_eq!(
        mesh.words(reader),
        ["1", "2", "3", "interrupted", "resumed", "4"]
    );
    assert_eq!(mesh.stations[0].status().kept[0].extent.last, 4);
}

#[test]
fn an_ordinary_subscription_gets_no_expired_publication() {
    let mut mesh = kept();
    let (reader, publisher) = (mesh.reader(&[0]), mesh.node(&[0]));
    mesh.cut(reader.0, 0);
    mesh.publish(publisher, 3);
    mesh.run(20 * MINUTE);
    mesh.heal();
    assert_eq!(mesh.words(reader), ["interrupted", "resumed", "gap"]);
}

#[test]
fn a_node_without_batch_signatures_reads_live_and_is_refused_history() {
    let mut mesh = kept();
    let publisher = mesh.node(&[0]);
    store(&mut mesh, 0).is_stalled = true;
    mesh.publish(publisher, 5);
    mesh.batches = Batches::Off;
    let reader = mesh.reader(&[0]);
    store(&mut mesh, 0).is_stalled = false;
    mesh.run(1000);
    assert_eq!(mesh.words(reader), NOTHING);
    mesh.publish(publisher, 5);
    mesh.run(1000);
    assert_eq!(mesh.words(reader), numbers(6..=10));
    assert_eq!(
        replay(&mut mesh, &[0], Start::Oldest),
        ["subscription_refused"]
    );
}
