//! Views of the last values, and subscriptions that end at a time.

use std::sync::atomic::{AtomicUsize, Ordering};

use tidings::code::SubscribeRefusal;
use tidings::latest::{Change, Obstacle, ViewId};
use tidings::{ClientLimits, Publish, Refusal, Sources};

use super::*;
use crate::common::{realm, signer};
use crate::mesh::net::id;

/// A node and its view.
pub(crate) type Viewer = (usize, ViewId);

pub(crate) fn open_view(mesh: &mut MeshNet, node: usize, sources: Sources) -> Viewer {
    let now = mesh.now();
    let view = mesh.client(node).open_view(now, realm(), "s/*", sources);
    mesh.run(1100);
    (node, view.unwrap())
}

fn viewer(mesh: &mut MeshNet, stations: &[usize]) -> Viewer {
    let node = mesh.node(stations);
    open_view(mesh, node, Sources::Open)
}

pub(crate) fn send(mesh: &mut MeshNet, node: usize, request: Publish) {
    let now = mesh.now();
    mesh.client(node).publish(now, request).unwrap();
    mesh.run(500);
}

pub(crate) fn value(topic: &str, text: &str) -> Publish {
    Publish::new(realm(), topic, text).unwrap()
}

pub(crate) fn changes(mesh: &mut MeshNet, (node, view): Viewer) -> Vec<String> {
    let word = |change| match change {
        Change::Set(fact) => fact.decode().unwrap(),
        Change::Removed(topic) => format!("no {topic}"),
        Change::Loss(notice) => notice.code().text().into(),
        Change::Status(status) => status.to_string(),
        _ => unreachable!(),
    };
    std::iter::from_fn(|| mesh.client(node).poll_change(view))
        .map(word)
        .collect()
}

#[test]
fn after_an_outage_a_view_has_the_last_writers_value_and_repeats_no_other() {
    let mesh = &mut kept();
    let (ann, controller) = (mesh.node(&[0]), mesh.node(&[0]));
    send(mesh, controller, value("s/pump", "on"));
    let page = viewer(mesh, &[0]);
    assert_eq!(changes(mesh, page), ["on", "live"]);
    mesh.cut(page.0, 0);
    send(mesh, ann, value("s/valve", "open"));
    send(mesh, controller, value("s/valve", "closed"));
    assert_eq!(changes(mesh, page), ["offline"]);
    mesh.heal();
    assert_eq!(changes(mesh, page), ["closed", "live"]);
}

#[test]
fn a_view_follows_a_service_again_after_another_process_has_used_its_key() {
    let mesh = &mut kept();
    let (service, page) = (mesh.node(&[0]), viewer(mesh, &[0]));
    let same_key = |_| tidings::ClientConfig::new(signer(service as u64));
    let by_hand = mesh.configured_node(&[0], same_key);
    assert_eq!(changes(mesh, page), ["live"]);
    for (node, text) in [
        (service, "1"),
        (by_hand, "manual"),
        (service, "2"),
        (service, "3"),
    ] {
        send(mesh, node, value("s/a", text));
        assert_eq!(changes(mesh, page), [text]);
    }
}

#[test]
fn a_value_ends_with_a_clearing_or_its_own_time_to_live() {
    let mesh = &mut kept();
    let writer = mesh.node(&[0]);
    send(mesh, writer, value("s/a", "cleared"));
    send(mesh, writer, value("s/b", "brief").ttl(secs(60)));
    send(mesh, writer, value("s/c", "lasting"));
    let page = viewer(mesh, &[0]);
    assert_eq!(changes(mesh, page), ["cleared", "brief", "lasting", "live"]);
    send(mesh, writer, Publish::clear(realm(), "s/a"));
    mesh.run(5 * MINUTE);
    assert_eq!(changes(mesh, page), ["no s/a"]);
    mesh.run(MINUTE);
    assert_eq!(changes(mesh, page), ["no s/b"]);
    mesh.run(60 * MINUTE);
    let fresh = viewer(mesh, &[0]);
    assert_eq!(changes(mesh, fresh), ["lasting", "live"]);
    assert_eq!(changes(mesh, page), NOTHING);
}

#[test]
fn a_stranger_cannot_clear_a_live_view_and_is_a_loss_for_a_new_one() {
    let mesh = &mut kept();
    let [desk, stranger, node] = [(); 3].map(|()| mesh.node(&[0]));
    let listed = || Sources::Nodes(vec![id(desk)]);
    send(mesh, desk, value("s/a", "1"));
    let device = open_view(mesh, node, listed());
    send(mesh, stranger, Publish::clear(realm(), "s/a"));
    assert_eq!(changes(mesh, device), ["1", "live"]);
    let fresh = open_view(mesh, node, listed());
    assert_eq!(changes(mesh, fresh), ["dropped", "live"]);
}

#[test]
fn a_refused_fact_keeps_the_value_through_a_load_and_names_its_topic() {
    let mesh = &mut kept();
    let [desk, stranger, node] = [(); 3].map(|()| mesh.node(&[0]));
    send(mesh, desk, value("s/a", "1"));
    let device = open_view(mesh, node, Sources::Nodes(vec![id(desk)]));
    assert_eq!(changes(mesh, device), ["1", "live"]);
    send(mesh, stranger, Publish::clear(realm(), "s/a"));
    mesh.cut(node, 0);
    mesh.heal();
    assert_eq!(changes(mesh, device), ["dropped"]);
    let view = mesh.client(node).view(device.1).unwrap();
    assert_eq!(Vec::from_iter(view.refused()), ["s/a"]);
    assert_eq!(view.get("s/a").unwrap().decode(), Ok("1"));
    send(mesh, desk, value("s/a", "2"));
    assert_eq!(changes(mesh, device), ["2"]);
    assert_eq!(
        mesh.client(node).view(device.1).unwrap().refused().count(),
        0
    );
}

#[test]
fn a_value_that_was_only_read_gets_its_removal() {
    let mesh = &mut kept();
    let writer = mesh.node(&[0]);
    send(mesh, writer, value("s/read", "1"));
    send(mesh, writer, value("s/unseen", "2"));
    let page = viewer(mesh, &[0]);
    let view = mesh.client(page.0).view(page.1).unwrap();
    assert!(view.get("s/read").is_some());
    for topic in ["s/read", "s/unseen"] {
        send(mesh, writer, Publish::clear(realm(), topic));
    }
    assert_eq!(changes(mesh, page), ["no s/read", "live"]);
}

/// Restores station 0 while a view is away, and lets its log grow by some entries.
fn restore(mesh: &mut MeshNet, page: Viewer, backup: Store, entries: usize) {
    mesh.cut(page.0, 0);
    mesh.stores.insert(0, backup);
    mesh.restart(0);
    let other = mesh.node(&[0]);
    mesh.publish(other, entries);
    mesh.heal();
}

#[test]
fn a_value_that_returns_after_a_restore_is_a_loss() {
    for (change, entries) in [("closed", 0), ("closed", 9), ("no s/a", 0), ("no s/a", 9)] {
        let mesh = &mut kept();
        let (ann, bob) = (mesh.node(&[0]), mesh.node(&[0]));
        send(mesh, ann, value("s/a", "open"));
        let (page, backup) = (viewer(mesh, &[0]), store(mesh, 0).clone());
        assert_eq!(changes(mesh, page), ["open", "live"]);
        match change {
            "closed" => send(mesh, bob, value("s/a", change)),
            _ => send(mesh, bob, Publish::clear(realm(), "s/a")),
        }
        assert_eq!(changes(mesh, page), [change]);
        restore(mesh, page, backup, entries);
        assert_eq!(changes(mesh, page), ["gap", "open"]);
    }
}

#[test]
fn a_restore_is_a_loss_only_for_the_views_whose_values_it_changes() {
    for (topic, expected) in [("s/b", &["gap", "no s/b"][..]), ("other", &[])] {
        let mesh = &mut kept();
        let writer = mesh.node(&[0]);
        send(mesh, writer, value("s/a", "1"));
        let backup = store(mesh, 0).clone();
        send(mesh, writer, value(topic, "2"));
        let page = viewer(mesh, &[0]);
        changes(mesh, page);
        restore(mesh, page, backup, 0);
        assert_eq!(changes(mesh, page), expected);
    }
}

#[test]
fn a_station_that_catches_up_serves_the_later_write_whichever_peer_it_reaches_first() {
    for (first, is_cleared) in [(0, false), (1, false), (0, true), (1, true)] {
        let mesh = &mut keeping(3, &Store::default());
        let (ann, bob, page) = (mesh.node(&[0]), mesh.node(&[1]), viewer(mesh, &[2]));
        send(mesh, ann, value("s/a", "first"));
        assert_eq!(changes(mesh, page), ["live", "first"]);
        mesh.cut(0, 2);
        mesh.cut(1, 2);
        send(mesh, ann, value("s/a", "ann"));
        mesh.run(5000);
        match is_cleared {
            true => send(mesh, bob, Publish::clear(realm(), "s/a")),
            false => send(mesh, bob, value("s/a", "bob")),
        }
        mesh.stalled.retain(|(a, b)| a + b != first + 2);
        mesh.run(10_000);
        mesh.heal();
        let (change, values): (_, &[_]) = match is_cleared {
            true => ("no s/a", &["live"]),
            false => ("bob", &["bob", "live"]),
        };
        assert_eq!(changes(mesh, page), [change]);
        let fresh = viewer(mesh, &[2]);
        assert_eq!(changes(mesh, fresh), values);
    }
}

#[test]
fn linked_stations_serve_the_later_write_although_its_clock_is_behind() {
    let mesh = &mut keeping(2, &Store::default());
    let (ann, bob, page) = (mesh.node(&[0]), mesh.node(&[1]), viewer(mesh, &[0]));
    let mut ahead = mesh.now();
    ahead.wall = ahead.wall.saturating_add(MINUTE);
    mesh.client(ann)
        .publish(ahead, value("s/a", "ann"))
        .unwrap();
    mesh.run(5000);
    send(mesh, bob, value("s/a", "bob"));
    assert_eq!(changes(mesh, page), ["live", "bob"]);
}

#[test]
fn a_view_becomes_live_at_another_station_while_its_own_is_down() {
    let mesh = &mut keeping(2, &Store::default());
    let (writer, page) = (mesh.node(&[1]), viewer(mesh, &[0, 1]));
    send(mesh, writer, value("s/a", "1"));
    mesh.cut(0, 1);
    send(mesh, writer, value("s/a", "2"));
    assert_eq!(changes(mesh, page), ["live", "1"]);
    mesh.cut(page.0, 0);
    mesh.run(1100);
    assert_eq!(changes(mesh, page), ["2"]);
}

#[test]
fn a_silent_station_shows_as_offline_within_15_seconds() {
    let mesh = &mut kept();
    let page = viewer(mesh, &[0]);
    mesh.stalled.insert((0, page.0));
    mesh.run(15_000);
    assert_eq!(changes(mesh, page), ["offline"]);
    mesh.stalled.clear();
    mesh.run(100);
    assert_eq!(changes(mesh, page), ["live"]);
    for _ in 0..100 {
        mesh.run(1000);
        assert_eq!(changes(mesh, page), NOTHING);
    }
}

#[test]
fn a_view_is_refused_until_one_of_its_stations_keeps_the_realm() {
    let mesh = &mut MeshNet::new(2);
    mesh.batches = Batches::Sign;
    let page = viewer(mesh, &[0, 1]);
    assert_eq!(changes(mesh, page), ["refused"]);
    let obstacle = mesh.client(page.0).view(page.1).unwrap().obstacle();
    assert_eq!(obstacle, Some(Obstacle::Station(SubscribeRefusal::NotKept)));
    mesh.stores.insert(1, Store::default());
    mesh.restart(1);
    mesh.heal();
    assert_eq!(changes(mesh, page), ["live"]);
}

#[test]
fn a_full_view_reports_a_loss_and_uses_the_room_of_cleared_topics() {
    let mesh = &mut kept();
    let mut limits = ClientLimits::default();
    limits.lanes = 2;
    let node = mesh.configured_node(&[0], |config| config.limits(limits));
    let (writer, page) = (mesh.node(&[0]), open_view(mesh, node, Sources::Open));
    for topic in ["s/a", "s/b", "s/c"] {
        send(mesh, writer, value(topic, topic));
    }
    assert_eq!(changes(mesh, page), ["dropped", "live", "s/a", "s/b"]);
    send(mesh, writer, Publish::clear(realm(), "s/a"));
    assert_eq!(changes(mesh, page), ["no s/a"]);
    mesh.run(MINUTE);
    assert!(changes(mesh, page).contains(&"s/c".into()));
}

#[test]
fn a_steady_writer_causes_no_question_and_closing_leaves_no_subscription() {
    let mesh = &mut kept();
    let writer = mesh.node(&[0]);
    send(mesh, writer, value("s/a", "1"));
    let (node, view) = viewer(mesh, &[0]);
    // A question would stay open, because the station does not get it.
    mesh.stalled.insert((node, 0));
    send(mesh, writer, value("s/a", "2"));
    assert_eq!(changes(mesh, (node, view)), ["2", "live"]);
    let (now, client) = (mesh.now(), mesh.client(node));
    assert_eq!(client.status().subscriptions, 1);
    client.close_view(now, view);
    assert_eq!(client.status().subscriptions, 0);
}

#[test]
fn until_gives_its_hour_without_replaying_the_rest() {
    static SENT: AtomicUsize = AtomicUsize::new(0);
    let mesh = &mut kept();
    let writer = mesh.node(&[0]);
    let start = mesh.now().wall.saturating_add(60 * MINUTE);
    for _ in 0..5 {
        mesh.publish(writer, 3);
        mesh.run(60 * MINUTE);
    }
    for _ in 0..12 {
        send(mesh, writer, value(TOPIC, &"x".repeat(250_000)));
    }
    let count = |bytes: &[u8]| {
        SENT.fetch_add(bytes.len(), Ordering::Relaxed);
        bytes.to_vec()
    };
    mesh.rewrites.insert(0, Box::new(count));
    let hour = open().history(Start::Time(start)).queue_capacity(2);
    let hour = reader(mesh, &[0], hour.until(start.saturating_add(60 * MINUTE)));
    assert_eq!(read_all(mesh, hour), with(&[], 4..=6, &["caught_up"]));
    // The floor rises at least once for each MiB.
    assert!(SENT.load(Ordering::Relaxed) < 2 << 20);
}

#[test]
fn until_needs_an_earlier_start_and_no_position() {
    let mesh = &mut kept();
    let (node, now) = (mesh.node(&[0]), mesh.now());
    let later = open().history(Start::Time(now.wall.saturating_add(1)));
    for request in [
        later,
        open().history(Start::Last),
        open().committing(),
        open().complete(),
    ] {
        let refused = mesh.client(node).subscribe(now, request.until(now.wall));
        assert_eq!(refused.unwrap_err().reason, Refusal::BadUntil);
    }
}
