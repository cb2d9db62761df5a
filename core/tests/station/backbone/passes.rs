//! The `since` of a pass in an external log.

use tidings::pass::PassDraft;
use tidings::record::{Inviter, RecordDraft, Statement, TermDraft, key_id};
use tidings::{
    ClientConfig, Duration, Group, Item, Sources, Start, StationConfig, Subscribe, Token,
};
use tidings_sim::Net;

use super::cluster::{BackboneCluster, PUBLISHER};
use crate::common::pubsub::publish_on;
use crate::common::{id_of, realm, signer};

const REALM_KEY: u64 = 7;
const INVITER: u64 = 8;
const HOLDER: u64 = 9;

fn with_inviter(config: StationConfig) -> StationConfig {
    let (key, node, now) = (
        signer(REALM_KEY),
        id_of(&signer(INVITER)),
        Net::new(0).now(),
    );
    let member = RecordDraft::new(realm(), Statement::Member { node }, now.wall);
    let (member, mut term) = (member.sign(&key).unwrap(), TermDraft::new(node));
    term.reflect(&member, true);
    term.term.inviter = Inviter::new("other/group".into(), vec!["t/*".into()]);
    let term = term.to_record(realm(), now.wall).sign(&key).unwrap();
    config
        .keep_on_backbone(realm(), Duration::from_secs(3600))
        .trust(realm(), key_id(&key))
        .stored_records([member, term])
}

#[test]
fn no_replay_resume_or_last_value_has_a_fact_from_before_since() {
    let mut cluster = BackboneCluster::configured(0, &[0], with_inviter);
    let request = || Subscribe::new(realm(), "t/*", Sources::Open);
    let write = |cluster: &mut BackboneCluster, topic, number| {
        publish_on(&mut cluster.net, PUBLISHER, topic, number).unwrap();
        cluster.run(1000);
    };
    cluster.run(2000);
    let first = cluster.reader(&[0], request().committing());
    write(&mut cluster, "t/first", 0);
    cluster.items(first);
    let position = cluster.net.at(first.0).checkpoint(first.1).unwrap();
    write(&mut cluster, "t/early", 1);
    let since = cluster.net.now().wall;
    write(&mut cluster, "t/late", 2);

    for request in [
        request().history(Start::Oldest),
        request().history(Start::Last),
        request().resume_from(&position).unwrap(),
    ] {
        let (now, holder) = (cluster.net.now(), signer(HOLDER));
        let mut pass = PassDraft::new(realm(), id_of(&holder), vec!["t/*".into()], now.wall);
        pass.since = Some(since);
        let token = Token::new(pass.sign(&signer(INVITER)).unwrap().as_bytes().to_vec());
        let config = ClientConfig::new(holder).trust(realm(), key_id(&signer(REALM_KEY)));
        let index = cluster.net.client(config, &[1]);
        let (client, group) = (cluster.net.at(index), Group::new(realm(), "other/group"));
        client
            .join_group(now, group.token(token).pull_keys())
            .unwrap();
        let stream = client.subscribe(now, request).unwrap();
        cluster.run(4000);
        let topic = |item: Item| match item {
            Item::Fact(fact) => Some(fact.topic().to_owned()),
            _ => None,
        };
        let items = cluster.items((index, stream)).into_iter();
        assert_eq!(Vec::from_iter(items.filter_map(topic)), ["t/late"]);
    }
}
