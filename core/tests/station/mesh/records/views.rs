//! Views whose publishers' records lapse, return or arrive late.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use tidings::latest::Status;
use tidings::{Batches, Publish, Sources};

use super::*;
use crate::common::NOTHING;
use crate::mesh::kept::latest::{Viewer, changes, open_view, send, value};
use crate::mesh::store::Store;

const MINUTE: u64 = 60_000;

/// A kept realm that anybody may use, a node that issues records, and a view of the organisation.
fn realm_with_view() -> (MeshNet, usize, Viewer) {
    let mut mesh = MeshNet::of([trusting(0, 1)]);
    mesh.batches = Batches::Sign;
    mesh.stores.insert(0, Store::default());
    mesh.restart_as(0, trusting(0, 1));
    mesh.run(6000);
    let [issuer, node] = [(); 2].map(|()| mesh.trusting_node(&[0]));
    mesh.issue(issuer, REALM_KEY, directory(ORG_KEY));
    let page = open_view(&mut mesh, node, Sources::Org("acme".into()));
    assert_eq!(changes(&mut mesh, page), ["live"]);
    (mesh, issuer, page)
}

fn delegate(mesh: &mut MeshNet, issuer: usize, node: usize) {
    mesh.issue(issuer, REALM_KEY, directory(ORG_KEY));
    mesh.issue(issuer, ORG_KEY, delegation(id(node), false));
}

#[test]
fn a_view_recovers_within_a_minute_after_lapsed_records_return() {
    // With many publishers, the view loads again instead of asking about each.
    for count in [1, 20] {
        let (mut mesh, issuer, page) = realm_with_view();
        let mesh = &mut mesh;
        let writers = Vec::from_iter((0..count).map(|_| mesh.node(&[0])));
        for &writer in &writers {
            delegate(mesh, issuer, writer);
            send(mesh, writer, value(&format!("s/{writer}"), "on"));
        }
        assert_eq!(changes(mesh, page), vec!["on"; count]);
        mesh.run(40 * MINUTE);
        mesh.cut(page.0, 0);
        mesh.heal();
        mesh.run(10 * MINUTE);
        assert_eq!(changes(mesh, page)[0], "dropped");
        let view = mesh.client(page.0).view(page.1).unwrap();
        assert_eq!((view.values().count(), view.refused().count()), (0, count));

        for &writer in &writers {
            delegate(mesh, issuer, writer);
        }
        mesh.run(MINUTE);
        assert_eq!(changes(mesh, page), vec!["on"; count]);
    }
}

#[test]
fn a_view_reads_a_refused_value_again_once_its_writer_is_delegated() {
    let (mut mesh, issuer, page) = realm_with_view();
    let mesh = &mut mesh;
    let writer = mesh.node(&[0]);
    send(mesh, writer, value("s/a", "early"));
    delegate(mesh, issuer, writer);
    mesh.run(500);
    send(mesh, writer, value("s/a", "new"));
    assert_eq!(changes(mesh, page), NOTHING);
    mesh.run(20_000);
    assert_eq!(changes(mesh, page), ["new"]);
}

#[test]
fn a_refused_member_removes_no_value_and_causes_at_most_one_load_a_minute() {
    static LOADS: AtomicUsize = AtomicUsize::new(0);
    let (mut mesh, issuer, page) = realm_with_view();
    let mesh = &mut mesh;
    let [desk, member] = [(); 2].map(|()| mesh.node(&[0]));
    delegate(mesh, issuer, desk);
    send(mesh, desk, value("s/a", "wanted"));
    assert_eq!(changes(mesh, page), ["wanted"]);
    let count_loads = |bytes: &[u8]| {
        let filters = bytes.windows(3).filter(|text| text == b"s/*");
        LOADS.fetch_add(filters.count(), Relaxed);
        bytes.to_vec()
    };
    mesh.rewrites.insert(page.0, Box::new(count_loads));
    for _ in 0..120 {
        send(mesh, member, Publish::clear(realm(), "s/a"));
    }
    assert_eq!((changes(mesh, page).len(), LOADS.load(Relaxed)), (0, 0));

    for topic in 0..4200 {
        let (now, junk) = (mesh.now(), value(&format!("s/{topic}"), "junk"));
        mesh.client(member).publish(now, junk).unwrap();
        mesh.run(u64::from(topic % 100 == 0));
    }
    for _ in 0..360 {
        send(mesh, member, value("s/a", "unwanted"));
    }
    assert!((1..=3).contains(&LOADS.load(Relaxed)));
    assert!(changes(mesh, page).iter().all(|change| change == "dropped"));
    let view = mesh.client(page.0).view(page.1).unwrap();
    assert_eq!(view.status(), Status::Live);
    assert_eq!(view.get("s/a").unwrap().decode(), Ok("wanted"));
}
