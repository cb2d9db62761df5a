//! Test cases that every driver (I/O layer) must pass when a subscriber accepts only certain
//! publishers, such as those of one organisation.
//!
//! The subscription names these as its `Sources`. Here the driver asks a `Resolver`, which the
//! application supplies, whether a publisher is one of them. The cases cover a resolver that
//! answers, one that is slow, and a client that has none.

use std::sync::mpsc;

use tidings::SourceAnswer;
use tidings::code::DropReason;
use tidings::{Item, NodeId, Notice, OnFull, RealmId, Source, Sources, Subscribe};
use tidings_common::{NoResolver, Reply, Resolver, StaticResolver};

use crate::Driver;
use crate::kit::{Kit, id, numbered, realm};

fn from(topic: &str, sources: Sources) -> Subscribe {
    Subscribe::new(realm(), topic, sources)
}

/// Only members and the organisation's delegates are delivered.
pub fn who_is_looked_up_is_heard_if_its_source_admits_it<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let table = StaticResolver::new()
        .member(realm(), id(3))
        .org(realm(), "acme", id(4));
    let reader = kit.answered_node(2, &[&station], table);
    let mut of_members = kit.subscribe(&reader, from("who/*", Sources::Members), 1);
    let acme = Sources::Org("acme".to_owned());
    let mut of_acme = kit.subscribe(&reader, from("who/*", acme), 1);
    let [member, delegate, intruder] = [3, 4, 5].map(|part| kit.node(part, &[&station]));
    kit.routed(&intruder, numbered("who/one", 9));
    for n in 0..3 {
        kit.routed(&member, numbered("who/two", n));
        kit.routed(&intruder, numbered("who/two", n));
        kit.routed(&delegate, numbered("who/three", n));
    }
    for (facts, others) in [(&mut of_members, [4, 5]), (&mut of_acme, [3, 5])] {
        let (mut heard, mut refused) = (0, Vec::new());
        for _ in 0..5 {
            match kit.item(facts) {
                Item::Fact(fact) => {
                    assert_eq!((crate::kit::number(&fact), fact.late()), (heard, false));
                    heard += 1;
                }
                Item::Notice(notice) => match *notice {
                    Notice::SourceRefused { publisher, .. } => refused.push(publisher),
                    other => panic!("a refused source, not {other:?}"),
                },
                other => panic!("a fact or a notice, not {other:?}"),
            }
        }
        assert_eq!(heard, 3);
        assert!(others.iter().all(|part| refused.contains(&id(*part))));
        kit.quiet(facts);
    }
}

/// A resolver that blocks until the test releases it.
struct Stuck(StaticResolver, mpsc::Receiver<()>);

impl Resolver for Stuck {
    fn source(
        &mut self,
        realm: RealmId,
        source: Source,
        publisher: NodeId,
        reply: Reply<SourceAnswer>,
    ) {
        self.1.recv().expect("the test releases it");
        self.0.source(realm, source, publisher, reply);
    }
}

/// A blocked resolver delays only the publications that need its answer.
pub fn whoever_is_slow_to_answer_holds_up_nobody_else<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let (tell, told) = mpsc::channel();
    let table = StaticResolver::new()
        .member(realm(), id(3))
        .member(realm(), id(4));
    let reader = kit.answered_node(2, &[&station], Stuck(table, told));
    let mut of_members = kit.subscribe(&reader, from("who/*", Sources::Members), 1);
    let mut of_all = kit.subscribe(&reader, from("who/*", Sources::Open), 1);
    let [one, other] = [3, 4].map(|part| kit.node(part, &[&station]));
    for n in 0..3 {
        kit.routed(&one, numbered("who/one", n));
        kit.fact(&mut of_all);
        kit.routed(&other, numbered("who/two", n));
        kit.fact(&mut of_all);
    }
    for _ in [one, other] {
        tell.send(()).expect("it asks");
    }
    for _ in 0..6 {
        kit.fact(&mut of_members);
    }
}

/// Without a resolver, a lagging subscription drops what needs a lookup, with a notice.
pub fn who_cannot_be_looked_up_is_not_heard<D: Driver>(driver: &D) {
    let kit = Kit::new(driver);
    let station = kit.station(1);
    let reader = kit.answered_node(2, &[&station], NoResolver);
    let request = from("who/one", Sources::Members).on_full(OnFull::Lag);
    let mut facts = kit.subscribe(&reader, request, 1);
    let writer = kit.node(3, &[&station]);
    kit.routed(&writer, numbered("who/one", 0));
    match kit.notice(&mut facts) {
        Notice::Dropped { reason, .. } => assert_eq!(reason, DropReason::UndecidedSource),
        other => panic!("a dropped fact, not {other:?}"),
    }
}
