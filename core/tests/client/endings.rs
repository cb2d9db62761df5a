//! A stream reports everything that is pending before it ends.

use tidings::wire::Positions;
use tidings::{ClientLimits, Item, Misuse, Mode, OnFull};

use crate::common::{Fact, Node, at, base_config, items, open, signer};

const ENDINGS: [fn(&mut Node); 2] = [
    |node| node.client.close(at(2)),
    |node| assert_eq!(node.client.unsubscribe(at(2), node.stream), Ok(())),
];

#[test]
fn pending_drops_are_reported() {
    for end in ENDINGS {
        let mut node = Node::new(1, open());
        for seq in 1..=5 {
            let early = Fact {
                published_at: at(600_000).wall,
                ..Fact::numbered(seq)
            };
            node.fact(at(1), 0, early);
        }
        end(&mut node);
        assert_eq!(node.words(), ["dropped out_of_date 5", "ended"]);
    }
}

#[test]
fn open_gaps_are_reported() {
    for (mode, expected) in [
        (Mode::Ordered, "1, skipped 2..2, 3, skipped 4..5, 6, ended"),
        (
            Mode::AsArrives,
            "1, 3, 6, skipped 2..2, skipped 4..5, ended",
        ),
    ] {
        for end in ENDINGS {
            let mut node = Node::new(1, open().mode(mode));
            for seq in [1, 3, 6] {
                node.seq(at(1), 0, seq);
            }
            end(&mut node);
            assert_eq!(node.words().join(", "), expected);
        }
    }
}

#[test]
fn a_commit_after_close_leaves_an_open_gap_to_the_next_run() {
    let mut node = Node::new(1, open().committing());
    let positions = |node: &mut Node| {
        let bytes = node.client.checkpoint(node.stream).expect("committable");
        Positions::decode(&bytes).expect("valid positions")
    };
    let start = positions(&mut node);
    assert_eq!((start.lanes().len(), start.stations().len()), (0, 1));
    for seq in [1, 2, 4] {
        node.seq(at(1), 0, seq);
    }
    node.client.close(at(2));
    for seq in [1, 2] {
        node.client.poll_item(node.stream).expect("a fact");
        let saved = positions(&mut node);
        assert_eq!(saved.lanes()[0].seq, seq);
        assert_eq!(saved.stations()[0].position, start.stations()[0].position);
    }
    assert_eq!(node.words(), ["ended"]);
}

#[test]
fn a_disconnected_reader_learns_of_everything_that_it_missed() {
    let mut node = Node::new(2, open().on_full(OnFull::Disconnect).queue_capacity(4));
    for seq in 1..=10 {
        node.seq(at(seq), 0, seq);
        node.seq(at(seq), 1, seq);
    }
    assert_eq!(
        node.client
            .subscription(node.stream)
            .expect("open")
            .delivered,
        4
    );
    assert_eq!(node.words(), ["1", "2", "3", "4", "lagged 6 0", "ended"]);
}

#[test]
fn a_drained_subscription_still_gives_its_position() {
    for (end, on_full) in ENDINGS.into_iter().zip([OnFull::Pause, OnFull::Lag]) {
        let mut node = Node::new(1, open().on_full(on_full).committing());
        (1..=2).for_each(|seq| node.seq(at(1), 0, seq));
        end(&mut node);
        let mut taken = items(&mut node.client, node.stream);
        taken.retain(|item| matches!(item, Item::Fact(_)));
        let [Item::Fact(first), Item::Fact(last)] = &taken[..] else {
            panic!("not two facts");
        };
        let (client, stream) = (&mut node.client, node.stream);
        assert_eq!(client.commit(stream, first), Err(Misuse::NotCommittable));
        let position = client.commit(stream, last).unwrap();
        assert_eq!(Positions::decode(&position).unwrap().lanes()[0].seq, 2);
        assert_eq!(client.checkpoint(stream), Ok(position));
    }
}

#[test]
fn a_subscription_whose_items_are_discarded_leaves_no_position() {
    let mut node = Node::with(base_config(signer(1)), 0, open().committing());
    let (client, stream) = (&mut node.client, node.stream);
    client.unsubscribe(at(0), stream).unwrap();
    client.discard_items(stream);
    assert_eq!(client.checkpoint(stream), Err(Misuse::DeadHandle));
}

#[test]
fn the_oldest_position_of_a_drained_subscription_makes_room_for_a_new_subscription() {
    let mut limits = ClientLimits::default();
    limits.subscriptions = 3;
    let mut node = Node::with(base_config(signer(1)).limits(limits), 0, open());
    let drained = [(); 3].map(|()| {
        let stream = node.client.subscribe(at(0), open().committing()).unwrap();
        node.client.unsubscribe(at(0), stream).unwrap();
        assert_eq!(items(&mut node.client, stream).len(), 1);
        stream
    });
    let errors = drained.map(|stream| node.client.checkpoint(stream).err());
    assert_eq!(errors, [Some(Misuse::DeadHandle), None, None]);
    node.client.discard_items(drained[2]);
    assert_eq!(node.client.checkpoint(drained[2]), Err(Misuse::DeadHandle));
}
