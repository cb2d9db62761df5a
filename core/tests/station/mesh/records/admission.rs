//! Who may subscribe and publish at a station.

use tidings::code::PublishRefusal;
use tidings::{Admission, Now, Outcome};

use super::*;
use crate::common::{Fact, Far, NOTHING, TOPIC, at, station};

const NOT_ALLOWED: Outcome = Outcome::Refused(PublishRefusal::NotAllowed);

fn members_only(host: usize, stations: usize) -> StationConfig {
    trusting(host, stations).admit(realm(), Admission::Members)
}

fn may_publish(mesh: &mut MeshNet, node: usize) -> bool {
    mesh.publish(node, 1);
    mesh.outcomes.pop().expect("answered") != NOT_ALLOWED
}

#[test]
fn a_revocation_at_one_station_ends_access_at_its_peer_at_once() {
    let mut mesh = MeshNet::of([members_only(0, 2), members_only(1, 2)]);
    let [alice, bob] = [0, 1].map(|station| mesh.node(&[station]));
    assert!(!may_publish(&mut mesh, bob));
    for node in [alice, bob] {
        mesh.issue(alice, REALM_KEY, membership(node));
    }
    let readers = [alice, bob].map(|node| mesh.subscribe(node, TOPIC));
    mesh.run(1000);
    mesh.publish(alice, 1);
    mesh.run(1000);
    assert_eq!(readers.map(|reader| mesh.words(reader)), [["1"], ["1"]]);

    mesh.issue(alice, REALM_KEY, withdrawn(membership(bob)));
    assert!(!may_publish(&mut mesh, bob));
    mesh.publish(alice, 1);
    mesh.run(120_000);
    assert_eq!(mesh.words(readers[0]), ["2"]);
    let words = mesh.words(readers[1]);
    assert!(words.contains(&"subscription_refused".into()), "{words:?}");
    assert!(!words.contains(&"2".into()), "{words:?}");
}

#[test]
fn a_silent_subscriber_stays_through_a_renewal_and_leaves_at_expiry() {
    let mut mesh = MeshNet::of([members_only(0, 1)]);
    let node = mesh.node(&[0]);
    let first = mesh.endorse_for(node, 10_000);
    assert_eq!(mesh.put(node, &first), Ok(()));
    let reader = mesh.subscribe(node, TOPIC);
    let second = mesh.endorse_for(node, 90_000);
    assert_eq!(mesh.put(node, &second), Ok(()));
    mesh.run(89_999);
    assert_eq!(mesh.words(reader), NOTHING);
    mesh.run(1);
    assert_eq!(mesh.stations[0].status().subscriptions, 0);
    assert!(!may_publish(&mut mesh, node));
}

#[test]
fn a_membership_ends_when_either_clock_says_so() {
    let mut draft = RecordDraft::new(realm(), membership(9), at(0).wall);
    draft.expires_at = at(1000).wall;
    let record = draft.sign(&signer(REALM_KEY)).unwrap();
    for (mono, wall) in [(1, 1000), (1000, 1)] {
        let mut station = station(members_only(0, 1).stored_records([record.clone()]));
        let mut far = Far::dial(&mut station, at(0), signer(9));
        let later = Now::new(at(mono).mono, at(wall).wall);
        for (seq, now) in [(1, at(0)), (2, later)] {
            let fact = Fact::numbered(seq).sign(&signer(9));
            assert!(far.publish(&mut station, now, seq, &fact).is_ok());
        }
        // This node lacks the `records` capability, so it gets the older code.
        assert_eq!(
            far.types(&mut station, later),
            ["published 1 no_subscriber", "published 2 not_the_publisher"]
        );
    }
}

#[test]
fn a_list_admits_its_nodes_and_overrides_the_default() {
    let config = member(0, 1).admit_by_default(Admission::Nodes([id(2)].into()));
    let mut mesh = MeshNet::of([config.admit(realm(), Admission::Nodes([id(1)].into()))]);
    let nodes = [0, 0].map(|station| mesh.node(&[station]));
    assert_eq!(
        nodes.map(|node| may_publish(&mut mesh, node)),
        [true, false]
    );
}

#[test]
fn neither_a_delegation_nor_a_peers_word_makes_a_member() {
    let mut mesh = MeshNet::of([members_only(0, 2), member(1, 2)]);
    let [node, accomplice] = [0, 1].map(|station| mesh.node(&[station]));
    mesh.issue(node, REALM_KEY, directory(ORG_KEY));
    mesh.issue(node, ORG_KEY, delegation(id(node), true));
    mesh.issue(accomplice, ORG_KEY, membership(node));
    assert!(!may_publish(&mut mesh, node));
}

#[test]
fn admitting_members_needs_a_realm_key() {
    let config = member(0, 1).admit(realm(), Admission::Members);
    assert_eq!(config.build().unwrap_err().setting, "trust");
}
