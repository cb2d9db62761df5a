//! What a station accepts, shares, stores and forgets.

use tidings::code::RecordRefusal::*;
use tidings::{Now, RealmId, StationRef};

use super::*;
use crate::common::{at, move_to, station};
use crate::mesh::net::limits;

#[test]
fn an_invalid_record_is_refused_with_its_reason_and_changes_nothing() {
    let mut mesh = MeshNet::of([trusting(0, 1)]);
    let node = mesh.trusting_node(&[0]);
    let held = mesh.issue(node, REALM_KEY, membership(9));
    let mut forged = mesh
        .sign(REALM_KEY, withdrawn(membership(9)))
        .as_bytes()
        .to_vec();
    // The station must not take a record with a known signature for a copy.
    let signature = forged.len() - 64;
    forged[signature..].copy_from_slice(held.as_bytes().last_chunk::<64>().unwrap());
    let expired = mesh.endorse_for(9, 1);
    let early = mesh.sign_with(REALM_KEY, membership(9), |draft| {
        draft.issued_at = draft.issued_at.saturating_add(400_000);
    });
    let foreign = mesh.sign(OTHER_KEY, withdrawn(membership(9)));
    let orphan = mesh.sign(ORG_KEY, delegation(id(9), false));
    for (bytes, reason) in [
        (&[][..], Malformed),
        (&held.as_bytes()[..100], Malformed),
        (&[0; 4097], TooLarge),
        (&forged, SignatureInvalid),
        (expired.as_bytes(), Expired),
        (early.as_bytes(), NotYetValid),
        (foreign.as_bytes(), UntrustedSigner),
        (orphan.as_bytes(), UntrustedSigner),
    ] {
        mesh.substitute(node, bytes);
        assert_eq!(mesh.put(node, &held), refused(reason));
        assert_eq!(mesh.find_member(node, 9), Ok(vec![held.clone()]));
        assert_eq!(mesh.held(0), 1);
    }
}

#[test]
fn only_a_new_endorsement_overrides_a_tombstone() {
    let mut mesh = MeshNet::new(1);
    let node = mesh.trusting_node(&[0]);
    let old = mesh.issue(node, REALM_KEY, membership(9));
    mesh.issue(node, REALM_KEY, withdrawn(membership(9)));
    mesh.run(1000);
    let renewed = old.renewal(mesh.now().wall).sign(&signer(REALM_KEY));
    for replay in [old, renewed.unwrap()] {
        assert_eq!(mesh.put(node, &replay), refused(Superseded));
    }
    assert_eq!(mesh.find_member(node, 9), denied(SourceRefusal::Withdrawn));
    let new = mesh.issue(node, REALM_KEY, membership(9));
    assert_eq!(mesh.find_member(node, 9), Ok(vec![new]));
}

#[test]
fn a_shortened_membership_cannot_be_replayed_at_any_station() {
    let mut mesh = MeshNet::new(2);
    let [a, b] = [0, 1].map(|station| mesh.trusting_node(&[station]));
    let long = mesh.issue(a, REALM_KEY, membership(9));
    mesh.cut(0, 1);
    let short = mesh.endorse_for(9, 1000);
    assert_eq!(mesh.put(a, &short), Ok(()));
    mesh.run(2000);
    mesh.heal();
    assert_eq!(mesh.put(b, &long), refused(Superseded));
    assert_eq!(mesh.find_member(b, 9), denied(SourceRefusal::Expired));
}

#[test]
fn stations_reconcile_after_a_partition_and_a_restart() {
    let mut mesh = MeshNet::of([trusting(0, 2), trusting(1, 2)]);
    let [a, b] = [0, 1].map(|station| mesh.trusting_node(&[station]));
    mesh.issue(a, REALM_KEY, membership(9));
    assert_eq!(mesh.held(1), 1);
    mesh.cut(0, 1);
    mesh.issue(b, REALM_KEY, withdrawn(membership(9)));
    for host in 100..200 {
        mesh.issue(a, REALM_KEY, membership(host));
    }
    // The second directory reaches the peer after the delegation that depends on it.
    mesh.issue(a, REALM_KEY, directory(ORG_KEY));
    mesh.issue(a, ORG_KEY, delegation(id(8), false));
    mesh.issue(a, REALM_KEY, directory(ORG_KEY));
    for _ in 0..2 {
        mesh.heal();
        assert_eq!([mesh.held(0), mesh.held(1)], [103; 2]);
        assert_eq!(mesh.find_member(a, 9), denied(SourceRefusal::Withdrawn));
        mesh.restart(0);
    }
}

#[test]
fn a_record_that_a_peer_could_not_take_is_offered_again() {
    let mut mesh = MeshNet::new(2);
    let [a, b] = [0, 1].map(|station| mesh.trusting_node(&[station]));
    mesh.stations[1].set_records_available(false);
    let record = mesh.issue(a, REALM_KEY, membership(9));
    assert_eq!(mesh.find_member(b, 9), Err(RecordError::Unanswered));
    assert!(mesh.reports.contains(&(0, "unavailable")));
    mesh.stations[1].set_records_available(true);
    mesh.run(30_000);
    assert_eq!(mesh.find_member(b, 9), Ok(vec![record]));
}

#[test]
fn a_record_and_its_copies_are_acknowledged_only_once_stored() {
    let mut mesh = MeshNet::of([member(0, 1).store_records(true)]);
    let node = mesh.trusting_node(&[0]);
    let record = mesh.sign(REALM_KEY, withdrawn(membership(9)));
    let submit = |mesh: &mut MeshNet| {
        let now = mesh.now();
        let request = mesh.client(node).put_record(now, &record).unwrap();
        mesh.run(1000);
        assert_eq!(mesh.client(node).poll_stored(request), None);
        request
    };
    for answer in [refused(NotStored), Ok(())] {
        let before_write = submit(&mut mesh);
        let writes = mesh.stations[0].poll_record_writes().unwrap();
        assert_eq!(writes.put, std::slice::from_ref(&record));
        let during_write = submit(&mut mesh);
        let now = mesh.now();
        mesh.stations[0].handle_records_written(now, answer.is_ok());
        assert!(mesh.stations[0].poll_record_writes().is_none());
        assert_eq!(mesh.find_member(node, 9), denied(SourceRefusal::Withdrawn));
        for request in [before_write, during_write] {
            assert_eq!(
                mesh.client(node).poll_stored(request),
                Some(vec![(StationRef(0), answer)])
            );
        }
    }
    assert_eq!(mesh.put(node, &record), Ok(()));
}

#[test]
fn strangers_leave_room_for_served_and_trusted_realms() {
    let (pinned, other) = (RealmId::of_name("pinned"), RealmId::of_name("other"));
    let sixteen_records = limits(|limits| limits.record_bytes = 16 * 1280);
    let mut mesh = MeshNet::of([trusting(0, 1).pin(pinned).limits(sixteen_records)]);
    let node = mesh.trusting_node(&[0]);
    for (realm, room) in [(other, 4), (pinned, 4), (realm(), 8)] {
        for host in 0..=room {
            let record = mesh.sign_with(REALM_KEY, membership(host), |draft| draft.realm = realm);
            let expected = if host < room {
                Ok(())
            } else {
                refused(StoreFull)
            };
            assert_eq!(mesh.put(node, &record), expected);
        }
    }
    mesh.issue(node, REALM_KEY, withdrawn(membership(0)));
    assert_eq!(mesh.held(0), 16);
    assert!(mesh.reports.contains(&(0, "record_bytes")));
}

#[test]
fn strangers_in_shared_storage_leave_room_for_a_trusted_realm() {
    let four_records = limits(|limits| limits.record_bytes = 4 * 1280);
    let mut mesh = MeshNet::of([trusting(0, 1).limits(four_records)]);
    for realm in [RealmId::of_name("other"), realm()] {
        let restored = [0, 1, 2].map(|host| {
            let record = mesh.sign_with(REALM_KEY, membership(host), |draft| draft.realm = realm);
            let now = mesh.now();
            mesh.stations[0].restore_record(now, record.as_bytes())
        });
        assert_eq!(restored, [Ok(()), Ok(()), Err(StoreFull)]);
    }
}

#[test]
fn a_link_submits_64_new_records_a_minute() {
    let mut mesh = MeshNet::new(1);
    let node = mesh.node(&[0]);
    let accepted: Vec<_> = (0..64)
        .map(|host| mesh.issue(node, OTHER_KEY, membership(host)))
        .collect();
    let excess = mesh.sign(OTHER_KEY, membership(64));
    assert_eq!(mesh.put(node, &excess), refused(RateLimited));
    assert_eq!(mesh.put(node, &accepted[0]), Ok(()));
    mesh.run(60_000);
    assert_eq!(mesh.put(node, &excess), Ok(()));
}

#[test]
fn a_tombstone_is_forgotten_only_when_both_clocks_agree() {
    const RETENTION_MS: u64 = 31 * 86_400_000 + 600_000;
    let draft = RecordDraft::new(realm(), withdrawn(membership(9)), at(0).wall);
    let tombstone = draft.sign(&signer(REALM_KEY)).unwrap();
    let mut station = station(
        member(0, 1)
            .store_records(true)
            .stored_records([tombstone.clone()]),
    );
    for (mono, wall) in [(1, 2 * RETENTION_MS), (RETENTION_MS, RETENTION_MS - 1)] {
        let _done = station.handle_timeout(Now::new(at(mono).mono, at(wall).wall));
        assert!(station.poll_record_writes().is_none());
    }
    move_to(&mut station, at(RETENTION_MS + 1));
    assert_eq!(
        station.poll_record_writes().unwrap().remove,
        [tombstone.slot()]
    );
}

#[test]
fn a_tombstone_that_is_overdue_at_the_start_stays_until_that_time_has_held_for_an_hour() {
    const HOUR: u64 = 3_600_000;
    let issued_at = at(0).wall.saturating_sub(40 * 24 * HOUR);
    let draft = RecordDraft::new(realm(), withdrawn(membership(9)), issued_at);
    let tombstone = draft.sign(&signer(REALM_KEY)).unwrap();
    let config = member(0, 1).store_records(true);
    let mut mesh = MeshNet::of([config.stored_records([tombstone.clone()])]);
    assert!(mesh.reports.contains(&(0, "expiry_held")));
    mesh.run(HOUR - 10_000);
    mesh.set_wall_ahead(24 * HOUR as i64);
    mesh.run(HOUR);
    assert!(mesh.stations[0].poll_record_writes().is_none());
    mesh.run(10_000);
    let writes = mesh.stations[0].poll_record_writes().unwrap();
    assert_eq!(writes.remove, [tombstone.slot()]);
}

/// A station with a store, and a node that submits records to it.
fn with_storage() -> (MeshNet, usize) {
    let mut mesh = MeshNet::of([trusting(0, 1).store_records(true)]);
    let node = mesh.trusting_node(&[0]);
    (mesh, node)
}

fn submit(mesh: &mut MeshNet, node: usize, statement: Statement) -> Record {
    let record = mesh.sign(REALM_KEY, statement);
    let now = mesh.now();
    mesh.client(node).put_record(now, &record).unwrap();
    mesh.run(1000);
    record
}

/// Answers the station's next write, and returns its records.
fn write(mesh: &mut MeshNet, stored: bool) -> Vec<Record> {
    let (now, station) = (mesh.now(), &mut mesh.stations[0]);
    let writes = station.poll_record_writes().unwrap();
    station.handle_records_written(now, stored);
    mesh.run(1000);
    writes.put
}

#[test]
fn a_tombstone_counts_at_once_but_as_stored_only_after_its_write() {
    let (mut mesh, node) = with_storage();
    let stored = |mesh: &MeshNet| Vec::from_iter(mesh.stations[0].stored_records().cloned());
    let kept = submit(&mut mesh, node, membership(8));
    let replaced = submit(&mut mesh, node, membership(9));
    assert_eq!(stored(&mesh), []);
    write(&mut mesh, true);
    assert_eq!(stored(&mesh), [kept.clone(), replaced]);
    assert_eq!(mesh.stations[0].tombstones().count(), 0);

    let tombstone = submit(&mut mesh, node, withdrawn(membership(9)));
    for is_stored in [false, true] {
        assert_eq!(stored(&mesh), std::slice::from_ref(&kept));
        assert!(mesh.stations[0].tombstones().eq([&tombstone]));
        write(&mut mesh, is_stored);
    }
    assert_eq!(stored(&mesh), [kept, tombstone]);
}

#[test]
fn a_lost_record_is_written_again_unless_it_was_replaced() {
    let (mut mesh, node) = with_storage();
    submit(&mut mesh, node, membership(8));
    let replaced = submit(&mut mesh, node, membership(9));
    write(&mut mesh, true);
    let tombstone = submit(&mut mesh, node, withdrawn(membership(9)));
    write(&mut mesh, true);
    let unknown = mesh.sign(REALM_KEY, membership(7));

    let station = &mut mesh.stations[0];
    assert_eq!(station.handle_records_lost(&[replaced, unknown], 2), 0);
    assert!(station.poll_record_writes().is_none());
    let lost = [tombstone];
    assert_eq!(station.handle_records_lost(&lost, 1), 1);
    assert_eq!(station.stored_records().count(), 1);
    let counters = station.status().counters;
    for counter in [("record_holes", 3), ("records_rewritten", 1)] {
        assert!(counters.contains(&counter), "{counters:?}");
    }
    assert_eq!(write(&mut mesh, true), lost);
    assert_eq!(mesh.stations[0].stored_records().count(), 2);
}

#[test]
fn a_station_tells_whether_it_has_a_realm_key() {
    assert!(station(trusting(0, 1)).has_realm_key());
    assert!(!station(member(0, 1)).has_realm_key());
}
