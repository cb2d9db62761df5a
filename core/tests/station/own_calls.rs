//! A station leaves the signatures of a node's own call messages to their receiver.

use tidings::wire::{BatchTree, Frame, Object, Publish, Route, capability};
use tidings::{Intake, PublicationHash, Station, StationConfig};

use crate::common::{Fact, Far, at, id_of, kind, signer, station};

const CALLER: u64 = 7;
const GATEWAY: u64 = 8;
const TOPIC: &str = "_call/target";

/// A call message and a fact of the caller, which share a wrong signature.
fn forged_batch() -> [Vec<u8>; 2] {
    let members = [call(), Fact::default()].map(|fact| {
        let single = fact.sign(&signer(CALLER));
        Object::parse(&single).unwrap().tbs.to_vec()
    });
    let tree = BatchTree::new(members.iter().map(|tbs| PublicationHash::of_tbs(tbs))).unwrap();
    let signed = tree.sign(&signer(CALLER)).unwrap();
    [0, 1].map(|index| {
        let mut object = Vec::new();
        signed.write_object(index, &members[index], &mut object);
        let signature = Object::parse(&object).unwrap().signature;
        let start = signature.as_ptr().addr() - object.as_ptr().addr();
        object[start] ^= 1;
        object
    })
}

fn call() -> Fact<'static> {
    Fact {
        topic: TOPIC,
        one: true,
        ..Fact::default()
    }
}

fn connect(node: u64) -> (Station, Far) {
    let config = StationConfig::new(signer(1)).batch_signatures(true);
    let mut station = station(config.gateway(id_of(&signer(GATEWAY))));
    let bits = capability::CALLS | capability::BATCH;
    let far = Far::dial_with(&mut station, at(0), signer(node), bits);
    (station, far)
}

fn publish((station, far): &mut (Station, Far), id: u64, route: Route, object: &[u8]) -> String {
    let frame = Frame::Publish(Publish {
        id,
        route,
        publication: object,
    });
    assert_eq!(far.frame(station, at(0), &frame), Ok(Intake::Open));
    let bodies = far.read(station, at(0));
    kind(&Frame::decode_with(bodies.last().unwrap(), u64::MAX).unwrap())
}

#[test]
fn the_signature_of_a_call_message_never_makes_a_fact_pass() {
    let ([message, fact], mut link) = (forged_batch(), connect(CALLER));
    let unchecked = publish(&mut link, 1, Route::One, &message);
    assert_eq!(unchecked, "published 1 no_subscriber");
    let checked = publish(&mut link, 2, Route::All, &fact);
    assert_eq!(checked, "published 2 signature_invalid");
    assert_eq!(link.0.memory().line("publishers").unwrap().used, 0);
}

#[test]
fn a_station_verifies_the_call_message_that_a_gateway_brings() {
    let [message, _] = forged_batch();
    let answer = publish(&mut connect(GATEWAY), 1, Route::One, &message);
    assert_eq!(answer, "published 1 signature_invalid");
}
