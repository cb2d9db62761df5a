//! Replays: gap timers, several meshes and losses at a station.

use tidings::code::{CloseReason, SkipReason};
use tidings::wire::{self, Frame};
use tidings::{NodeId, SubscriptionId};

use super::{MESH, NodeWithStations};
use crate::common::{NOTHING, lagging};

const OTHER: [u8; 32] = [88; 32];

#[test]
fn a_missing_number_is_waited_for_while_a_replay_brings_something() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.event(0, 1);
    node.time(1000);
    node.down(0, CloseReason::Io);
    node.up(0);
    node.resumed(0, 5);
    let began = node.now;
    // Fact 3 arrives eight seconds before 2, and the replay stalls once for nearly ten.
    node.event_at(0, 2, 3);
    node.time(began + 8000);
    node.event_at(0, 3, 4);
    node.time(began + 17_900);
    assert_eq!(node.words(stream), ["1", "interrupted 0 io", "resumed 5"]);
    node.event_at(0, 4, 2);
    assert_eq!(node.words(stream), ["2", "3", "4"]);
    // The end of the replay restarts the gap timer.
    node.event_at(0, 5, 7);
    node.event_at(0, 6, 8);
    assert!(!node.client.subscription(stream).unwrap().replaying);
    let ended = node.now;
    node.time(ended + 249);
    assert_eq!(node.words(stream), NOTHING);
    node.time(ended + 250);
    assert_eq!(node.words(stream), ["skipped 5..6", "7", "8"]);
}

#[test]
fn a_replay_that_brings_nothing_for_ten_seconds_is_not_waited_for() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.event(0, 1);
    node.down(0, CloseReason::Io);
    node.up(0);
    node.resumed(0, 5);
    let began = node.now;
    node.event_at(0, 2, 3);
    node.time(began + 10_249);
    assert_eq!(node.words(stream).last().unwrap(), "resumed 5");
    node.time(began + 10_250);
    assert_eq!(node.words(stream), ["skipped 2..2", "3"]);
}

#[test]
fn a_replayed_fact_of_an_unknown_publisher_waits_for_the_replay_as_well() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.down(0, CloseReason::Io);
    node.up(0);
    node.resumed(0, 2);
    node.event_at(0, 1, 6);
    node.time(node.now + 2000);
    assert_eq!(node.words(stream), ["interrupted 0 io", "resumed 2"]);
    node.event_at(0, 2, 5);
    node.time(node.now + 250);
    assert_eq!(node.words(stream), ["5", "6"]);
}

#[test]
fn a_duplicate_in_a_replay_moves_the_position_and_is_not_delivered() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribed();
    for seq in 1..=3 {
        node.event(0, seq);
    }
    node.down(1, CloseReason::Io);
    node.up(1);
    assert_eq!(node.resumes_from(1).map(|from| from.offset), Some(0));
    node.resumed(1, 3);
    for seq in 1..=3 {
        node.event_at(1, seq, seq);
    }
    assert_eq!(node.words(stream), ["1", "2", "3"]);
    node.down(1, CloseReason::Io);
    node.up(1);
    assert_eq!(node.resumes_from(1).map(|from| from.offset), Some(3));
}

#[test]
fn copies_that_come_live_move_the_position_of_their_reader() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribed();
    for seq in 1..=3 {
        node.event(0, seq);
    }
    for seq in 1..=3 {
        node.event_at(1, seq + 6, seq);
    }
    assert_eq!(node.words(stream), ["1", "2", "3"]);
    node.down(1, CloseReason::Io);
    node.up(1);
    assert_eq!(node.resumes_from(1).map(|from| from.offset), Some(9));
}

#[test]
fn a_position_is_kept_for_each_station_and_each_filter() {
    let mut node = NodeWithStations::new(2);
    let _first = node.subscribed();
    node.event(0, 1);
    let wide = lagging(crate::common::realm(), "**", tidings::Sources::Open);
    let _second = node.client.subscribe(node.now(), wide).unwrap();
    node.accept(0);
    node.event(0, 2);
    node.down(0, CloseReason::Io);
    node.up(0);
    let far = node.stations[0].far.as_mut().unwrap();
    let mut asked = Vec::new();
    for body in far.read(&mut node.client, super::at(node.now)) {
        if let Ok(Frame::Subscribe(subscribe)) = Frame::decode(&body, wire::Phase::Established) {
            asked.push((
                subscribe.filter.to_owned(),
                subscribe.resume.map(|of| of.offset),
            ));
        }
    }
    asked.sort();
    let topic = crate::common::TOPIC.to_owned();
    assert_eq!(asked, [("**".to_owned(), Some(2)), (topic, Some(1))]);
}

#[test]
fn resumed_needs_every_mesh_that_carried() {
    let mut node = NodeWithStations::of_meshes(&[MESH, OTHER]);
    let stream = node.subscribed();
    node.down(0, CloseReason::Io);
    node.down(1, CloseReason::Io);
    node.up(0);
    node.resumed(0, 4);
    assert_eq!(node.words(stream), ["interrupted 0 io"]);
    node.up(1);
    node.resumed(1, 3);
    assert_eq!(node.words(stream), ["resumed 7"]);
}

/// Two meshes served the subscription and failed after a second. The first is back.
fn first_of_two_meshes() -> (NodeWithStations, SubscriptionId) {
    let mut node = NodeWithStations::of_meshes(&[MESH, OTHER]);
    let stream = node.subscribed();
    node.time(1000);
    node.down(0, CloseReason::Io);
    node.down(1, CloseReason::Io);
    node.up(0);
    (node, stream)
}

#[test]
fn a_mesh_that_does_not_come_back_is_a_gap_after_two_minutes() {
    let (mut node, stream) = first_of_two_meshes();
    node.resumed(0, 0);
    node.time_with_progress(120_999, &[0]);
    assert_eq!(node.words(stream), ["interrupted 0 io"]);
    node.time(121_000);
    assert_eq!(node.words(stream), ["gap 0..121000 lost"]);
}

#[test]
fn a_promised_replay_that_broke_off_while_another_mesh_carries_is_a_gap_after_two_minutes() {
    let (mut node, stream) = first_of_two_meshes();
    node.resumed(0, 4);
    node.up(1);
    node.resumed(1, 3);
    assert_eq!(node.words(stream), ["interrupted 0 io", "resumed 7"]);
    let broke = node.now + 1000;
    node.time(broke);
    node.down(0, CloseReason::Io);
    assert_eq!(node.words(stream), ["interrupted 0 io"]);
    for seq in 1..=3 {
        node.event_at(1, seq, seq);
    }
    node.time_with_progress(broke + 119_999, &[1]);
    assert_eq!(node.words(stream), ["1", "2", "3"]);
    node.time(broke + 120_000);
    let words = node.words(stream);
    assert_eq!(words, [format!("gap 0..{} lost", broke + 120_000)]);
}

#[test]
fn a_mesh_without_a_replay_gives_a_gap_despite_another_mesh() {
    let mut node = NodeWithStations::of_meshes(&[MESH, OTHER]);
    let stream = node.subscribed();
    node.time(500);
    node.down(1, CloseReason::Io);
    assert_eq!(node.words(stream), NOTHING);
    node.up(1);
    node.time(4000);
    node.expired(1);
    assert_eq!(node.words(stream), ["gap 0..4000 expired"]);
    // A mesh that never served the subscription causes no gap.
    node.down(1, CloseReason::Io);
    node.up(1);
    node.resumed(1, 0);
    assert_eq!(node.words(stream), NOTHING);
}

fn skipped(node: &mut NodeWithStations, n: usize, from: u64, to: u64, peer: Option<NodeId>) {
    skipped_of(node, n, (from, to), 3, peer);
}

fn skipped_of(
    node: &mut NodeWithStations,
    n: usize,
    (from, to): (u64, u64),
    count: u64,
    peer: Option<NodeId>,
) {
    let id = node.id(n);
    let reason = match peer {
        Some(_) => SkipReason::PeerInterrupted,
        None => SkipReason::Overrun,
    };
    let skipped = wire::Skipped {
        id,
        to,
        from,
        peer,
        count,
        reason,
    };
    node.send(n, &Frame::Skipped(skipped));
}

#[test]
fn a_skip_is_reported_unless_another_station_of_the_mesh_covered_it() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribed();
    node.time(9000);
    skipped(&mut node, 0, 9000, 8000, None);
    assert_eq!(node.words(stream), NOTHING);
    skipped(&mut node, 1, 8500, 7000, None);
    let words = node.words(stream);
    assert_eq!(
        words,
        ["gap 500..2000 station_skipped 3"],
        "the other has skipped the same"
    );
    skipped(&mut node, 1, 1000, 900, None);
    assert_eq!(node.words(stream), NOTHING);
}

#[test]
fn a_peer_outage_is_reported_unless_the_peer_served_the_client() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribed();
    let peer = crate::common::id_of(&super::signer(101));
    node.time(9000);
    skipped(&mut node, 0, 3000, 2000, Some(peer));
    assert_eq!(node.words(stream), NOTHING);
    let stranger = crate::common::id_of(&super::signer(150));
    skipped(&mut node, 0, 1500, 500, Some(stranger));
    let words = node.words(stream);
    assert_eq!(words, ["gap 7500..8500 peer_interrupted 3"]);
}

#[test]
fn a_loss_of_unknown_size_has_no_count() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.time(9000);
    skipped_of(&mut node, 0, (2000, 1000), 0, None);
    assert_eq!(node.words(stream), ["gap 7000..8000 station_skipped"]);
}

#[test]
fn a_replay_whose_last_event_comes_early_is_a_gap() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.down(0, CloseReason::Io);
    node.up(0);
    node.resumed(0, 3);
    node.event_at(0, 3, 1);
    let gap = format!("gap 0..{} station_skipped 2", node.now);
    assert_eq!(
        node.words(stream),
        ["interrupted 0 io", "resumed 3", &gap, "1"]
    );
}

#[test]
fn progress_does_not_keep_a_stuck_replay_alive() {
    let mut node = NodeWithStations::new(1);
    node.subscribed();
    node.down(0, CloseReason::Io);
    node.up(0);
    node.resumed(0, 3);
    node.stations[0].offset = 0;
    node.time_with_progress(node.now + 29_999, &[0]);
    assert_eq!(node.ended(), []);
    node.time(node.now + 1);
    assert_eq!(
        node.read(0).last().expect("a frame"),
        "goodbye liveness_lost subscription_silent"
    );
}
