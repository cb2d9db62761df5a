//! A number is delivered once, however many holes and runs its lane has had.

use tidings::wire::{Frame, Positions, capability};
use tidings::{ClientLimits, Intake, Mode, OnFull, Start, StationRef, Subscribe};

use crate::common::{EPOCH, Fact, Far, Node, at, base_config, client, open, signer};

const MINUTE: u64 = 60_000;

fn dated(epoch: u64, seq: u64, millis: u64) -> Fact<'static> {
    Fact {
        epoch: Some(epoch),
        published_at: at(millis).wall,
        ..Fact::numbered(seq)
    }
}

#[test]
fn latest_only_ignores_the_backlog_of_an_earlier_run() {
    let mut node = Node::new(1, open().mode(Mode::LatestOnly));
    node.fact(at(1000), 0, dated(EPOCH + 1, 1, 1000));
    node.time(at(12_000));
    for seq in 1..=3 {
        node.fact(at(12_000), 0, dated(EPOCH, seq, seq));
    }
    assert_eq!(node.words(), ["1"]);
    node.fact(at(12_001), 0, dated(EPOCH, 4, 12_001));
    assert_eq!(node.words(), ["restarted", "4"], "a later date counts");
}

/// A reader of history, which has yet to be accepted by its two stations.
fn reader_of_history() -> Node {
    history_of(open())
}

fn history_of(request: Subscribe) -> Node {
    let mut client = client(base_config(signer(1)).station(None).station(None));
    let links = [0, 1].map(|n| {
        let (key, station) = (signer(100 + u64::from(n)), StationRef(n));
        Far::answer_as(&mut client, at(0), key, station, |link| {
            link.capabilities = capability::CREDIT | capability::HISTORY;
        })
    });
    let mut node = Node::new(0, open());
    node.stream = (client.subscribe(at(0), request.history(Start::Oldest))).unwrap();
    (node.client, node.links) = (client, links.into());
    node
}

#[test]
fn an_expired_fact_is_compared_with_its_repeat() {
    for (value, expected) in [(10, "1"), (99, "1 conflict 2..2 1")] {
        let mut node = reader_of_history();
        node.links[0].read(&mut node.client, at(0));
        node.links[0].accept(&mut node.client, at(0), 1);
        let long_ago = at(0).wall.saturating_sub(20 * MINUTE);
        let fact = |seq, value, published_at, ttl_ms| Fact {
            epoch: Some(long_ago.as_millis() * 1000),
            published_at,
            ttl_ms,
            value,
            ..Fact::numbered(seq)
        };
        node.fact(at(0), 0, fact(1, 0, long_ago, None));
        node.fact(at(0), 0, fact(2, 10, long_ago, Some(1000)));
        node.fact(at(0), 0, fact(2, value, at(0).wall, None));
        node.time(at(2000));
        assert_eq!(node.words().join(" "), expected);
    }
}

#[test]
fn a_second_replay_repeats_nothing_after_many_expired_facts() {
    let mut node = reader_of_history();
    let long_ago = at(0).wall.saturating_sub(20 * MINUTE);
    let has_ttl = |seq: u64| seq.is_multiple_of(250) && seq <= 5000;
    let mut facts = Vec::new();
    for link in 0..2 {
        node.links[link].read(&mut node.client, at(0));
        node.links[link].accept(&mut node.client, at(0), 1);
        for seq in 1..=6020 {
            let fact = Fact {
                epoch: Some(long_ago.as_millis() * 1000),
                published_at: long_ago,
                ttl_ms: has_ttl(seq).then_some(1000),
                ..Fact::numbered(seq)
            };
            node.fact(at(0), link, fact);
            facts.extend(node.words());
        }
        for end in [Frame::Replayed(1), Frame::CaughtUp(1)] {
            let taken = node.links[link].frame(&mut node.client, at(0), &end);
            assert_eq!(taken, Ok(Intake::Open));
        }
    }
    facts.retain(|word| word != "caught_up");
    let kept = (1..=6020).filter(|seq| !has_ttl(*seq));
    assert_eq!(facts.len(), 6000);
    assert_eq!(facts, Vec::from_iter(kept.map(|seq| seq.to_string())));
}

#[test]
fn expired_facts_between_unread_ones_leave_no_holes_in_the_position() {
    for on_full in [OnFull::Pause, OnFull::Lag] {
        let mut node = history_of(open().on_full(on_full).queue_capacity(1000).committing());
        node.links[0].read(&mut node.client, at(0));
        node.links[0].accept(&mut node.client, at(0), 1);
        let long_ago = at(0).wall.saturating_sub(20 * MINUTE);
        let mut facts = 0;
        for seq in 1..=8000_u64 {
            let fact = Fact {
                epoch: Some(long_ago.as_millis() * 1000),
                published_at: long_ago,
                ttl_ms: seq.is_multiple_of(2).then_some(1000),
                ..Fact::numbered(seq)
            };
            node.fact(at(0), 0, fact);
            if seq.is_multiple_of(1000) {
                facts += node.words().len();
            }
        }
        let position = Positions::decode(&node.client.checkpoint(node.stream).unwrap()).unwrap();
        let lane = &position.lanes()[0];
        assert_eq!((facts, lane.seq, lane.untold.len()), (4000, 8000, 0));
    }
}

#[test]
fn a_repeat_does_not_prolong_the_time_in_which_a_twin_is_a_conflict() {
    let mut limits = ClientLimits::default();
    limits.recent_facts = 1;
    let mut node = Node::with(base_config(signer(1)).limits(limits), 1, open());
    // The time to live of the originals ends after 10 and 11 minutes.
    let sent = [
        (1, 0),
        (2, MINUTE),
        (3, MINUTE),
        (1, 10 * MINUTE),
        (2, 11 * MINUTE),
    ];
    for (seq, millis) in sent {
        node.time(at(millis));
        node.fact(at(millis), 0, dated(EPOCH, seq, millis));
    }
    node.time(at(12 * MINUTE));
    assert_eq!(node.words(), ["1", "2", "3", "conflict 1..1 1"]);
}

#[test]
fn a_position_without_dates_hides_no_later_value_of_an_earlier_run() {
    let mut node = Node::new(1, open().committing());
    for (epoch, seq) in [(EPOCH, 1), (EPOCH + 1, 1), (EPOCH + 1, 2)] {
        node.fact(at(0), 0, dated(epoch, seq, 0));
    }
    node.words();
    let position = node.client.checkpoint(node.stream).unwrap();
    assert_eq!(Positions::decode(&position).unwrap().expiries(), None);
    let request = open().mode(Mode::LatestOnly).resume_from(&position);
    let mut node = Node::new(0, open());
    node.client = client(base_config(signer(1)).station(None));
    node.stream = node.client.subscribe(at(MINUTE), request.unwrap()).unwrap();
    let (client, now) = (&mut node.client, at(MINUTE));
    let mut station = Far::answer(client, now, signer(101), StationRef(0));
    station.read(client, now);
    station.accept(client, now, 1);
    node.links = vec![station];
    node.fact(now, 0, dated(EPOCH, 2, 1000));
    assert_eq!(node.words().last().unwrap(), "2");
}

#[test]
fn every_hole_of_a_sequence_stays_open_in_a_fleet() {
    let mut limits = ClientLimits::default();
    limits.dedup_entries = 16_384;
    let mut node = Node::with(base_config(signer(1)).limits(limits), 1, open());
    for seq in (1..=41).step_by(2) {
        node.seq(at(0), 0, seq);
    }
    node.time(at(1000));
    assert_eq!(node.words().len(), 21 + 20);
    for seq in 1..=3 {
        for publisher in 1000..10_000 {
            node.object(at(1000), 0, &Fact::numbered(seq).sign(&signer(publisher)));
            node.words();
        }
    }
    let holes = || (2..=40).step_by(2);
    holes().chain(1..=41).for_each(|n| node.seq(at(1000), 0, n));
    node.time(at(5000));
    let late = holes().map(|seq| format!("*{seq}"));
    assert_eq!(node.words(), Vec::from_iter(late));
}

/// A node that has room for 16 open ranges, besides one for each sequence.
fn node_with_few_ranges() -> Node {
    let mut limits = ClientLimits::default();
    (limits.dedup_entries, limits.order_max_buffer) = (16, 8);
    Node::with(base_config(signer(1)).limits(limits), 1, open())
}

#[test]
fn beyond_the_budget_the_lowest_reported_holes_count_as_had() {
    let mut node = node_with_few_ranges();
    (1..=41).step_by(2).for_each(|n| node.seq(at(0), 0, n));
    node.time(at(1000));
    assert_eq!(node.words().len(), 21 + 20);
    (1..=41).for_each(|n| node.seq(at(1000), 0, n));
    node.time(at(5000));
    let words = node.words();
    assert!((8..=17).contains(&words.len()), "{words:?}");
    let holes = Vec::from_iter((2..=40).step_by(2).map(|seq| format!("*{seq}")));
    assert!(holes.ends_with(&words), "{words:?}");
}

#[test]
fn giving_up_numbers_without_a_notice_resyncs() {
    let mut node = node_with_few_ranges();
    node.seq(at(0), 0, 100);
    node.time(at(1000));
    assert_eq!(node.words(), ["100"]);
    let mut words_after = |numbers: std::ops::RangeInclusive<u64>| {
        numbers.step_by(2).for_each(|n| node.seq(at(1000), 0, n));
        node.words()
    };
    let late = Vec::from_iter((2..=32).step_by(2).map(|seq| format!("*{seq}")));
    assert_eq!(words_after(2..=32), late);
    let mut words = words_after(34..=34);
    words.sort_unstable();
    assert_eq!(words, ["*34", "resynced"]);
    assert_eq!(words_after(2..=34), [""; 0]);
}

#[test]
fn a_cached_copy_leaves_no_hole_in_a_sequence_that_was_evicted() {
    let mut limits = ClientLimits::default();
    limits.resting_lanes = 1;
    let mut node = Node::with(base_config(signer(1)).limits(limits), 1, open());
    let lasting = |seq| Fact {
        ttl_ms: Some(50 * 60_000),
        ..Fact::numbered(seq)
    };
    node.fact(at(0), 0, lasting(1));
    node.fact(at(0), 0, lasting(3));
    node.time(at(1000));
    assert_eq!(node.words(), ["1", "skipped 2..2", "3"]);
    for (publisher, millis) in [(20, 11 * MINUTE), (21, 22 * MINUTE), (22, 33 * MINUTE)] {
        node.time(at(millis));
        for seq in 1..=2 {
            let fact = Fact {
                published_at: at(millis).wall,
                ..lasting(seq)
            };
            node.object(at(millis), 0, &fact.sign(&signer(publisher)));
        }
        assert_eq!(node.words(), ["1", "2"]);
    }
    (2..=4).for_each(|seq| node.fact(at(45 * MINUTE), 0, lasting(seq)));
    node.time(at(46 * MINUTE));
    assert_eq!(node.words(), ["resynced", "2", "3", "4"]);
}

/// The second fact passes an idle lane without waking it.
#[test]
fn latest_only_compares_a_lower_epoch_with_the_date_of_the_newest_fact() {
    let mut node = Node::new(1, open().mode(Mode::LatestOnly));
    node.fact(at(1000), 0, dated(EPOCH + 1, 1, 1000));
    node.fact(at(3000), 0, dated(EPOCH + 1, 2, 3000));
    node.fact(at(3000), 0, dated(EPOCH, 1, 2000));
    assert_eq!(node.words(), ["1", "2"]);
    node.fact(at(3001), 0, dated(EPOCH, 2, 3001));
    assert_eq!(node.words(), ["restarted", "2"]);
}

/// Each station is alone, so only the client knows that there is a second path.
#[test]
fn a_first_fact_waits_for_an_earlier_one_from_another_station() {
    let mut node = reader_of_history();
    for far in &mut node.links {
        far.read(&mut node.client, at(0));
        far.accept(&mut node.client, at(0), 1);
        for end in [Frame::Replayed(1), Frame::CaughtUp(1)] {
            assert_eq!(far.frame(&mut node.client, at(0), &end), Ok(Intake::Open));
        }
    }
    assert_eq!(node.words(), ["caught_up"]);
    node.seq(at(0), 0, 6);
    node.seq(at(100), 1, 5);
    node.time(at(1000));
    assert_eq!(node.words(), ["5", "6"]);
}
