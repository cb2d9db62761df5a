//! How a client judges the answers of honest, stale, silent and lying stations.

use tidings::code::SourceRefusal::*;
use tidings::{OnFull, RealmId, Sources};

use super::*;
use crate::common::{TOPIC, lagging};
use crate::mesh::net::Reader;

/// Stations that share nothing.
fn islands(count: u64) -> MeshNet {
    MeshNet::of((0..count).map(|host| StationConfig::new(signer(host))))
}

fn subscribe(mesh: &mut MeshNet, node: usize, sources: Sources) -> Reader {
    let (now, request) = (mesh.now(), lagging(realm(), TOPIC, sources));
    let subscription = mesh.client(node).subscribe(now, request).unwrap();
    mesh.run(1000);
    (node, subscription)
}

#[test]
fn one_lying_station_of_three_cannot_admit_a_stranger_or_exclude_a_member() {
    for liar in 0..3 {
        let mut mesh = islands(3);
        let node = mesh.trusting_node(&[0, 1, 2]);
        let genuine = mesh.issue(node, REALM_KEY, membership(8));
        assert_eq!(mesh.find_member(node, 9), denied(NotFound));
        let mut forged = mesh.sign(REALM_KEY, membership(9)).as_bytes().to_vec();
        *forged.last_mut().unwrap() ^= 1;
        let lies = [
            genuine.clone(),
            mesh.sign(OTHER_KEY, membership(9)),
            mesh.sign(OTHER_KEY, withdrawn(membership(8))),
            mesh.sign(REALM_KEY, delegation(id(9), false)),
            mesh.sign_with(REALM_KEY, membership(9), |draft| {
                draft.realm = RealmId::of_name("x")
            }),
        ];
        for lie in lies
            .iter()
            .map(Record::as_bytes)
            .chain([&forged[..], &[0xff]])
        {
            mesh.substitute(liar, lie);
            assert_eq!(mesh.find_member(node, 9), Err(RecordError::Unanswered));
            assert_eq!(mesh.find_member(node, 8), Ok(vec![genuine.clone()]));
        }
    }
}

#[test]
fn a_revocation_wins_if_any_station_reports_it_within_a_second() {
    for (honest, delay) in [(0, 0), (1, 500), (2, 999), (2, 1000)] {
        let mut mesh = islands(3);
        let (node, operator) = (mesh.trusting_node(&[0, 1, 2]), mesh.node(&[honest]));
        let stale = mesh.issue(node, REALM_KEY, membership(9));
        mesh.issue(operator, REALM_KEY, withdrawn(membership(9)));
        mesh.stalled.insert((honest, node));
        let (now, query) = (mesh.now(), Query::Member(realm(), id(9)));
        let request = mesh.client(node).find_records(now, query).unwrap();
        mesh.run(delay);
        mesh.stalled.clear();
        mesh.run(0);
        let expected = if delay < 1000 {
            denied(Withdrawn)
        } else {
            Ok(vec![stale])
        };
        assert_eq!(mesh.client(node).poll_found(request), Some(expected));
    }
}

#[test]
fn a_silent_station_prevents_not_found_until_another_takes_its_place() {
    let mut mesh = islands(4);
    let node = mesh.trusting_node(&[0, 1, 2, 3]);
    mesh.stalled.insert((1, node));
    assert_eq!(mesh.find_member(node, 9), Err(RecordError::Unanswered));
    assert_eq!(mesh.count(3, "record_lookups"), 0);
    assert_eq!(mesh.find_member(node, 9), denied(NotFound));
}

#[test]
fn a_failed_lookup_is_reported_as_a_drop_and_is_not_cached() {
    let mut mesh = islands(1);
    let [node, publisher] = [0, 0].map(|station| mesh.trusting_node(&[station]));
    mesh.issue(node, REALM_KEY, membership(publisher));
    let reader = subscribe(&mut mesh, node, Sources::Members);
    for (available, expected) in [(false, "dropped undecided_source 1"), (true, "2")] {
        mesh.stations[0].set_records_available(available);
        mesh.publish(publisher, 1);
        mesh.run(2000);
        assert_eq!(mesh.words(reader).last().unwrap(), expected);
    }
}

#[test]
fn a_burst_that_arrives_before_the_verdict_is_delivered_whole() {
    let mut mesh = islands(1);
    let [node, publisher] = [0, 0].map(|station| mesh.trusting_node(&[station]));
    mesh.issue(node, REALM_KEY, membership(publisher));
    let reader = subscribe(&mut mesh, node, Sources::Members);
    mesh.stalled.insert((node, 0));
    for _ in 0..10 {
        mesh.publish(publisher, 200);
    }
    mesh.stalled.clear();
    mesh.run(1000);
    let expected: Vec<_> = (1..=2000).map(|seq| seq.to_string()).collect();
    assert_eq!(mesh.words(reader), expected);
}

#[test]
fn forty_members_may_start_at_once() {
    let mut mesh = islands(1);
    let node = mesh.trusting_node(&[0]);
    let reader = subscribe(&mut mesh, node, Sources::Members);
    for _ in 0..40 {
        let publisher = mesh.node(&[0]);
        mesh.issue(node, REALM_KEY, membership(publisher));
        mesh.publish(publisher, 1);
    }
    mesh.run(1000);
    assert_eq!(mesh.words(reader), ["1"; 40]);
}

#[test]
fn a_paused_reader_delays_no_lookup() {
    let mut mesh = islands(1);
    let [node, publisher] = [0, 0].map(|station| mesh.trusting_node(&[station]));
    mesh.issue(node, REALM_KEY, membership(publisher));
    let slow = crate::common::open()
        .on_full(OnFull::Pause)
        .queue_capacity(1);
    let now = mesh.now();
    let slow = (node, mesh.client(node).subscribe(now, slow).unwrap());
    let reader = subscribe(&mut mesh, node, Sources::Members);
    mesh.publish(publisher, 1);
    mesh.run(20_000);
    assert_eq!(mesh.count(0, "record_lookups"), 1);
    assert_eq!(mesh.words(reader), ["1"]);
    assert_eq!(mesh.words(slow), ["caught_up", "1"]);
}

#[test]
fn a_lookup_at_a_silent_station_ends_after_its_timeout() {
    let mut mesh = islands(1);
    let [node, publisher] = [0, 0].map(|station| mesh.trusting_node(&[station]));
    let reader = subscribe(&mut mesh, node, Sources::Members);
    mesh.stalled.insert((node, 0));
    mesh.publish(publisher, 1);
    mesh.run(7000);
    assert_eq!(mesh.words(reader), ["dropped undecided_source 1"]);
}

#[test]
fn traffic_does_not_keep_a_revoked_publisher_admitted() {
    let mut mesh = islands(1);
    let [node, publisher] = [0, 0].map(|station| mesh.trusting_node(&[station]));
    mesh.issue(node, REALM_KEY, membership(publisher));
    let reader = subscribe(&mut mesh, node, Sources::Members);
    for second in (0..400).step_by(10) {
        if second == 100 {
            mesh.issue(node, REALM_KEY, withdrawn(membership(publisher)));
        }
        mesh.publish(publisher, 1);
        mesh.run(10_000);
        // The fact at 270 s starts the refresh, 30 s before the verdict would expire.
        let expected = match second {
            ..=270 => (second / 10 + 1).to_string(),
            280 => "source_refused".into(),
            _ => String::new(),
        };
        assert_eq!(mesh.words(reader).concat(), expected, "{second}");
        assert_eq!(mesh.count(0, "record_lookups") == 1, second < 270);
    }
}

#[test]
fn a_delegate_passes_for_its_organisation_only_while_the_whole_chain_holds() {
    for (key, change, reason) in [
        (ORG_KEY, withdrawn(delegation(id(2), false)), Withdrawn),
        (REALM_KEY, withdrawn(directory(ORG_KEY)), Withdrawn),
        (REALM_KEY, directory(OTHER_KEY), NotDelegated),
    ] {
        let mut mesh = islands(1);
        let [node, delegate] = [0, 0].map(|station| mesh.trusting_node(&[station]));
        mesh.issue(node, REALM_KEY, directory(ORG_KEY));
        mesh.issue(node, ORG_KEY, delegation(id(delegate), false));
        let sources = [
            Sources::Org("acme".into()),
            Sources::Org("other".into()),
            Sources::Members,
        ];
        let readers = sources.map(|sources| subscribe(&mut mesh, node, sources));
        mesh.publish(delegate, 1);
        mesh.run(1000);
        assert_eq!(
            readers.map(|reader| mesh.words(reader).concat()),
            ["1", "source_refused", "source_refused"]
        );
        mesh.issue(node, key, change);
        let query = Query::Delegate(realm(), "acme".into(), id(delegate));
        assert_eq!(mesh.find(node, query), denied(reason));
    }
}

#[test]
fn an_advertisement_counts_only_with_a_current_distributor_delegation() {
    let mut mesh = MeshNet::of([trusting(0, 1)]);
    let node = mesh.trusting_node(&[0]);
    let directory = mesh.issue(node, REALM_KEY, directory(ORG_KEY));
    let [.., kept] = [7, 8, 9].map(|host| {
        let advertisement = Statement::Advertisement {
            org: "acme".into(),
            directory: directory.clone(),
            delegation: mesh.issue(node, ORG_KEY, delegation(id(host), true)),
        };
        mesh.issue(node, host as u64, advertisement)
    });
    let stolen = kept.renewal(mesh.now().wall).sign(&signer(OTHER_KEY));
    assert_eq!(stolen.map(drop), refused(RecordRefusal::UntrustedSigner));
    mesh.issue(node, ORG_KEY, withdrawn(delegation(id(7), true)));
    mesh.issue(node, ORG_KEY, delegation(id(8), false));
    let query = Query::Distributors(realm(), "acme".into());
    assert_eq!(mesh.find(node, query), Ok(vec![kept]));
}

#[test]
fn open_requests_are_limited_and_end_with_their_link() {
    let mut mesh = islands(1);
    let node = mesh.trusting_node(&[0]);
    let now = mesh.now();
    let find = |mesh: &mut MeshNet| mesh.client(node).find_records(now, Query::Key([0; 32]));
    let requests: Vec<_> = (0..4096).map(|_| find(&mut mesh).unwrap()).collect();
    assert_eq!(find(&mut mesh), Err(RecordError::Busy));
    mesh.cut(node, 0);
    assert_eq!(find(&mut mesh), Err(RecordError::NoStation));
    for request in requests {
        assert_eq!(
            mesh.client(node).poll_found(request),
            Some(Err(RecordError::Unanswered))
        );
    }
    let mut lines = mesh.client(node).memory().lines.into_iter();
    assert_eq!(
        lines
            .find(|line| line.name == "record_requests")
            .unwrap()
            .used,
        0
    );
}
