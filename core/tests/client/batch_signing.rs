//! How a client forms batches, and when it falls back to single signatures.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidings::code::{CloseReason, OutcomeCode};
use tidings::wire::capability::BATCH;
use tidings::wire::{self, Frame, Phase, Publication};
use tidings::{
    Action, Batches, Client, ClientConfig, ClientLimits, Intake, Now, Outcome, PublicationHash,
    Publish, RealmId, StationRef, Ticket,
};
use tidings_sim::FAKE_PROFILE;

use crate::common::{
    self, Far, TOPIC, Unreliable, at, base_config, counter, move_to, realm, signer,
};

const MAX_FRAME: u32 = 32 * 1024;

struct Publisher {
    client: Client,
    links: Vec<Far>,
    now: Now,
}

/// A verified `publish` frame.
struct Sent {
    id: u64,
    seq: u64,
    /// The size of its batch, or 1.
    count: u8,
    hash: PublicationHash,
}

/// The sequence number and batch size of each publication.
fn forms(sent: &[Sent]) -> Vec<(u64, u8)> {
    sent.iter().map(|sent| (sent.seq, sent.count)).collect()
}

fn signing() -> ClientConfig {
    base_config(signer(1)).batches(Batches::Sign)
}

fn sized(bytes: usize) -> Publish {
    Publish::new(realm(), TOPIC, &"x".repeat(bytes)).expect("text")
}

impl Publisher {
    /// Connects one station for each set of capabilities.
    fn new(config: ClientConfig, stations: &[u64]) -> Self {
        let mut client = common::client(stations.iter().fold(config, |c, _| c.station(None)));
        let links = (0..).zip(stations).map(|(n, bits)| {
            Far::answer_as(
                &mut client,
                at(0),
                signer(100 + u64::from(n)),
                StationRef(n),
                |settings| {
                    (settings.capabilities, settings.max_frame) = (*bits, MAX_FRAME);
                },
            )
        });
        let (links, now) = (links.collect(), at(0));
        Self { client, links, now }
    }

    fn request(&mut self, request: Publish) -> Ticket {
        self.client.publish(self.now, request).expect("room")
    }

    fn publish(&mut self, count: usize) -> Vec<Ticket> {
        (0..count).map(|_| self.request(sized(1))).collect()
    }

    fn sent(&mut self, link: usize) -> Vec<Sent> {
        let bodies = self.links[link].read(&mut self.client, self.now);
        let sent = bodies.iter().map(|body| {
            assert!(body.len() <= MAX_FRAME as usize);
            let Ok(Frame::Publish(frame)) = Frame::decode(body, Phase::Established) else {
                panic!("not a publish frame");
            };
            let (opened, _) = Publication::open(frame.publication, FAKE_PROFILE).expect("valid");
            Sent {
                id: frame.id,
                seq: opened.seq,
                count: opened.batch.map_or(1, |proof| proof.count()),
                hash: opened.hash(),
            }
        });
        sent.collect()
    }

    fn receive(&mut self, link: usize, frame: &Frame<'_>) {
        let intake = self.links[link].frame(&mut self.client, self.now, frame);
        assert_eq!(intake, Ok(Intake::Open));
    }

    /// Answers everything that the client has to send on a link.
    fn route(&mut self, link: usize) -> Vec<(u64, u8)> {
        let sent = self.sent(link);
        for Sent { id, .. } in &sent {
            let answer = wire::Published {
                id: *id,
                outcome: OutcomeCode::Routed,
                subscribers: 1,
                reason: None,
                limit: None,
            };
            self.receive(link, &Frame::Published(answer));
        }
        forms(&sent)
    }

    fn outcomes(&mut self) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        while let Some(action) = self.client.poll_action() {
            match action {
                Action::Settle { outcome, .. } => outcomes.push(outcome),
                Action::Progress { links, .. } => assert!(usize::from(links) <= self.links.len()),
                _ => {}
            }
        }
        outcomes
    }
}

#[test]
fn a_batch_is_what_was_published_since_the_last_write() {
    let mut node = Publisher::new(signing(), &[BATCH]);
    node.publish(1);
    assert_eq!(node.route(0), [(1, 1)]);
    node.publish(130);
    let expected = (2..=129).map(|seq| (seq, 128)).chain([(130, 2), (131, 2)]);
    assert_eq!(node.route(0), expected.collect::<Vec<_>>());
}

#[test]
fn a_batch_keeps_growing_while_the_link_sends_an_earlier_one() {
    let mut node = Publisher::new(signing(), &[BATCH]);
    node.publish(3);
    for _ in 0..3 {
        let sent = node.client.poll_transmit(node.links[0].id, &mut Vec::new());
        assert!(sent.is_some_and(|sent| sent.body.is_some()));
        node.publish(1);
    }
    assert_eq!(forms(&node.sent(0)), [(4, 3), (5, 3), (6, 3)]);
}

#[test]
fn large_batches_verify_across_reused_buffers() {
    let mut node = Publisher::new(signing(), &[BATCH]);
    for (count, bytes) in [(128, 4096), (50, 3000), (128, 7000)] {
        for _ in 0..count {
            node.request(sized(bytes));
        }
        let counts = node.route(0).into_iter().map(|(_, count)| count);
        assert!(counts.eq(vec![count; count.into()]));
    }
}

#[test]
fn a_long_publication_is_a_batch_of_two_even_if_it_is_alone() {
    let mut client = common::client(signing().station(None));
    let mut station = Far::answer_as(&mut client, at(0), signer(100), StationRef(0), |settings| {
        settings.capabilities = BATCH;
    });
    for (lengths, counts) in [
        (&[32_000][..], &[None][..]),
        (&[32 * 1024], &[Some(2)]),
        (&[900_000], &[Some(2)]),
        (&[300_000, 1, 300_000], &[Some(3); 3]),
        (&[900_000, 900_000, 1], &[Some(2); 3]),
    ] {
        for length in lengths {
            client.publish(at(0), sized(*length)).expect("room");
        }
        let bodies = station.read(&mut client, at(0));
        let sent = bodies.iter().map(|body| {
            let Ok(Frame::Publish(frame)) = Frame::decode(body, Phase::Established) else {
                panic!("not a publish frame");
            };
            let (opened, _) = Publication::open(frame.publication, FAKE_PROFILE).expect("valid");
            opened.batch.map(|proof| proof.count())
        });
        assert_eq!(Vec::from_iter(sent), counts, "{lengths:?}");
    }
}

#[test]
fn a_batch_has_one_realm() {
    let mut node = Publisher::new(signing(), &[BATCH]);
    node.publish(2);
    node.request(Publish::raw(RealmId::of_name("other"), TOPIC, vec![1]));
    assert_eq!(node.route(0), [(1, 2), (2, 2), (1, 1)]);
}

#[test]
fn batches_need_the_setting_and_the_capability() {
    for (config, stations) in [
        (base_config(signer(1)), &[BATCH][..]),
        (signing().batches(Batches::Accept), &[BATCH]),
        (signing(), &[0, BATCH]),
    ] {
        let mut node = Publisher::new(config, stations);
        node.publish(2);
        assert_eq!(node.route(0), [(1, 1), (2, 1)]);
    }
}

#[test]
fn a_publication_without_room_for_a_path_is_signed_singly_in_its_place() {
    let mut node = Publisher::new(signing(), &[BATCH]);
    node.publish(1);
    let mut sizes = (0..MAX_FRAME as usize).rev();
    assert!(sizes.any(|size| node.client.publish(at(0), sized(size)).is_ok()));
    node.publish(1);
    assert_eq!(node.route(0), [(1, 2), (2, 1), (3, 2)]);
}

#[test]
fn sign_singly_repeats_the_sequence_ahead_of_new_publications() {
    let mut node = Publisher::new(signing(), &[BATCH]);
    node.publish(3);
    node.request(Publish::raw(realm(), "other/topic", vec![1]));
    let first = node.sent(0);
    node.publish(1);
    node.receive(0, &Frame::SignSingly(first[1].id));
    node.publish(1);
    node.receive(0, &Frame::SignSingly(first[2].id));
    let second = node.sent(0);
    assert_eq!(forms(&second), [(2, 1), (3, 1), (4, 1), (5, 1)]);
    assert_eq!(second[0].hash, first[1].hash);
    assert_eq!(node.outcomes(), []);
    assert_eq!(node.client.status().links[0].unanswered, 6);
}

#[test]
fn a_ticket_stays_open_although_another_station_took_the_batch_form() {
    let mut node = Publisher::new(signing(), &[BATCH, BATCH]);
    node.publish(2);
    assert_eq!(node.route(0), [(1, 2), (2, 2)]);
    let id = node.sent(1)[0].id;
    node.receive(1, &Frame::SignSingly(id));
    assert_eq!(node.outcomes(), []);
    assert_eq!(node.route(1), [(1, 1), (2, 1)]);
    assert_eq!(node.outcomes(), [Outcome::Routed { subscribers: 1 }; 2]);
}

#[test]
fn single_signatures_last_for_a_minute() {
    let mut node = Publisher::new(signing(), &[BATCH]);
    let cancelled = node.publish(2)[0];
    let sent = node.sent(0);
    assert_eq!(node.client.cancel(at(0), cancelled), Ok(()));
    for Sent { id, .. } in sent {
        node.receive(0, &Frame::SignSingly(id));
    }
    assert_eq!(node.route(0), [(2, 1)]);
    for (millis, expected) in [(59_999, [(3, 1), (4, 1)]), (60_000, [(5, 2), (6, 2)])] {
        node.now = at(millis);
        move_to(&mut node.client, node.now);
        node.publish(2);
        assert_eq!(node.route(0), expected);
    }
}

#[test]
fn a_replacement_link_without_the_capability_gets_single_signatures() {
    let mut node = Publisher::new(signing().replication_factor(1), &[BATCH, 0]);
    node.publish(3);
    assert_eq!(forms(&node.sent(0)), [(1, 2), (3, 2)]);
    let closed = node
        .client
        .close_link(at(0), node.links[0].id, CloseReason::Io);
    assert_eq!(closed, Ok(()));
    assert_eq!(node.route(1), [(2, 1), (1, 1), (3, 1)]);
}

#[test]
fn only_small_batched_publications_extend_the_window() {
    for (bits, window, bytes, expected) in [
        (BATCH, 256, 1, 1000),
        (BATCH, 256, 17_000, 256),
        (BATCH, 4, 1, 4),
        (0, 256, 1, 256),
    ] {
        let mut limits = ClientLimits::default();
        (limits.publish_window, limits.tickets) = (window, 2000);
        let mut node = Publisher::new(signing().limits(limits), &[bits]);
        let accepted = std::iter::from_fn(|| node.client.publish(at(0), sized(bytes)).ok());
        assert_eq!(accepted.count(), expected);
    }
}

#[test]
fn a_failed_batch_signature_settles_its_tickets_and_blocks_nothing() {
    let fails = Arc::new(AtomicBool::new(false));
    let config = base_config(Unreliable(Arc::clone(&fails)));
    let mut node = Publisher::new(config.batches(Batches::Sign), &[BATCH]);
    fails.store(true, Ordering::Relaxed);
    node.publish(2);
    assert_eq!(node.route(0), []);
    fails.store(false, Ordering::Relaxed);
    node.publish(1);
    assert_eq!(node.route(0), [(3, 1)]);
    move_to(&mut node.client, at(5000));
    assert_eq!(node.outcomes()[1..], [Outcome::Unknown; 2]);
    assert_eq!(
        counter(&node.client.status().counters, "signatures_failed"),
        2
    );
}
