//! How a client verifies and deduplicates the members of a batch.

use std::ops::RangeInclusive;

use tidings::code::ObjectFault;
use tidings::wire::{BatchTree, Event, Frame, Object, Via, capability};
use tidings::{Answer, Batches, ClientLimits, Intake, PublicationHash, StationRef, Verification};

use crate::common::{self, Fact, Far, Node, asked, at, base_config, open, signer};

fn reader(batches: Batches, verification: Verification) -> Node {
    let config = base_config(signer(1)).batches(batches);
    let mut client = common::client(config.verification(verification).station(None));
    let far = Far::answer_as(&mut client, at(0), signer(100), StationRef(0), |settings| {
        settings.capabilities = capability::BATCH;
    });
    Node::over(client, vec![far], open())
}

pub(crate) fn batch(seqs: RangeInclusive<u64>) -> Vec<Vec<u8>> {
    batch_made_at(0, seqs)
}

fn batch_made_at(millis: u64, seqs: RangeInclusive<u64>) -> Vec<Vec<u8>> {
    let tbs = |seq| {
        let fact = Fact {
            published_at: at(millis).wall,
            ..Fact::numbered(seq)
        };
        let single = fact.sign(&signer(7));
        Object::parse(&single).expect("an object").tbs.to_vec()
    };
    let members: Vec<_> = seqs.map(tbs).collect();
    let tree = BatchTree::new(members.iter().map(|tbs| PublicationHash::of_tbs(tbs)));
    let signed = tree.expect("a batch").sign(&signer(7)).expect("a key");
    let mut objects = vec![Vec::new(); members.len()];
    for (index, tbs) in members.iter().enumerate() {
        signed.write_object(index, tbs, &mut objects[index]);
    }
    objects
}

fn send(node: &mut Node, objects: &[Vec<u8>]) {
    for object in objects {
        node.object(at(0), 0, object);
    }
}

/// Runs the open checks and returns their number.
pub(crate) fn verify(node: &mut Node) -> usize {
    let jobs = asked(&mut node.client);
    for (ask, job) in &jobs {
        assert_eq!(
            node.client.answer(at(0), *ask, Answer::Verified(job.run())),
            Ok(())
        );
    }
    jobs.len()
}

#[test]
fn each_member_is_delivered_once_in_any_form() {
    let mut node = reader(Batches::Accept, Verification::Here);
    node.seq(at(0), 0, 1);
    send(
        &mut node,
        &[batch(1..=3), batch(1..=3), batch(3..=4)].concat(),
    );
    node.seq(at(0), 0, 4);
    assert_eq!(node.words(), ["1", "2", "3", "4"]);
    assert_eq!(node.faults(ObjectFault::Duplicate), 6);
}

#[test]
fn a_forgery_anywhere_in_one_read_gets_no_hash_of_its_neighbours() {
    for place in 0..9 {
        let (mut node, mut objects) = (reader(Batches::Accept, Verification::Here), batch(1..=9));
        let mut forged = objects[place].clone();
        let tbs = Object::parse(&forged).expect("an object").tbs;
        let start = forged
            .windows(tbs.len())
            .position(|bytes| bytes == tbs)
            .expect("a part");
        // This changes `published_at` by one millisecond.
        let last = start + tbs.len() - 1;
        forged[last] ^= 1;
        objects.insert(place, forged);
        let mut input = Vec::new();
        for (offset, publication) in (1..).zip(&objects) {
            let (id, via) = (1, Via::Direct);
            Frame::Event(Event {
                id,
                via,
                offset,
                publication,
            })
            .encode_framed(&mut input);
        }
        let intake = node
            .client
            .handle_input(at(0), node.links[0].id, &mut input[..].into());
        assert_eq!(intake, Ok(Intake::Open));
        assert_eq!(node.words().concat(), "123456789");
        assert_eq!(node.faults(ObjectFault::SignatureInvalid), 1);
    }
}

#[test]
fn a_client_without_batches_rejects_them() {
    let mut node = reader(Batches::Off, Verification::Asked);
    send(&mut node, &batch(1..=2));
    assert_eq!((verify(&mut node), node.words().len()), (0, 0));
    assert_eq!(node.faults(ObjectFault::Malformed), 2);
}

#[test]
fn members_share_one_question_and_later_ones_use_the_cache() {
    let (mut node, members) = (reader(Batches::Accept, Verification::Asked), batch(1..=4));
    send(&mut node, &members[..3]);
    send(&mut node, &members[..3]);
    assert_eq!(node.client.unverified().0, 3);
    assert_eq!(verify(&mut node), 1);
    send(&mut node, &members[3..]);
    assert_eq!(node.words(), ["1", "2", "3", "4"]);
    assert_eq!(node.client.unverified(), (0, 0));
}

#[test]
fn a_large_batch_waits_only_behind_pending_checks() {
    let mut node = reader(Batches::Accept, Verification::Asked);
    send(&mut node, &batch(1..=8));
    assert_eq!(node.words().len(), 8);
    node.seq(at(0), 0, 9);
    send(&mut node, &batch(10..=17));
    assert_eq!((verify(&mut node), node.words().len()), (2, 9));
}

#[test]
fn copies_with_corrupted_paths_never_suppress_the_real_publication() {
    for verification in [Verification::Here, Verification::Asked] {
        let mut node = reader(Batches::Accept, verification);
        for member in batch(1..=3) {
            for change in 1..=40 {
                let mut forged = member.clone();
                *forged.last_mut().expect("a path") ^= change;
                send(&mut node, &[forged]);
            }
            send(&mut node, &[member]);
        }
        verify(&mut node);
        assert_eq!(node.words(), ["1", "2", "3"]);
        assert_eq!(node.faults(ObjectFault::SignatureInvalid), 120);
    }
}

#[test]
fn an_unanswered_question_drops_all_members_and_the_status_has_the_totals() {
    let mut node = reader(Batches::Accept, Verification::Asked);
    send(&mut node, &batch(1..=8));
    send(&mut node, &batch(9..=11));
    node.time(at(20_000));
    assert_eq!(node.words()[8..], ["dropped unanswered 3"]);

    asked(&mut node.client);
    node.seq(at(20_000), 0, 13);
    node.fact(
        at(20_000),
        0,
        Fact {
            value: 99,
            ..Fact::numbered(8)
        },
    );
    for (ask, _) in asked(&mut node.client) {
        assert_eq!(
            node.client.answer(at(20_000), ask, Answer::Verified(true)),
            Ok(())
        );
    }
    node.time(at(40_000));
    let status = node.client.subscription(node.stream).expect("open");
    assert_eq!(
        (status.dropped, status.skipped, status.conflicts),
        (3, 4, 1)
    );
}

#[test]
fn a_filling_queue_pauses_the_link_once_until_its_reader_has_emptied_it() {
    let mut node = reader(Batches::Accept, Verification::Here);
    let mut members = (0..).flat_map(|n| batch(2 * n + 1..=2 * n + 2));
    // Returns the number of facts after which the link pauses.
    let mut fill = |node: &mut Node, now| {
        (1..=600).find(|_| {
            let member = members.next().expect("endless");
            node.links[0].event(&mut node.client, now, 1, 0, &member) == Ok(Intake::Later)
        })
    };
    assert_eq!(fill(&mut node, at(0)), Some(500));
    assert_eq!(node.words().len(), 500);
    assert_eq!(fill(&mut node, at(10)), Some(500));
    assert_eq!(node.client.poll_timeout(), Some(at(110).mono));
    node.time(at(110));
    assert_eq!(fill(&mut node, at(110)), None);
    assert_eq!(node.words()[0], "lagged 76 0");
    assert_eq!(fill(&mut node, at(110)), Some(500));
}

#[test]
fn a_full_reorder_buffer_waits_for_the_reader_during_the_pause() {
    for (read_at, lags) in [(99, false), (100, true)] {
        let mut node = reader(Batches::Accept, Verification::Here);
        node.seq(at(0), 0, 1);
        let mut members = (1..1000).flat_map(|n| batch(2 * n + 1..=2 * n + 2));
        assert!(members.any(|member| {
            node.links[0].event(&mut node.client, at(0), 1, 0, &member) == Ok(Intake::Later)
        }));
        node.time(at(read_at));
        let words = node.words();
        assert!(words.len() > 1024);
        assert_eq!(words[0].starts_with("lagged"), lags);
    }
}

#[test]
fn a_fast_stream_keeps_few_entries_and_its_old_copies_stay_duplicates() {
    let mut node = reader(Batches::Accept, Verification::Here);
    for n in 0..170 {
        send(&mut node, &batch(100 * n + 1..=100 * n + 100));
        assert_eq!(node.words().len(), 100);
    }
    let lines = node.client.memory().lines;
    let dedup = lines.iter().find(|line| line.name == "dedup");
    assert_eq!(dedup.map(|line| line.used), Some(16_384));
    send(&mut node, &batch(1..=100));
    node.time(at(20_000));
    assert_eq!(
        (node.words().len(), node.faults(ObjectFault::Duplicate)),
        (0, 100)
    );
}

#[test]
fn the_single_signatures_of_a_fast_stream_leave_with_its_batches() {
    let mut node = reader(Batches::Accept, Verification::Here);
    let single = |n: u64| [Fact::numbered(100 * n + 100).sign(&signer(7))];
    for n in 0..170 {
        send(&mut node, &batch(100 * n + 1..=100 * n + 99));
        send(&mut node, &single(n));
        assert_eq!(node.words().len(), 100);
    }
    let lines = node.client.memory().lines;
    let dedup = lines.iter().find(|line| line.name == "dedup");
    assert_eq!(dedup.map(|line| line.used), Some(16_384));
    send(&mut node, &single(0));
    node.time(at(20_000));
    assert_eq!(
        (node.words().len(), node.faults(ObjectFault::Duplicate)),
        (0, 1)
    );
}

#[test]
fn a_number_that_is_reused_after_a_fast_stream_is_a_conflict() {
    let mut node = reader(Batches::Accept, Verification::Here);
    for n in 0..166 {
        send(&mut node, &batch(100 * n + 1..=100 * n + 100));
        assert_eq!(node.words().len(), 100);
    }
    send(&mut node, &batch_made_at(1, 1..=100));
    node.time(at(20_000));
    assert_eq!(node.words(), ["conflict 1..100 100"]);
}

#[test]
fn eviction_searches_past_the_entries_of_another_publisher() {
    let mut limits = ClientLimits::default();
    limits.dedup_entries = 16_384;
    let mut node = Node::with(base_config(signer(1)).limits(limits), 1, open());
    for key in [7, 8] {
        node.publisher = Box::new(signer(key));
        for seq in 1..=4200 {
            node.seq(at(0), 0, seq);
            assert_eq!(node.words(), [seq.to_string()]);
        }
    }
}
