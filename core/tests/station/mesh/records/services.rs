//! The room that a full station reserves for the services of a trusted realm.

use tidings::LinkState;

use super::*;
use crate::mesh::net::limits;

#[test]
fn a_full_store_takes_the_records_of_a_distributor_and_no_others() {
    let four_records = limits(|limits| limits.record_bytes = 4 * 1280);
    let mut mesh = MeshNet::of([trusting(0, 1).limits(four_records)]);
    let node = mesh.trusting_node(&[0]);
    for host in 10..14 {
        mesh.issue(node, REALM_KEY, membership(host));
    }
    let advertisement = Statement::Advertisement {
        org: "acme".into(),
        directory: mesh.issue(node, REALM_KEY, directory(ORG_KEY)),
        delegation: mesh.issue(node, ORG_KEY, delegation(id(5), true)),
    };
    mesh.issue(node, REALM_KEY, membership(5));
    mesh.issue(node, 5, advertisement);

    let elsewhere = |draft: &mut RecordDraft| draft.realm = tidings::RealmId::of_name("other");
    for record in [
        mesh.sign(REALM_KEY, membership(6)),
        mesh.sign(ORG_KEY, delegation(id(6), false)),
        mesh.sign_with(OTHER_KEY, directory(OTHER_KEY), elsewhere),
    ] {
        assert_eq!(mesh.put(node, &record), refused(RecordRefusal::StoreFull));
    }
    for host in 100..160 {
        mesh.issue(node, ORG_KEY, delegation(id(host), true));
    }
    let excess = mesh.sign(ORG_KEY, delegation(id(160), true));
    assert_eq!(mesh.put(node, &excess), refused(RecordRefusal::StoreFull));
}

#[test]
fn only_issuers_and_distributors_connect_beyond_the_limit_of_links() {
    // Each further node has the next of these keys.
    let [realm_key, org_key, distributor, delegate, former] = [2, 3, 4, 5, 6];
    let config = member(0, 1).trust(realm(), key_id(&signer(realm_key)));
    let mut mesh = MeshNet::of([config.limits(limits(|limits| limits.links = 1))]);
    let node = mesh.node(&[0]);
    let appoint = |key: u64, is_distributor| delegation(id(key as usize), is_distributor);
    mesh.issue(node, realm_key, directory(org_key));
    mesh.issue(node, org_key, appoint(distributor, true));
    mesh.issue(node, org_key, appoint(delegate, false));
    mesh.issue(node, org_key, appoint(former, true));
    mesh.issue(node, org_key, withdrawn(appoint(former, true)));

    let are_up = [(); 5].map(|()| {
        let host = mesh.node(&[0]);
        mesh.client(host).status().links[0].state == LinkState::Up
    });
    assert_eq!(are_up, [true, true, true, false, false]);
    assert_eq!(mesh.count(0, "links_refused"), 2);
    assert!(mesh.reports.contains(&(0, "full")));
}
