//! Facts that wait for a lookup: their copies, their numbers and the end of the wait.

use tidings::SourceAnswer;
use tidings::code::{DropReason, ObjectFault};
use tidings::wire::{self, Body, Draft};
use tidings::{Answer, Instant, Item, Misuse, Now, OnFull, Source, Sources, Verification, WallMs};

use super::lookup_node::{LookupNode, admitted, asked, members, org, refused, until};
use crate::common::{
    EPOCH, Fact, Node, TOPIC, asked as signatures, at, base_config, id_of, items, lagging, realm,
    signer,
};

#[test]
fn a_fact_that_waits_has_its_entry_and_a_copy_is_a_duplicate() {
    let mut reader = LookupNode::with(2, |_| {});
    reader.node.seq(at(0), 0, 1);
    reader.node.seq(at(1), 1, 1);
    assert_eq!(reader.node.faults(ObjectFault::Duplicate), 1);
    let ask = reader.one();
    reader.told(2, ask, admitted());
    reader.node.seq(at(3), 1, 1);
    assert_eq!(reader.node.faults(ObjectFault::Duplicate), 2);
    assert_eq!(reader.words(), ["1"]);
}

#[test]
fn where_all_dropped_it_for_a_budget_a_later_copy_gets_another_chance() {
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.told(1, ask, SourceAnswer::Unknown);
    reader.node.seq(at(2), 0, 1);
    let ask = reader.one();
    reader.told(3, ask, admitted());
    assert_eq!(reader.words(), ["1"]);
    // The same holds after a drop by the rate limit.
    let mut reader = LookupNode::with(1, |limits| limits.sources.lookups_per_window = 1);
    reader.fact(0, 1);
    reader.publisher(8);
    reader.node.seq(at(0), 0, 1);
    reader.node.seq(at(1001), 0, 1);
    let asked = reader.asked();
    reader.told(1002, asked[1].ask, admitted());
    assert_eq!(reader.words(), ["1"]);
}

#[test]
fn a_drop_is_final_once_another_reader_has_the_fact() {
    let mut reader = LookupNode::new();
    let open = reader.subscribe(lagging(realm(), TOPIC, Sources::Open));
    reader.fact(0, 1);
    let ask = reader.one();
    assert_eq!(
        reader.words_of(open),
        ["1"],
        "it does not wait for the other"
    );
    reader.told(1, ask, SourceAnswer::Unknown);
    reader.node.seq(at(2), 0, 1);
    assert_eq!(reader.node.faults(ObjectFault::Duplicate), 1);
    assert_eq!(reader.later(2000), ["dropped undecided_source 1"]);
    // The same holds if the other reader also waited.
    let mut reader = LookupNode::new();
    let acme = reader.subscribe(org("acme"));
    reader.fact(0, 1);
    let asked = reader.asked();
    reader.told(1, asked[0].ask, SourceAnswer::Unknown);
    reader.node.seq(at(1), 0, 1);
    assert_eq!(
        reader.node.faults(ObjectFault::Duplicate),
        1,
        "it still waits"
    );
    reader.told(2, asked[1].ask, admitted());
    reader.node.seq(at(3), 0, 1);
    assert_eq!(reader.node.faults(ObjectFault::Duplicate), 2);
    assert_eq!(reader.words_of(acme), ["1"]);
    assert_eq!(reader.later(2000), ["dropped undecided_source 1"]);
}

#[test]
fn a_fact_refused_after_its_lookup_is_remembered() {
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.told(1, ask, refused());
    reader.node.seq(at(2), 0, 1);
    assert_eq!(reader.node.faults(ObjectFault::Duplicate), 1);
    assert_eq!(reader.node.faults(ObjectFault::SourceRefused), 1);
}

#[test]
fn a_lane_passes_a_dropped_fact_and_reports_a_refused_one_as_skipped() {
    for (answer, at_once, later) in [
        (SourceAnswer::Unknown, &["3"][..], &[][..]),
        (refused(), &["source_refused"], &["skipped 2..2", "3"]),
    ] {
        let mut reader = LookupNode::new();
        reader.fact(0, 1);
        let ask = reader.one();
        reader.told(0, ask, until(6050));
        // Fact 3 waits for 2 and starts a refresh. Fact 2 arrives after the verdict has expired.
        reader.fact(6010, 3);
        let refresh = reader.one();
        reader.fact(6051, 2);
        assert_eq!((reader.words(), reader.asked()), (vec!["1".into()], vec![]));
        reader.told(6060, refresh, answer);
        assert_eq!(reader.words(), at_once, "{answer:?}");
        assert_eq!(reader.later(6260), later, "{answer:?}");
    }
}

#[test]
fn an_earlier_gap_may_time_out_during_a_lookup() {
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.told(
        0,
        ask,
        SourceAnswer::Admit {
            until: at(6100).wall,
        },
    );
    reader.fact(6090, 3);
    let refresh = reader.one();
    reader.fact(6100, 2);
    assert_eq!(reader.later(6400), ["1", "skipped 2..2", "3"]);
    reader.told(6400, refresh, admitted());
    assert_eq!(reader.words(), ["*2"]);
}

#[test]
fn a_subscription_that_ends_leaves_nothing_waiting() {
    let mut reader = LookupNode::new();
    let other = reader.subscribe(members());
    let acme = reader.subscribe(org("acme"));
    reader.fact(0, 1);
    let asked = reader.asked();
    let before = reader
        .node
        .client
        .memory()
        .line("held_bytes")
        .map(|line| line.used);
    assert!(before > Some(0));
    let gone = reader.node.client.unsubscribe(at(1), reader.node.stream);
    assert_eq!((gone, reader.counts().0), (Ok(()), 1));
    assert_eq!(reader.node.client.unsubscribe(at(1), acme), Ok(()));
    reader.told(2, asked[1].ask, admitted());
    reader.told(2, asked[0].ask, admitted());
    assert_eq!(reader.words_of(other), ["1"]);
    assert_eq!(reader.words(), ["ended"]);
    // Without another reader, the fact is forgotten and a copy gets another chance.
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    assert_eq!(
        reader.node.client.unsubscribe(at(1), reader.node.stream),
        Ok(())
    );
    assert_eq!(reader.counts(), (0, 0, 1));
    let memory = reader.node.client.memory();
    assert_eq!(memory.line("held_bytes").map(|line| line.used), Some(0));
    assert_eq!(memory.line("dedup").map(|line| line.used), Some(0));
    reader.told(2, ask, admitted());
    assert_eq!(reader.words(), ["ended"]);
}

#[test]
fn closing_leaves_nothing_waiting() {
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.node.client.close(at(1));
    assert_eq!(reader.counts(), (0, 0, 1));
    assert_eq!(reader.words(), ["ended"]);
    reader.told(2, ask, admitted());
    assert_eq!(
        reader.node.client.handle_timeout(at(60_000)),
        tidings::Turn::Done
    );
    let memory = reader.node.client.memory();
    assert_eq!(memory.line("held_bytes").map(|line| line.used), Some(0));
}

#[test]
fn a_suspend_expires_facts_and_lookups_by_either_clock() {
    // The monotonic clock stopped. The fact expires, whatever the verdict.
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    let woke = Now::new(Instant::from_millis(10), at(3_600_000).wall);
    assert_eq!(reader.answer(woke, ask, admitted()), Ok(()));
    assert_eq!(reader.dropped(DropReason::HoldExpired), 1);
    // The monotonic clock ran on. The lookup times out.
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    reader.node.time(at(3_600_000));
    assert_eq!(
        reader.answer(at(3_600_000), ask, admitted()),
        Err(Misuse::DeadHandle)
    );
    assert_eq!(reader.dropped(DropReason::Unanswered), 1);
    // The wall clock was set back. The monotonic deadlines still apply.
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    let back = Now::new(at(10).mono, WallMs::new(at(0).wall.as_millis() - 100_000));
    assert_eq!(reader.answer(back, ask, admitted()), Ok(()));
    assert_eq!(reader.words(), ["1"]);
}

#[test]
fn an_answer_is_taken_once_and_only_to_its_question() {
    let mut reader = LookupNode::new();
    reader.fact(0, 1);
    let ask = reader.one();
    let wrong = reader
        .node
        .client
        .answer(at(0), ask, Answer::Verified(true));
    assert_eq!(wrong, Err(Misuse::WrongAnswer));
    reader.told(1, ask, admitted());
    assert_eq!(
        reader.answer(at(1), ask, admitted()),
        Err(Misuse::DeadHandle)
    );
    assert_eq!(reader.words(), ["1"]);
}

#[test]
fn signatures_checked_elsewhere_come_first() {
    let config = base_config(signer(1)).verification(Verification::Asked);
    let mut node = Node::with(config, 1, members());
    node.seq(at(0), 0, 1);
    let (ask, job) = signatures(&mut node.client).pop().expect("a signature");
    assert!(asked(&mut node.client).is_empty(), "nobody verified yet");
    let answer = Answer::Source(admitted());
    assert_eq!(
        node.client.answer(at(0), ask, answer),
        Err(Misuse::WrongAnswer)
    );
    let verified = Answer::Verified(job.run());
    assert_eq!(node.client.answer(at(1), ask, verified), Ok(()));
    let source = asked(&mut node.client).pop().expect("a lookup").ask;
    assert_eq!(
        node.client
            .answer(at(2), source, Answer::Source(admitted())),
        Ok(())
    );
    assert_eq!(node.words(), ["1"]);
}

#[test]
fn an_anycast_waits_for_the_one_reader_it_is_for() {
    let mut reader = LookupNode::new();
    let one = |seq| Fact {
        one: true,
        ..Fact::numbered(seq)
    };
    reader.node.fact(at(0), 0, one(1));
    let ask = reader.one();
    reader.told(1, ask, refused());
    let open = reader.subscribe(lagging(realm(), TOPIC, Sources::Open));
    reader.node.fact(at(2), 0, one(2));
    assert_eq!(reader.words_of(open), ["2"], "not the one that refuses it");
    assert_eq!(reader.words(), ["source_refused"]);
}

#[test]
fn deferred_facts_use_at_most_a_quarter_of_the_bytes() {
    let mut reader = LookupNode::with(1, |limits| {
        limits.held_bytes = 4 << 20;
        limits.sources.held_per_key = 1 << 20;
        limits.sources.lookups_per_window = 1 << 20;
    });
    for publisher in 100..120 {
        reader.publisher(publisher);
        for seq in 1..=300 {
            reader.node.seq(at(0), 0, seq);
        }
    }
    let held = reader
        .node
        .client
        .memory()
        .line("held_bytes")
        .map_or(0, |line| line.used);
    assert!(held <= 1 << 20, "{held}");
    assert!(held > 1 << 19, "{held}");
    let told = reader.later(20_000);
    assert!(
        told.iter()
            .any(|word| word.starts_with("dropped bytes_full")),
        "{told:?}"
    );
    assert!(
        told.iter()
            .any(|word| word.starts_with("dropped unanswered")),
        "{told:?}"
    );
    let left = reader
        .node
        .client
        .memory()
        .line("held_bytes")
        .map(|line| line.used);
    assert_eq!(left, Some(0));
}

#[test]
fn a_long_burst_leaves_room_for_another_publisher() {
    let mut reader = LookupNode::with(1, |limits| {
        limits.held_bytes = 4 << 20;
        limits.sources.held_per_key = 1 << 20;
    });
    (1..=6000).for_each(|seq| reader.fact(0, seq));
    let (burst, ..) = reader.counts();
    assert!(burst < 6000, "the burst must reach its limit");
    reader.publisher(100);
    (1..=64).for_each(|seq| reader.fact(0, seq));
    assert_eq!(reader.counts().0, burst + 64);
}

#[test]
fn nothing_is_committed_past_a_fact_that_waits_for_its_lookup() {
    let mut node = Node::with(base_config(signer(1)), 1, members().committing());
    let stream = node.stream;
    let commit = |node: &mut Node| {
        let got = items(&mut node.client, stream);
        let [Item::Fact(fact)] = &got[..] else {
            panic!("{got:?}")
        };
        let kept = node.client.commit(stream, fact).expect("all was read");
        let kept = wire::Positions::decode(&kept).expect("its own");
        kept.stations()[0].position.offset
    };
    node.seq(at(0), 0, 1);
    let ask = asked(&mut node.client).pop().expect("a lookup").ask;
    let answer = Answer::Source(admitted());
    assert_eq!(node.client.answer(at(1), ask, answer), Ok(()));
    let before = commit(&mut node);
    node.publisher = Box::new(signer(8));
    node.seq(at(2), 0, 1);
    let ask = asked(&mut node.client).pop().expect("a lookup").ask;
    node.publisher = Box::new(signer(7));
    node.seq(at(3), 0, 2);
    assert_eq!(commit(&mut node), before, "one waits");
    let answer = Answer::Source(admitted());
    assert_eq!(node.client.answer(at(4), ask, answer), Ok(()));
    assert!(commit(&mut node) > before, "all is here");
}

/// A publication with a payload of the given size.
fn large(by: u64, seq: u64, bytes: usize) -> Vec<u8> {
    let signer = signer(by);
    let payload = wire::to_payload(&"x".repeat(bytes)).expect("a text");
    let draft = Draft {
        realm: realm(),
        topic: TOPIC,
        publisher: id_of(&signer),
        epoch: Some(EPOCH),
        seq,
        published_at: at(0).wall,
        ttl_ms: None,
        one: false,
        body: Body::Payload(&payload),
    };
    let mut object = Vec::new();
    draft.sign(&signer, &mut object).expect("it signs");
    object
}

#[test]
fn a_fact_stays_remembered_when_it_evicts_another_stream() {
    const MOST: usize = 4 << 20;
    let mut reader = LookupNode::with(1, |limits| limits.held_bytes = MOST);
    let acme = reader.subscribe(org("acme").on_full(OnFull::Disconnect));
    // Both subscriptions wait for this fact.
    let waits = large(7, 1, 40_000);
    reader.node.object(at(0), 0, &waits);
    let lookups = reader.asked();
    // A publisher that only acme admits fills acme's stream until the first fact no longer fits.
    reader.node.object(at(0), 0, &large(8, 1, 20_000));
    for lookup in reader.asked() {
        let answer = match lookup.source {
            Source::Members => refused(),
            _ => admitted(),
        };
        reader.told(0, lookup.ask, answer);
    }
    let used = |reader: &LookupNode| {
        let memory = reader.node.client.memory();
        memory.line("held_bytes").map_or(0, |line| line.used)
    };
    for seq in 2.. {
        if used(&reader) + waits.len() > MOST {
            break;
        }
        reader.node.object(at(0), 0, &large(8, seq, 20_000));
    }
    let members = lookups.iter().find(|one| one.source == Source::Members);
    reader.told(1, members.expect("asked").ask, admitted());
    assert!(
        reader.words_of(acme).contains(&"ended".into()),
        "its bytes made room"
    );
    reader.node.object(at(2), 0, &waits);
    assert_eq!(reader.node.faults(ObjectFault::Duplicate), 1);
    assert_eq!(reader.later(20_000), ["source_refused", "1"]);
    assert_eq!(used(&reader), 0);
}
