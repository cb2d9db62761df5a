//! A station that does not have its records yet delays members, and refuses nobody for good.

use tidings::code::PublishRefusal::NotAllowed;
use tidings::internal::backbone::{finish_start, start_without_records};
use tidings::record::{RecordDraft, Statement, key_id};
use tidings::{Admission, ClientConfig, Duration, Outcome, StationConfig};
use tidings_sim::Net;

use super::cluster::BackboneCluster;
use crate::common::pubsub::{facts, publish};
use crate::common::{id_of, open, realm, signer, words};

const REALM_KEY: u64 = 7;
const READER: u64 = 2;
const MEMBER: u64 = 3;
const STRANGER: u64 = 4;

fn private(config: StationConfig) -> StationConfig {
    let records = [READER, MEMBER].map(|key| {
        let (node, now) = (id_of(&signer(key)), Net::new(0).now().wall);
        let draft = RecordDraft::new(realm(), Statement::Member { node }, now);
        draft.sign(&signer(REALM_KEY)).unwrap()
    });
    config
        .trust(realm(), key_id(&signer(REALM_KEY)))
        .admit(realm(), Admission::Members)
        .stored_records(records)
}

/// A member and a stranger publish at station 0, which gets its records halfway.
fn publish_across_the_loading(cluster: &mut BackboneCluster) {
    let [member, stranger] = [MEMBER, STRANGER].map(|key| {
        let config = ClientConfig::new(signer(key)).resend_for(Duration::from_secs(60));
        cluster.net.client(config, &[0])
    });
    publish(&mut cluster.net, stranger, 99).unwrap();
    for number in 1..=40 {
        publish(&mut cluster.net, member, number).unwrap();
        cluster.run(70);
        if number == 20 {
            assert_eq!(cluster.net.settled(stranger), []);
            cluster.net.at_station(0).set_records_available(true);
            finish_start(cluster.net.at_station(0));
        }
    }
    cluster.run(10_000);
    let (_, outcome) = cluster.net.settled(stranger)[0];
    assert_eq!(outcome, Outcome::Refused(NotAllowed));
}

#[test]
fn a_starting_station_lets_nodes_wait_without_a_notice() {
    let mut cluster =
        BackboneCluster::configured(1, &[0], |config| start_without_records(private(config)));
    let reader = cluster.reader(&[0], open());
    publish_across_the_loading(&mut cluster);
    let expected = Vec::from_iter((1..=40).map(|number: u64| number.to_string()));
    assert_eq!(words(&cluster.items(reader)), expected);
}

#[test]
fn records_that_are_out_of_date_delay_a_member_and_keep_its_order() {
    let mut cluster = BackboneCluster::configured(1, &[0], private);
    cluster.net.at_station(0).set_records_available(false);
    let (elsewhere, delayed) = (cluster.reader(&[1], open()), cluster.reader(&[0], open()));
    let status = cluster.net.at(delayed.0).subscription(delayed.1).unwrap();
    assert_eq!(status.refused.map(|code| code.text()), Some("draining"));
    publish_across_the_loading(&mut cluster);
    let items = cluster.items(elsewhere);
    assert!(facts(&items).into_iter().eq(1..=40), "{:?}", words(&items));
    assert_eq!(items.len(), 40);
}
