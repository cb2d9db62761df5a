//! Jobs between a station and a scripted peer.

use tidings::code::{CloseReason, OutcomeCode, PublishRefusal};
use tidings::wire::JobStep::{Taken, Wanted};
use tidings::wire::capability::MESH;
use tidings::wire::{FeedOpen, Frame, Interest, InterestEntries, InterestEntry, Published, Role};
use tidings::{Action, LinkError, StationConfig};

use super::site::{NEW, OLD, SENDER, Site, job};
use crate::common::{Far, NOTHING, TOPIC, at, id_of, realm, signer};

const PEER: u64 = 101;

/// The peer has claimed the topic for a worker.
fn with_peer(bits: u64) -> Site {
    let mut site = Site::with(StationConfig::new(signer(100)).peer(id_of(&signer(PEER))));
    let far = Far::dial_as(&mut site.station, at(0), signer(PEER), |link| {
        (link.role, link.capabilities) = (Role::Station, bits | MESH);
    });
    site.links.insert(PEER, far);
    let (mesh, resume) = (None, None);
    site.send(PEER, &Frame::FeedOpen(FeedOpen { mesh, resume }));
    let peer = site.links.get_mut(&PEER).unwrap();
    peer.accept(&mut site.station, at(0), 1);
    let topic = InterestEntry::of_topic(realm(), TOPIC);
    let claim = Interest {
        add: InterestEntries::lend(std::slice::from_ref(&topic)),
        remove: InterestEntries::lend(&[]),
        to_version: 1,
        from_version: 0,
        worker: true,
    };
    site.send(PEER, &Frame::Interest(claim));
    site.read(PEER);
    site
}

/// Adds worker 1. Its `subscribed` waits a second for the peer.
fn add_worker(site: &mut Site) {
    site.connect(1, NEW);
    site.subscribe(1, TOPIC, true);
    site.wait(1000);
    assert_eq!(site.read(1), ["subscribed 1"]);
}

fn answer(site: &mut Site, id: u64, result: Result<bool, PublishRefusal>) {
    let published = Published {
        id,
        limit: None,
        reason: result.err(),
        outcome: match result {
            Ok(true) => OutcomeCode::Routed,
            Ok(false) => OutcomeCode::NoSubscriber,
            Err(_) => OutcomeCode::Refused,
        },
        subscribers: u64::from(result == Ok(true)),
    };
    site.send(PEER, &Frame::Published(published));
}

#[test]
fn a_peers_answer_is_the_senders_answer() {
    use PublishRefusal::{Unconfirmed, WorkerRefused};
    for (result, text) in [
        (Ok(true), "routed"),
        (Err(WorkerRefused), "worker_refused"),
        (Err(Unconfirmed), "unconfirmed"),
    ] {
        let mut site = with_peer(NEW);
        site.submit(1);
        assert_eq!(site.read(PEER), ["job 1 as 1"]);
        assert_eq!(site.answers(), NOTHING);
        answer(&mut site, 1, result);
        assert_eq!(site.answers(), [format!("published 1 {text}")]);
    }
}

#[test]
fn a_job_that_a_peer_returns_is_offered_again_after_a_pause() {
    use PublishRefusal::{Draining, QueueFull};
    for result in [Err(QueueFull), Err(Draining), Ok(false)] {
        let mut site = with_peer(NEW);
        site.submit(1);
        site.read(PEER);
        answer(&mut site, 1, result);
        site.wait(99);
        assert_eq!((site.read(PEER), site.answers()), (vec![], vec![]));
        site.wait(10);
        assert_eq!(site.read(PEER), ["job 1 as 2"]);
    }
}

#[test]
fn a_peer_gets_more_jobs_at_once_while_it_takes_them() {
    let mut site = with_peer(NEW);
    (1..=30).for_each(|seq| site.submit(seq));
    let mut answered = 0;
    for expected in [2, 6, 18] {
        assert_eq!(site.read(PEER).len(), expected);
        for _ in 0..expected {
            answered += 1;
            answer(&mut site, answered, Ok(true));
        }
    }
}

#[test]
fn a_job_waits_a_moment_for_a_local_worker_before_it_goes_to_a_peer() {
    let mut site = with_peer(NEW);
    add_worker(&mut site);
    site.submit(1);
    site.wait(49);
    assert_eq!(site.step(1, Wanted), ["job 1 ask 1"]);
    site.submit(2);
    site.wait(50);
    assert_eq!(site.read(PEER), ["job 2 as 1"]);
}

#[test]
fn a_dead_peers_claim_causes_no_refusal() {
    let mut site = with_peer(NEW);
    add_worker(&mut site);
    site.cut(PEER);
    (1..=200).for_each(|seq| site.submit(seq));
    for _ in 0..200 {
        site.step(1, Wanted);
        site.step(1, Taken);
    }
    let routed = |it: &&String| it.ends_with("routed");
    assert_eq!(site.answers().iter().filter(routed).count(), 200);
}

#[test]
fn a_silent_peer_gets_no_further_job_until_it_answers() {
    let mut site = with_peer(NEW);
    site.submit(1);
    site.read(PEER);
    site.wait(5000);
    assert_eq!(site.answers(), ["published 1 unconfirmed"]);
    site.submit(2);
    assert_eq!(site.read(PEER), NOTHING);
    answer(&mut site, 1, Ok(true));
    site.submit(3);
    assert_eq!(site.read(PEER), ["job 2 as 2", "job 3 as 3"]);
}

#[test]
fn only_an_orderly_goodbye_of_a_peer_puts_its_jobs_back() {
    for (reason, text) in [
        (CloseReason::Draining, "queue_full"),
        (CloseReason::Replaced, "queue_full"),
        (CloseReason::LivenessLost, "unconfirmed"),
    ] {
        let mut site = with_peer(NEW);
        site.submit(1);
        site.goodbye(PEER, reason);
        site.wait(2000);
        assert_eq!(site.answers(), [format!("published 1 {text}")]);
    }
}

#[test]
fn no_job_crosses_a_link_that_the_stations_own_dial_may_replace() {
    let mut site = with_peer(NEW);
    let mut actions = std::iter::from_fn(|| site.station.poll_action());
    let dialled = actions.find_map(|action| match action {
        Action::Dial { station } => Some(station),
        _ => None,
    });
    let second = Far::connect(&mut site.station, at(0), signer(PEER), dialled, |_| {});
    site.links.insert(2, second);
    site.submit(1);
    site.publish(PEER, &job(2));
    assert_eq!(site.read(PEER), ["published 2 queue_full"]);
    site.cut(2);
    site.wait(10);
    assert_eq!(site.read(PEER), ["job 1 as 1"]);
}

#[test]
fn a_drain_waits_for_the_jobs_at_a_peer() {
    let mut site = with_peer(NEW);
    site.submit(1);
    site.station.drain(site.now());
    assert_eq!(site.read(PEER), ["job 1 as 1"]);
    assert_eq!(site.answers(), NOTHING);
    answer(&mut site, 1, Ok(true));
    assert_eq!(site.answers(), ["published 1 routed", "goodbye draining"]);
    assert_eq!(site.read(PEER), ["goodbye draining"]);
}

#[test]
fn a_peers_job_is_held_briefly_and_never_forwarded() {
    let mut site = with_peer(NEW);
    site.publish(PEER, &job(1));
    assert_eq!(site.read(PEER), ["published 1 no_subscriber"]);
    add_worker(&mut site);
    site.publish(PEER, &job(1));
    site.wait(100);
    assert_eq!(site.read(PEER), ["published 2 queue_full"]);
    site.publish(PEER, &job(1));
    assert_eq!(site.step(1, Wanted), ["job 1 ask 1"]);
    site.step(1, Taken);
    assert_eq!(site.read(PEER), ["published 3 routed"]);
    let counts = ["dead_letters", "peer_holes", "publications_refused"];
    assert_eq!(counts.map(|name| site.count(name)), [0; 3]);
}

#[test]
fn a_job_goes_into_the_feed_if_its_sender_or_the_peer_lacks_the_capability() {
    for (sender, peer) in [(OLD, NEW), (NEW, OLD)] {
        let mut site = with_peer(peer);
        site.connect(SENDER, sender);
        site.submit(1);
        assert_eq!(site.answers(), ["published 1 routed"]);
        assert_eq!(site.read(PEER), ["pushed 1"]);
    }
}

#[test]
fn a_peer_without_the_capability_may_not_publish() {
    let mut site = with_peer(OLD);
    let peer = site.links.get_mut(&PEER).unwrap();
    let taken = peer.publish(&mut site.station, at(0), 1, &job(1));
    assert_eq!(taken, Err(LinkError::UnexpectedFrame));
}
