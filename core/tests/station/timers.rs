//! The work limit of one timeout call, and timers that end with their link.

use tidings::{Binding, Intake, LinkEvent, Sources, StationConfig, StationLimits, Subscribe, Turn};

use crate::common::{self, EPOCH, Fact, Far, Node, TOPIC, at, realm, signer, station};

#[test]
fn a_turn_works_off_a_bounded_number_of_deadlines_and_says_when_there_are_more() {
    let mut one = station(StationConfig::new(signer(1)));
    for _ in 0..600 {
        let up = LinkEvent::Up {
            dialled: None,
            binding: Binding::Local,
        };
        one.handle_link(at(0), up).expect("room");
    }
    let turns: Vec<Turn> = (0..3).map(|_| one.handle_timeout(at(60_000))).collect();
    assert_eq!(turns, [Turn::More, Turn::More, Turn::Done]);
    assert_eq!(common::closed(&mut one).len(), 600);

    let mut node = Node::new(1, Subscribe::new(realm(), "weather/**", Sources::Open));
    assert_eq!(node.words(), ["caught_up"]);
    for n in 0..600 {
        let topic = format!("weather/{n}");
        let second = Fact {
            topic: &topic,
            epoch: Some(EPOCH),
            ..Fact::numbered(2)
        };
        node.fact(at(1), 0, second);
    }
    let turns: Vec<Turn> = (0..3)
        .map(|_| node.client.handle_timeout(at(251)))
        .collect();
    assert_eq!(turns, [Turn::More, Turn::More, Turn::Done]);
    assert_eq!(node.words().len(), 600);
}

#[test]
fn an_answer_that_is_held_goes_with_the_link_it_is_for() {
    let mut limits = StationLimits::default();
    limits.ring_items = 2;
    let mut one = station(StationConfig::new(signer(1)).limits(limits));
    let mut from = Far::dial(&mut one, at(0), signer(7));
    let mut reader = Far::dial(&mut one, at(0), signer(8));
    assert_eq!(
        reader.subscribe(&mut one, at(0), 1, TOPIC),
        Ok(Intake::Open)
    );
    reader.read(&mut one, at(0));
    for seq in 1..=2 {
        let object = Fact::numbered(seq).sign(&signer(7));
        assert_eq!(
            from.publish(&mut one, at(1), seq, &object),
            Ok(Intake::Open)
        );
    }
    // The reader is more than half a ring behind from the second on.
    assert_eq!(from.types(&mut one, at(1)), ["published 1 routed"]);
    let down = LinkEvent::Down {
        link: from.id,
        reason: tidings::code::CloseReason::Io,
    };
    one.handle_link(at(2), down).expect("it was up");
    let mut again = Far::dial(&mut one, at(2), signer(7));
    assert_eq!(reader.types(&mut one, at(2)), ["event 1", "event 2"]);
    common::move_to(&mut one, at(5000));
    assert_eq!(again.types(&mut one, at(5000)), Vec::<String>::new());
}
