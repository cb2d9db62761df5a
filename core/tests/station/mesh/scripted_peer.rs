//! A station and a scripted peer: the frames on the link, and the limits on a peer.

use tidings::code::ObjectFault;
use tidings::wire::{
    FeedOpen, Frame, Interest, InterestAck, InterestEntries, InterestEntry, PREFIX, Phase,
};
use tidings::{Intake, LinkError, Station, StationLimits};

use crate::common::{
    Fact, Far, NOTHING, TOPIC, at, closed, counter, move_to, realm, signer, station,
};
use crate::mesh::net::{MeshNet, id, limits, member};

struct PeeredStation {
    station: Station,
    limits: StationLimits,
    peer: Far,
    node: Far,
    ms: u64,
}

impl PeeredStation {
    fn new(limits: StationLimits) -> Self {
        let mut station = station(member(0, 2).limits(limits.clone()));
        let peer = Far::peer(&mut station, at(0), signer(1));
        let node = Far::dial(&mut station, at(0), signer(7));
        let mut peered = Self {
            station,
            limits,
            peer,
            node,
            ms: 0,
        };
        peered.send(&Frame::FeedOpen(FeedOpen {
            mesh: None,
            resume: None,
        }));
        peered.peer.accept(&mut peered.station, at(0), 1);
        peered.accept_claims();
        peered
    }

    fn small() -> Self {
        Self::new(limits(|l| {
            (l.links, l.peers, l.topics, l.subscribed_realms) = (2, 1, 4, 4);
            (l.subscriptions_per_link, l.ring_items, l.publishers) = (4, 16, 4);
            (l.claims_per_peer, l.dedup_entries, l.answers) = (100, 256, 16);
            (l.publication_bytes, l.ring_bytes, l.peer_ring_bytes) = (1024, 8192, 8192);
            l.read_bytes = 1 << 20;
        }))
    }

    fn send(&mut self, frame: &Frame<'_>) {
        assert_eq!(
            self.peer.frame(&mut self.station, at(self.ms), frame),
            Ok(Intake::Open)
        );
    }

    fn read(&mut self) -> Vec<Vec<u8>> {
        self.peer.read(&mut self.station, at(self.ms))
    }

    fn subscribe(&mut self, id: u64, topic: &str) {
        assert_eq!(
            self.node
                .subscribe(&mut self.station, at(self.ms), id, topic),
            Ok(Intake::Open)
        );
    }

    /// Waits for the gathered claims, accepts them, and returns the length of every frame.
    fn accept_claims(&mut self) -> Vec<usize> {
        self.ms += 50;
        move_to(&mut self.station, at(self.ms));
        let bodies = self.read();
        for body in &bodies {
            if let Ok(Frame::Interest(Interest { to_version, .. })) =
                Frame::decode(body, Phase::Established)
            {
                self.send(&Frame::InterestAck(InterestAck {
                    accepted: &[0xff; 512],
                    to_version,
                }));
            }
        }
        self.node.read(&mut self.station, at(self.ms));
        bodies.iter().map(|body| PREFIX + body.len()).collect()
    }

    /// Sends an `interest` frame, and returns the number of claims afterwards.
    fn claim(
        &mut self,
        (from_version, to_version): (u64, u64),
        add: &[InterestEntry<'_>],
        remove: &[InterestEntry<'_>],
    ) -> usize {
        let (add, remove) = (InterestEntries::lend(add), InterestEntries::lend(remove));
        self.send(&Frame::Interest(Interest {
            add,
            remove,
            to_version,
            from_version,
            worker: false,
        }));
        self.station.status().peers[0].claims
    }

    fn assert_bounded(&self) {
        let memory = self.station.memory();
        assert!(memory.bytes() <= self.limits.worst_case_bytes(0));
        assert!(
            memory.lines.iter().all(|line| line.used <= line.capacity),
            "{memory:?}"
        );
        assert!(self.station.status().peers[0].connected);
    }
}

fn topic(n: u64) -> InterestEntry<'static> {
    InterestEntry::Topic(u128::from(n).to_be_bytes())
}

#[test]
fn one_subscription_among_ten_thousand_is_one_short_frame() {
    let mut peered = PeeredStation::new(limits(|l| l.subscriptions_per_link = 20_000));
    for id in 1..=10_000 {
        peered.subscribe(id, &format!("topic/{id}"));
    }
    peered.accept_claims();
    assert_eq!(peered.station.status().peers[0].unconfirmed, 0);
    peered.subscribe(10_001, TOPIC);
    let frames = peered.accept_claims();
    assert!(matches!(frames[..], [..200]), "{frames:?}");
}

#[test]
fn late_frames_are_ignored_and_missing_ones_are_requested() {
    let mut peered = PeeredStation::small();
    assert_eq!(peered.claim((0, 5), &[topic(1)], &[]), 1);
    peered.read();
    assert_eq!(peered.claim((3, 4), &[], &[topic(1)]), 1);
    assert_eq!(peered.claim((0, 2), &[], &[]), 1);
    assert_eq!(peered.claim((6, 7), &[topic(2)], &[]), 1);
    assert_eq!(
        peered.peer.types(&mut peered.station, at(50)),
        ["InterestWanted"]
    );
}

#[test]
fn old_claims_last_until_the_full_set_ends() {
    let mut peered = PeeredStation::small();
    let wildcard = InterestEntry::Filter {
        realm: realm(),
        filter: "a/*",
    };
    assert_eq!(
        peered.claim((0, 1), &[topic(1), topic(2), wildcard], &[]),
        3
    );
    assert_eq!(peered.claim((0, 2), &[topic(3)], &[]), 4);
    assert_eq!(peered.claim((2, 3), &[topic(1)], &[]), 4);
    assert_eq!(peered.claim((3, 4), &[], &[]), 2);
}

#[test]
fn a_hundred_thousand_claims_stop_at_the_limit() {
    let mut peered = PeeredStation::small();
    for n in 0..10 {
        let entries: Vec<_> = (n * 10_000..).take(10_000).map(topic).collect();
        assert_eq!(peered.claim((n, n + 1), &entries, &[]), 100);
    }
    assert_eq!(
        counter(&peered.station.status().counters, "peer_claims_dropped"),
        99_900
    );
    peered.assert_bounded();
}

#[test]
fn forged_publications_are_dropped() {
    let mut peered = PeeredStation::small();
    peered.subscribe(1, TOPIC);
    peered.accept_claims();
    let PeeredStation {
        station,
        peer,
        node,
        ..
    } = &mut peered;
    for seq in 1..=2000 {
        let mut forged = Fact::numbered(seq).sign(&signer(seq));
        *forged.last_mut().expect("not empty") ^= 1;
        assert_eq!(
            peer.event(station, at(100), 1, seq, &forged),
            Ok(Intake::Open)
        );
    }
    assert_eq!(node.types(station, at(100)), NOTHING);
    assert_eq!(
        station.status().faults.of(ObjectFault::SignatureInvalid),
        2000
    );
    peered.assert_bounded();
}

#[test]
fn a_peer_that_reads_nothing_fills_only_its_feed() {
    let mut peered = PeeredStation::small();
    peered.claim((0, 1), &[InterestEntry::of_topic(realm(), TOPIC)], &[]);
    let mut sizes = Vec::new();
    for seq in 1..=3000 {
        peered.ms += 50;
        peered.subscribe(2 * seq, &format!("churn/{seq}"));
        let (now, PeeredStation { station, node, .. }) = (at(peered.ms), &mut peered);
        assert!(
            node.frame(station, now, &Frame::Unsubscribe(2 * seq))
                .is_ok()
        );
        let object = Fact::numbered(seq).sign(&signer(7));
        assert_eq!(
            node.publish(station, now, 2 * seq + 1, &object),
            Ok(Intake::Open)
        );
        move_to(station, now);
        node.read(station, now);
        sizes.push(station.memory().bytes());
    }
    assert!(sizes[2000..].iter().max() <= sizes[..2000].iter().max());
    assert!(peered.station.status().peers[0].backlog > 0);
    peered.assert_bounded();
}

#[test]
fn frames_out_of_order_end_the_link() {
    let object = Fact::numbered(1).sign(&signer(7));
    for (id, offset, error) in [
        (2, 2, LinkError::UnknownId),
        (1, 1, LinkError::BadField),
        (1, 0, LinkError::BadField),
    ] {
        let PeeredStation { station, peer, .. } = &mut PeeredStation::small();
        assert!(peer.event(station, at(50), 1, 1, &object).is_ok());
        assert_eq!(peer.event(station, at(50), id, offset, &object), Err(error));
    }
    let PeeredStation { station, peer, .. } = &mut PeeredStation::small();
    assert_eq!(
        peer.subscribe(station, at(50), 1, TOPIC),
        Err(LinkError::UnexpectedFrame)
    );
}

#[test]
fn a_late_dial_replaces_even_the_preferred_link() {
    let (lower, higher) = if id(0) < id(1) { (0, 1) } else { (1, 0) };
    let mut mesh = MeshNet::new(2);
    let station = &mut mesh.stations[lower];
    for (millis, expected) in [(5000, "goodbye replaced"), (11_000, "FeedOpen")] {
        let frames = Far::peer(station, at(millis), signer(higher)).types(station, at(millis));
        assert!(frames[0].starts_with(expected), "{frames:?}");
    }
}

#[test]
fn a_reported_outage_does_not_prove_that_the_old_link_is_alive() {
    let mut station = station(member(0, 2));
    move_to(&mut station, at(115_000));
    let old = Far::peer(&mut station, at(115_000), signer(1));
    move_to(&mut station, at(116_000));
    let _rival = Far::peer(&mut station, at(116_000), signer(1));
    // The station reports the outage at 120 s, and the old link counts as dead at 125 s.
    move_to(&mut station, at(127_000));
    let ended = Vec::from_iter(closed(&mut station).into_iter().map(|(link, _)| link));
    assert_eq!(ended, [old.id]);
}
