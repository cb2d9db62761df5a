//! The end of a hold releases more facts in one call than the default queue takes.

use tidings::Intake;

use crate::common::{Fact, Node, at, open, signer};

/// Each publisher's facts from 3 to `last` wait for its fact 2.
fn holding(publishers: u64, last: u64) -> Node {
    let mut node = Node::new(1, open());
    for publisher in 0..publishers {
        node.publisher = Box::new(signer(7 + publisher));
        node.seq(at(1), 0, 1);
        assert_eq!(node.words(), ["1"]);
        (3..=last).for_each(|seq| node.seq(at(1), 0, seq));
    }
    node
}

fn released(last: u64) -> Vec<String> {
    let facts = (3..=last).map(|seq| seq.to_string());
    ["skipped 2..2".into()].into_iter().chain(facts).collect()
}

#[test]
fn a_full_hold_and_the_rest_of_its_input_reach_the_reader_without_a_pause() {
    assert_eq!(holding(1, 1100).words(), released(1100));
}

#[test]
fn holds_that_end_together_pause_the_input_until_the_reader_has_their_facts() {
    let mut node = holding(3, 800);
    node.time(at(251));
    let next = Fact::numbered(801).sign(&*node.publisher);
    let intake = node.links[0].event(&mut node.client, at(251), 1, 5000, &next);
    assert_eq!(intake, Ok(Intake::Later));
    // The lanes take turns.
    let (mut read, mut wanted) = (node.words(), [800; 3].map(released).concat());
    read.sort();
    wanted.sort();
    assert_eq!(read, wanted);
    let intake = node.links[0].event(&mut node.client, at(251), 1, 5000, &next);
    assert_eq!(intake, Ok(Intake::Open));
    assert_eq!(node.words(), ["801"]);
}

#[test]
fn a_reader_that_leaves_released_facts_unread_lags_at_its_capacity() {
    let mut node = holding(1, 1100);
    node.time(at(101));
    node.seq(at(101), 0, 1101);
    let words = node.words();
    assert_eq!((&*words[0], words.len()), ("lagged 76 1", 1025));
}
