//! Who gets terms from a station, and what the source `invited` makes of them.

mod invited;

use tidings::code::RecordRefusal::StoreFull;
use tidings::record::TermDraft;
use tidings::wire::capability::{FLOW_CONTROL, MESH, RECORDS, TERMS};
use tidings::wire::{FeedOpen, Role};
use tidings::{Admission, ClientConfig, Intake, RealmId, StationRef, WallMs};

use super::*;
use crate::common::{Far, at, client, station};
use crate::mesh::net::limits;

/// A term with so many spans, which is also its version.
fn term_of(realm: RealmId, host: usize, spans: u64) -> Record {
    let mut draft = TermDraft::new(id(host));
    let span = |number| WallMs::new(2 * number)..WallMs::new(2 * number + 1);
    (draft.version, draft.term.spans) = (spans, (0..spans).map(span).collect());
    let draft = draft.to_record(realm, at(0).wall);
    draft.sign(&signer(REALM_KEY)).unwrap()
}

fn endorsement(host: usize) -> Record {
    let draft = RecordDraft::new(realm(), membership(host), at(0).wall);
    draft.sign(&signer(REALM_KEY)).unwrap()
}

/// The records that these frames submit.
fn submitted(bodies: &[Vec<u8>]) -> Vec<&[u8]> {
    let frames = bodies.iter().map(|body| Frame::decode_with(body, RECORDS));
    let record = |frame| match frame {
        Ok(Frame::PutRecord(put)) => Some(put.record),
        _ => None,
    };
    frames.filter_map(record).collect()
}

#[test]
fn a_station_shares_terms_only_with_a_peer_that_knows_them() {
    let records = [
        term_of(realm(), 7, 1),
        endorsement(7),
        term_of(realm(), 8, 1),
        term_of(realm(), 9, 1),
        endorsement(9),
    ];
    for (bit, shared) in [(0, &[1, 4][..]), (TERMS, &[0, 1, 2, 3, 4])] {
        let mut station = station(trusting(0, 2).stored_records(records.clone()));
        let mut peer = Far::dial_as(&mut station, at(0), signer(1), |link| {
            (link.role, link.capabilities) = (Role::Station, FLOW_CONTROL | MESH | RECORDS | bit);
        });
        let open = FeedOpen {
            mesh: None,
            resume: None,
        };
        let taken = peer.frame(&mut station, at(0), &Frame::FeedOpen(open));
        assert_eq!(taken, Ok(Intake::Open));
        let expected = Vec::from_iter(shared.iter().map(|at| records[*at].as_bytes()));
        assert_eq!(submitted(&peer.read(&mut station, at(0))), expected);
    }
}

#[test]
fn a_node_submits_a_term_only_to_a_station_that_knows_terms() {
    let mut client = client(ClientConfig::new(signer(9)).station(None));
    let mut old = Far::answer_as(&mut client, at(0), signer(0), StationRef(0), |link| {
        link.capabilities = RECORDS;
    });
    let member = endorsement(7);
    let request = client.put_record(at(0), &term_of(realm(), 7, 1)).unwrap();
    client.put_record(at(0), &member).unwrap();
    let refusal = (StationRef(0), Err(RecordError::NoTerms));
    assert_eq!(client.poll_stored(request), Some(vec![refusal]));
    assert_eq!(
        submitted(&old.read(&mut client, at(0))),
        [member.as_bytes()]
    );
}

#[test]
fn a_node_gets_terms_at_any_station_but_only_while_it_is_admitted() {
    let config = |host| trusting(host, 2).admit(realm(), Admission::Members);
    let mut mesh = MeshNet::of([config(0), config(1)]);
    let [issuer, node] = [0, 1].map(|station| mesh.trusting_node(&[station]));
    let (term, query) = (term_of(realm(), 9, 1), Query::Term(realm(), id(9)));
    assert_eq!(mesh.put(issuer, &term), Ok(()));
    assert_eq!(mesh.find(node, query.clone()), Err(RecordError::Unanswered));
    mesh.issue(issuer, REALM_KEY, membership(node));
    assert_eq!(mesh.find(node, query.clone()), Ok(vec![term]));

    mesh.issue(issuer, REALM_KEY, withdrawn(membership(node)));
    assert_eq!(mesh.find(node, query.clone()), Err(RecordError::Unanswered));
    // A valid membership needs no term.
    let member = mesh.issue(issuer, REALM_KEY, membership(9));
    assert_eq!(mesh.find(node, query), Ok(vec![member]));
}

/// A station with room for 32 member records, and a node.
fn small_store(config: StationConfig) -> (MeshNet, usize) {
    let mut mesh = MeshNet::of([config.limits(limits(|limits| limits.record_bytes = 32 * 1280))]);
    let node = mesh.trusting_node(&[0]);
    (mesh, node)
}

/// Submits records until the store refuses one, and returns how many it has taken.
fn fill(mesh: &mut MeshNet, node: usize, record: impl Fn(usize) -> Record) -> usize {
    let answers = (0..40).map(|host| mesh.put(node, &record(host)));
    let (taken, refusal) = answers
        .enumerate()
        .find(|(_, answer)| answer.is_err())
        .unwrap();
    assert_eq!(refusal, refused(StoreFull));
    taken
}

#[test]
fn terms_leave_half_of_the_store_to_members() {
    let (mut mesh, node) = small_store(trusting(0, 1));
    assert_eq!(fill(&mut mesh, node, |host| term_of(realm(), host, 0)), 16);
    assert!(mesh.reports.contains(&(0, "record_bytes")));
    assert_eq!(mesh.put(node, &term_of(realm(), 0, 1)), refused(StoreFull));
    assert_eq!(fill(&mut mesh, node, endorsement), 16);

    // A full store still takes the report of a theft.
    let mut stolen = TermDraft::of(&term_of(realm(), 0, 0)).unwrap();
    stolen.mark_stolen(WallMs::new(0));
    let stolen = stolen.to_record(realm(), mesh.now().wall);
    assert_eq!(
        mesh.put(node, &stolen.sign(&signer(REALM_KEY)).unwrap()),
        Ok(())
    );
}

#[test]
fn strangers_cannot_crowd_out_a_trusted_realm_with_many_terms_or_growing_ones() {
    let pinned = RealmId::of_name("pinned");
    let (mut mesh, node) = small_store(trusting(0, 1).pin(pinned));
    assert_eq!(fill(&mut mesh, node, |host| term_of(pinned, host, 0)), 8);
    assert_eq!(fill(&mut mesh, node, |host| term_of(pinned, host, 128)), 0);
    assert_eq!(fill(&mut mesh, node, |host| term_of(realm(), host, 0)), 8);
    assert_eq!(fill(&mut mesh, node, endorsement), 16);
}
