//! Committing positions and resuming from them.

use tidings::code::CloseReason;
use tidings::wire::Positions;
use tidings::{
    ClientLimits, Delivery, Item, Misuse, Mode, Now, OnFull, SubscriptionId, Turn, WallMs,
};

use super::{MESH, NodeWithStations};
use crate::common::{NOTHING, at, base_config, open, signer};

/// Returns the next fact, skipping notices.
fn take(node: &mut NodeWithStations, stream: SubscriptionId) -> Delivery {
    loop {
        match node.client.poll_item(stream).expect("an item") {
            Item::Fact(fact) => return fact,
            _ => continue,
        }
    }
}

fn committing(node: &mut NodeWithStations) -> SubscriptionId {
    let now = node.now();
    let stream = node.client.subscribe(now, open().committing());
    node.accept(0);
    stream.expect("a subscription")
}

/// Restarts the node and leaves its station unchanged.
fn again(node: &NodeWithStations, bytes: &[u8]) -> (NodeWithStations, SubscriptionId) {
    let mut next = NodeWithStations::new(1);
    next.time(10);
    next.stations[0].run = node.stations[0].run;
    next.stations[0].offset = node.stations[0].offset;
    let request = open().resume_from(bytes).expect("committed bytes");
    let now = next.now();
    let stream = next.client.subscribe(now, request).expect("a stream");
    (next, stream)
}

#[test]
fn the_next_run_continues_after_the_commit() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    for seq in 1..=3 {
        node.event(0, seq);
    }
    for _ in 0..3 {
        let fact = take(&mut node, stream);
        let bytes = node.client.commit(stream, &fact).expect("the last one");
        let kept = Positions::decode(&bytes).expect("its own bytes");
        assert_eq!(kept.lanes()[0].seq, fact.seq());
    }
    let last = {
        node.event(0, 4);
        take(&mut node, stream)
    };
    let bytes = node.client.commit(stream, &last).expect("the last one");
    let (mut next, stream) = again(&node, &bytes);
    assert_eq!(next.resumes_from(0).map(|from| from.offset), Some(4));
    next.resumed(0, 2);
    next.event_at(0, 5, 5);
    next.event_at(0, 6, 6);
    assert_eq!(next.words(stream), ["resumed 2", "5", "6"]);
}

#[test]
fn positions_of_silent_publishers_carry_over() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    node.event(0, 1);
    let first = take(&mut node, stream);
    let bytes = node.client.commit(stream, &first).expect("the last one");
    let (mut next, stream) = again(&node, &bytes);
    next.resumed(0, 1);
    next.event_by(0, 2, 1, 8);
    let other = take(&mut next, stream);
    let bytes = next.client.commit(stream, &other).expect("the last one");
    let kept = Positions::decode(&bytes).expect("its own bytes");
    let mut publishers: Vec<_> = kept.lanes().iter().map(|lane| lane.publisher).collect();
    let mut wanted = vec![first.publisher(), other.publisher()];
    publishers.sort();
    wanted.sort();
    assert_eq!(publishers, wanted);
}

#[test]
fn latest_only_delivers_once_across_runs() {
    let latest = || open().mode(Mode::LatestOnly);
    let mut node = NodeWithStations::new(1);
    let now = node.now();
    let stream = node.client.subscribe(now, latest().committing());
    let stream = stream.expect("a subscription");
    node.accept(0);
    node.event(0, 3);
    let fact = take(&mut node, stream);
    let bytes = node.client.commit(stream, &fact).expect("the last one");
    let (mut next, now) = (NodeWithStations::new(1), node.now());
    next.stations[0].run = node.stations[0].run;
    let request = latest().resume_from(&bytes).expect("committed bytes");
    let stream = next.client.subscribe(now, request).expect("a stream");
    next.resumed(0, 2);
    for seq in [2, 3, 4] {
        next.event_at(0, seq, seq);
    }
    assert_eq!(next.words(stream), ["resumed 2", "4"]);
}

#[test]
fn queued_facts_are_not_committed() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    for seq in 1..=5 {
        node.event(0, seq);
    }
    let first = take(&mut node, stream);
    let bytes = node.client.commit(stream, &first).expect("the last one");
    let kept = Positions::decode(&bytes).expect("its own bytes");
    assert_eq!(kept.lanes()[0].seq, 1);
    assert_eq!(
        kept.stations()[0].position.offset,
        0,
        "the last moment at which nothing waited"
    );
    // The replay contains all five facts. The committed one is not repeated.
    let (mut next, stream) = again(&node, &bytes);
    next.resumed(0, 5);
    for seq in 1..=5 {
        next.event_at(0, seq, seq);
    }
    assert_eq!(next.words(stream), ["resumed 5", "2", "3", "4", "5"]);
}

#[test]
fn a_position_expects_an_unread_first_fact() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    node.event(0, 1);
    node.event_by(0, 2, 1, 8);
    let first = take(&mut node, stream);
    let bytes = node.client.commit(stream, &first).expect("the last one");
    let kept = Positions::decode(&bytes).expect("its own bytes");
    let is_other = |lane: &&tidings::wire::LanePosition| lane.publisher != first.publisher();
    let edges = kept.lanes().iter().filter(is_other).map(|lane| lane.seq);
    assert_eq!(Vec::from_iter(edges), [0]);
}

#[test]
fn facts_behind_a_gap_are_not_committed() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    node.event(0, 1);
    let first = take(&mut node, stream);
    node.event(0, 3);
    let bytes = node.client.commit(stream, &first).expect("the last one");
    let kept = Positions::decode(&bytes).expect("its own bytes");
    assert_eq!(kept.stations()[0].position.offset, 1);
    assert_eq!(kept.lanes()[0].seq, 1);
}

#[test]
fn a_failed_resume_reports_a_gap_since_the_commit() {
    let mut node = NodeWithStations::new(1);
    node.time(5);
    let stream = committing(&mut node);
    node.event(0, 1);
    node.progress(0, 0);
    let fact = take(&mut node, stream);
    let bytes = node.client.commit(stream, &fact).expect("the last one");
    let (mut next, stream) = again(&node, &bytes);
    next.expired(0);
    assert_eq!(next.words(stream), ["gap 5..10 expired"]);
    next.down(0, CloseReason::Io);
    assert_eq!(next.words(stream).len(), 1);
}

/// The start of the gap that a failed resume would report.
fn committed_from(bytes: &[u8]) -> i64 {
    let kept = Positions::decode(bytes).expect("its own bytes");
    kept.stations()[0].from.since(at(0).wall)
}

#[test]
fn a_commit_follows_a_wall_clock_that_was_set_back() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    node.time(5000);
    node.event(0, 1);
    node.progress(0, 0);
    let fact = take(&mut node, stream);
    let bytes = node.client.commit(stream, &fact).expect("the last one");
    assert_eq!(committed_from(&bytes), 5000);
    // Two queued facts prevent a later checkpoint.
    (2..=3).for_each(|seq| node.event(0, seq));
    let fact = take(&mut node, stream);
    // The true time is 6,000, and the wall clock shows 2,000.
    for (wall, from) in [(2000, 1000), (9000, 5000)] {
        let stepped = Now::new(at(6000).mono, at(wall).wall);
        assert_eq!(node.client.handle_timeout(stepped), Turn::Done);
        let bytes = node.client.commit(stream, &fact).expect("the last one");
        assert_eq!(committed_from(&bytes), from, "set forward, it stays");
    }
}

#[test]
fn a_commit_from_the_future_gives_a_gap_without_a_start() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    node.time(5000);
    node.event(0, 1);
    node.progress(0, 0);
    let fact = take(&mut node, stream);
    let bytes = node.client.commit(stream, &fact).expect("the last one");
    let (mut next, stream) = again(&node, &bytes);
    next.expired(0);
    let never = WallMs::new(0).since(at(0).wall);
    assert_eq!(next.words(stream), [format!("gap {never}..10 expired")]);
}

#[test]
fn a_resumed_run_reports_only_the_end_of_its_interruption() {
    let mut node = NodeWithStations::new(1);
    node.time(5);
    let stream = committing(&mut node);
    node.event(0, 1);
    node.progress(0, 0);
    let fact = take(&mut node, stream);
    let bytes = node.client.commit(stream, &fact).expect("the last one");
    let (mut next, stream) = again(&node, &bytes);
    let since = |next: &NodeWithStations| next.client.subscription(stream).expect("it is there");
    // The link ends before acceptance. Only the status shows the interruption.
    assert_eq!(since(&next).interrupted_since, Some(at(5).wall));
    next.down(0, CloseReason::Io);
    next.up(0);
    assert_eq!(next.words(stream), NOTHING);
    assert_eq!(since(&next).interrupted_since, Some(at(5).wall));
    next.resumed(0, 1);
    assert_eq!(next.words(stream), ["resumed 1"]);
    // An unfinished replay gives a gap from the committed time.
    assert_eq!(since(&next).interrupted_since, None);
    next.down(0, CloseReason::Io);
    assert_eq!(next.words(stream), ["interrupted 5 io"]);
}

#[test]
fn only_the_last_fact_of_a_committing_stream_can_be_committed() {
    let mut node = NodeWithStations::new(1);
    let plain = node.subscribed();
    let now = node.now();
    let stream = node.client.subscribe(now, open().committing()).unwrap();
    node.event(0, 1);
    node.event(0, 2);
    let fact = take(&mut node, plain);
    assert_eq!(node.client.commit(plain, &fact), Err(Misuse::NotCommitting));
    let first = take(&mut node, stream);
    let _second = take(&mut node, stream);
    assert_eq!(
        node.client.commit(stream, &first),
        Err(Misuse::NotCommittable)
    );
    assert!(open().resume_from(b"foreign").is_err());
    assert_eq!(node.words(stream), NOTHING);
}

#[test]
fn an_unread_skip_is_not_committed() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    node.event(0, 1);
    let first = take(&mut node, stream);
    node.event(0, 3);
    node.time(2_000);
    let bytes = node.client.commit(stream, &first).expect("the last one");
    let kept = Positions::decode(&bytes).expect("its own bytes");
    assert_eq!(
        kept.lanes()[0].seq,
        1,
        "2 is skipped behind what was handed out"
    );
    assert_eq!(node.words(stream), ["skipped 2..2", "3"]);
}

#[test]
fn a_lane_that_rests_is_committed_as_it_was_left() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    node.event(0, 1);
    let first = take(&mut node, stream);
    node.time(700_000);
    assert_eq!(node.client.status().lanes, 0, "it rests");
    let bytes = node.client.commit(stream, &first).expect("the last one");
    let kept = Positions::decode(&bytes).expect("its own bytes");
    assert_eq!(kept.lanes()[0].seq, 1);
}

#[test]
fn a_stream_that_never_drains_still_has_recent_checkpoints() {
    let mut node = NodeWithStations::new(1);
    let now = node.now();
    let request = open().committing().queue_capacity(10_000);
    let stream = node.client.subscribe(now, request).expect("a stream");
    node.accept(0);
    let bytes = |node: &NodeWithStations| {
        let memory = node.client.memory();
        memory.line("subscriptions").expect("a line").bytes
    };
    let before = bytes(&node);
    // This exceeds the number of retained checkpoints.
    for seq in 1..=6_000 {
        node.event(0, seq);
    }
    assert!(bytes(&node) > before);
    for seq in 1..=6_000 {
        let fact = take(&mut node, stream);
        if seq % 500 == 0 {
            let bytes = node.client.commit(stream, &fact).expect("the last one");
            let kept = Positions::decode(&bytes).expect("its own bytes");
            assert_eq!(kept.lanes()[0].seq, seq);
            let from = kept.stations()[0].position.offset;
            assert!(from <= seq && seq - from <= 1_024, "{from} of {seq}");
        }
    }
}

#[test]
fn a_full_stream_with_more_behind_it_commits_after_each_fact() {
    let mut node = NodeWithStations::new(1);
    let now = node.now();
    let request = open().on_full(OnFull::Pause).queue_capacity(2).committing();
    let stream = node.client.subscribe(now, request).expect("a stream");
    node.accept(0);
    assert_eq!(node.words(stream), ["caught_up"]);
    node.event(0, 1);
    take(&mut node, stream);
    for seq in 3..=6 {
        node.event(0, seq);
    }
    node.time(1000);
    let third = take(&mut node, stream);
    let committed = node.client.commit(stream, &third);
    assert!(committed.is_ok(), "although 6 is behind 4 and 5");
    let fourth = take(&mut node, stream);
    let bytes = node.client.commit(stream, &fourth);
    let kept = Positions::decode(&bytes.expect("5 and 6 wait in the stream"));
    assert_eq!(kept.expect("its own bytes").lanes()[0].seq, 4);
}

#[test]
fn an_unreported_drop_blocks_a_commit() {
    let mut limits = ClientLimits::default();
    limits.lanes = 1;
    let config = base_config(signer(1)).limits(limits);
    let mut node = NodeWithStations::with(config, &[MESH]);
    let stream = committing(&mut node);
    node.event(0, 1);
    let first = take(&mut node, stream);
    node.event_by(0, 2, 1, 8);
    let refused = node.client.commit(stream, &first);
    assert_eq!(refused, Err(Misuse::NotCommittable), "one was dropped");
    assert_eq!(node.words(stream), ["dropped lanes_full 1"]);
    assert!(node.client.commit(stream, &first).is_ok(), "it was told of");
}

#[test]
fn an_unreported_conflict_blocks_a_commit() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    node.event(0, 1);
    let first = take(&mut node, stream);
    node.other_event(0, 2, 1);
    let refused = node.client.commit(stream, &first);
    assert_eq!(refused, Err(Misuse::NotCommittable), "there are two of 1");
    assert_eq!(node.words(stream), ["conflict 1..1 1"]);
    assert!(node.client.commit(stream, &first).is_ok(), "it was told of");
}

#[test]
fn a_queued_late_fact_blocks_a_commit() {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    node.event(0, 1);
    node.event(0, 3);
    node.time(1000);
    let first = take(&mut node, stream);
    let third = take(&mut node, stream);
    assert_eq!((first.seq(), third.seq()), (1, 3));
    node.event(0, 2);
    let refused = node.client.commit(stream, &third);
    assert_eq!(
        refused,
        Err(Misuse::NotCommittable),
        "2 waits, and 3 was handed out"
    );
    let second = take(&mut node, stream);
    assert!(second.late());
    let bytes = node.client.commit(stream, &second).expect("the last one");
    let kept = Positions::decode(&bytes).expect("its own bytes");
    assert_eq!(kept.lanes()[0].seq, 3);
}

/// Returns the commit of a run that joined at 5 and received 2 late.
fn joined_at_5() -> (NodeWithStations, Vec<u8>) {
    let mut node = NodeWithStations::new(1);
    let stream = committing(&mut node);
    node.event(0, 5);
    node.time(1000);
    assert_eq!(take(&mut node, stream).seq(), 5);
    node.event(0, 2);
    let late = take(&mut node, stream);
    assert!(late.late());
    let bytes = node.client.commit(stream, &late).expect("the last one");
    (node, bytes)
}

#[test]
fn the_next_run_delivers_only_unseen_facts_below_the_join() {
    let (node, bytes) = joined_at_5();
    let kept = Positions::decode(&bytes).expect("its own bytes");
    assert_eq!(kept.lanes()[0].seq, 5);
    assert_eq!(kept.lanes()[0].untold, [(1, 1), (3, 4)]);
    let (mut next, stream) = again(&node, &bytes);
    next.resumed(0, 5);
    for (offset, seq) in [(3, 1), (4, 2), (5, 4), (6, 5), (7, 6)] {
        next.event_at(0, offset, seq);
    }
    assert_eq!(next.words(stream), ["resumed 5", "*1", "*4", "6"]);
    // A run that receives the rest commits it too.
    next.event_at(0, 8, 7);
    let last = take(&mut next, stream);
    let bytes = next.client.commit(stream, &last).expect("the last one");
    let kept = Positions::decode(&bytes).expect("its own bytes");
    assert_eq!(
        (kept.lanes()[0].seq, &*kept.lanes()[0].untold),
        (7, &[(3, 3)][..])
    );
}

#[test]
fn unseen_ranges_below_the_join_carry_over() {
    let (node, bytes) = joined_at_5();
    let (mut next, stream) = again(&node, &bytes);
    next.resumed(0, 1);
    next.event_by(0, 3, 1, 8);
    let other = take(&mut next, stream);
    let bytes = next.client.commit(stream, &other).expect("the last one");
    let kept = Positions::decode(&bytes).expect("its own bytes");
    let mut lanes = kept.lanes().iter();
    assert!(lanes.any(|lane| lane.untold == [(1, 1), (3, 4)]));
}

#[test]
fn the_next_run_reports_an_expired_fact_below_the_join_once() {
    let (node, bytes) = joined_at_5();
    let (mut next, stream) = again(&node, &bytes);
    next.resumed(0, 2);
    next.event_at(0, 3, 6);
    assert_eq!(next.words(stream), ["resumed 2", "6"]);
    let now = next.now();
    let made = Now::new(now.mono, now.wall.saturating_sub(20 * 60_000));
    for (offset, seq) in [(4, 2), (5, 3), (6, 3), (7, 5)] {
        next.event_made(0, offset, seq, 7, made);
    }
    next.time(3000);
    assert_eq!(next.words(stream), ["dropped out_of_date 1"]);
}
