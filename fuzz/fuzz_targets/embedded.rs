//! The embedded node, connected to a hostile station. Checks that:
//!
//! - every fact is genuine, wanted and new, also after a checkpoint and a reboot;
//! - a fact is in order or marked late, and a notice precedes every hole;
//! - each publication settles once;
//! - timers make progress, and a node that has stopped reading goes on.
//!
//! Input: steps of four bytes. A raw step takes its bytes from behind it.

#![no_main]

use std::collections::{BTreeMap, BTreeSet};

use libfuzzer_sys::fuzz_target;
use tidings::code::{OutcomeCode, PublishRefusal, SkipReason, SubscribeRefusal};
use tidings::embedded::{Config, Event, Node, Sources, Storage, SubscriptionId, Ticket};
use tidings::internal::fakes::{START, entropy, fake_signer};
use tidings::wire::{
    self, Frame, Position, Progress, Published, Refused, ResumeOutcome, Skipped, Subscribed, Via,
};
use tidings::{Binding, Duration, Instant, NodeId, Now, RunId};
use tidings_fuzz::harness::device::Station;
use tidings_fuzz::input::draft::{PublicationSpec, node, realm};

const FILTER: &str = "fuzz/a/*";
/// The filter does not match the last one.
const TOPICS: [&str; 4] = ["fuzz/a/0", "fuzz/a/1", "fuzz/a/2", "fuzz/b"];
/// After this time, the node may forget a publication because it has expired.
const MAX_MS: u64 = 280_000;

type Lane = (NodeId, String);

fuzz_target!(|data: &[u8]| {
    let (signer, sources) = (fake_signer(5), [node(10), node(11)]);
    let (mut script, mut ledger, mut checkpoint) = (data, Ledger::default(), None::<Vec<u8>>);
    for run in 0.. {
        let (mut storage, mut unsettled) = (Storage::<512, 4, 2>::new(), [0; 1024]);
        let config = Config::new(&signer).allow_local(true);
        let mut device = Node::new(config, &mut storage, entropy(run));
        if run % 2 == 0 {
            device.resend_for(Duration::from_secs(60), &mut unsettled);
        }
        let (now, sources) = (ledger.now(), Sources::Nodes(&sources));
        let id = match &checkpoint {
            Some(bytes) => device.resume(now, realm(), FILTER, sources, bytes),
            None => device.subscribe(now, realm(), FILTER, sources),
        };
        let mut harness = Harness {
            node: device,
            id: id.expect("a node takes its own checkpoint"),
            ledger: &mut ledger,
            station: None,
            offset: 0,
            tickets: Vec::new(),
        };
        checkpoint = harness.run(&mut script);
        if checkpoint.is_none() || run == 3 {
            return;
        }
    }
});

#[derive(Default)]
struct Ledger {
    ms: u64,
    genuine: BTreeSet<(Lane, u64, u8)>,
    delivered: BTreeSet<(Lane, u64)>,
    /// The highest number of each lane, and the count of notices before it.
    highest: BTreeMap<Lane, (u64, usize)>,
    notices: usize,
}

impl Ledger {
    fn now(&self) -> Now {
        Now::new(Instant::from_millis(self.ms), START.saturating_add(self.ms))
    }

    fn deliver(&mut self, lane: Lane, seq: u64, payload: &[u8], is_late: bool) {
        assert!(lane.0 != node(12) && lane.1 != TOPICS[3], "unwanted");
        assert!(
            self.genuine.contains(&(lane.clone(), seq, payload[0])),
            "forged"
        );
        assert!(self.delivered.insert((lane.clone(), seq)), "a repeat");
        if is_late {
            return;
        }
        if let Some((highest, notices)) = self.highest.insert(lane, (seq, self.notices)) {
            assert!(highest < seq, "out of order");
            assert!(
                highest + 1 == seq || notices < self.notices,
                "a silent hole"
            );
        }
    }
}

struct Harness<'a, 'b> {
    node: Node<'a>,
    id: SubscriptionId,
    ledger: &'b mut Ledger,
    station: Option<Station>,
    offset: u64,
    tickets: Vec<Ticket>,
}

impl Harness<'_, '_> {
    /// Runs up to a reboot, and returns its checkpoint.
    fn run(&mut self, script: &mut &[u8]) -> Option<Vec<u8>> {
        self.settle();
        while let Some(&[kind, a, b, c]) = script.split_off(..4) {
            match kind % 16 {
                0 => self.feed(script.split_off(..usize::from(a))?, b),
                1 => self.wait([1, 300, 2_000, 31_000][usize::from(a % 4)]),
                2 => self.hang_up(),
                3 => {
                    let topic = TOPICS[usize::from(a % 4)];
                    let ticket = self
                        .node
                        .publish(self.ledger.now(), realm(), topic, &[b % 24]);
                    self.tickets.extend(ticket.ok());
                }
                4 => {
                    let mut buffer = [0; 2048];
                    if let Ok(length) = self.node.checkpoint(self.id, &mut buffer) {
                        return Some(buffer[..length].to_vec());
                    }
                }
                5..=7 => self.control([a, b, c]),
                _ => self.event(kind, [a, b, c]),
            }
            self.settle();
        }
        // No publication outlasts its resending and the wait for an answer.
        self.hang_up();
        for _ in 0..100 {
            self.pass(1000);
        }
        assert!(self.tickets.is_empty(), "a publication never settles");
        None
    }

    fn event(&mut self, kind: u8, [a, b, c]: [u8; 3]) {
        let spec = PublicationSpec {
            key: 10 + u64::from(a % 3),
            topic: TOPICS[usize::from(a >> 2 & 3)],
            epoch: 1,
            seq: 1 + u64::from(b % 64),
            one: false,
            other: a & 64 != 0,
            forged: a & 128 != 0,
            at: START,
            seal: None,
        };
        let (publication, sent) = spec.sign();
        let sent = sent.map(|sent| ((sent.publisher, sent.topic.into()), sent.seq, sent.payload));
        self.ledger.genuine.extend(sent);
        self.offset = self
            .offset
            .saturating_add_signed([1, 1, 5, -1][usize::from(kind >> 6)]);
        let event = wire::Event {
            id: self.station.as_ref().map_or(0, |it| it.subscription),
            via: Via::Direct,
            offset: self.offset.max(1),
            publication: &publication,
        };
        self.frame(&Frame::Event(event), c);
    }

    fn control(&mut self, [a, b, c]: [u8; 3]) {
        let Some(station) = &self.station else { return };
        let (id, number, nonce) = (station.subscription, u64::from(b), [b; 16]);
        let frame = match a % 8 {
            0 | 1 => Frame::Subscribed(Subscribed {
                id,
                resume: match a >> 3 & 3 {
                    1 => ResumeOutcome::Resumed { count: number },
                    2 => ResumeOutcome::Expired { oldest: number },
                    _ => ResumeOutcome::None,
                },
                position: Position {
                    run: RunId::new([a >> 7; 8]),
                    offset: self.offset,
                },
            }),
            2 => Frame::Progress(Progress {
                id,
                offset: self.offset + number,
                behind_ms: 0,
            }),
            3 => Frame::Skipped(Skipped {
                id,
                to: 0,
                from: number,
                peer: None,
                count: number,
                reason: SkipReason::Expired,
            }),
            4 => Frame::Refused(Refused {
                id,
                limit: None,
                reason: SubscribeRefusal::Draining,
            }),
            5 => Frame::Ping(&nonce),
            choice => Frame::Published(Published {
                id: station.publication.saturating_sub(number % 4),
                limit: None,
                reason: (choice == 7).then_some(PublishRefusal::Draining),
                outcome: [OutcomeCode::Routed, OutcomeCode::Refused][usize::from(choice - 6)],
                subscribers: u64::from(choice == 6),
            }),
        };
        self.frame(&frame, c);
    }

    fn frame(&mut self, frame: &Frame<'_>, piece: u8) {
        let mut bytes = Vec::new();
        frame.encode_framed(&mut bytes);
        self.feed(&bytes, piece);
    }

    /// Passes pieces of up to `piece` bytes, until the node has all or the link has ended.
    fn feed(&mut self, mut bytes: &[u8], piece: u8) {
        let piece = if piece == 0 { usize::MAX } else { piece.into() };
        let (link, mut stalls) = (self.station.as_ref().map(|it| it.since), 0);
        while !bytes.is_empty()
            && link.is_some()
            && self.station.as_ref().map(|it| it.since) == link
        {
            let offered = &bytes[..piece.min(bytes.len())];
            let taken = self.node.handle_input(self.ledger.now(), offered);
            bytes = &bytes[taken..];
            self.settle();
            if taken == 0 {
                stalls += 1;
                assert!(stalls < 20, "the node never reads again");
                self.pass(100);
            }
        }
    }

    fn wait(&mut self, ms: u64) {
        if self.ledger.ms + ms < MAX_MS {
            self.pass(ms);
        }
    }

    fn pass(&mut self, ms: u64) {
        self.ledger.ms += ms;
        self.settle();
    }

    fn hang_up(&mut self) {
        if self.station.take().is_some() {
            self.node.handle_disconnected(self.ledger.now());
        }
    }

    /// Runs the node until it has nothing to do.
    fn settle(&mut self) {
        let now = self.ledger.now();
        for _ in 0..1000 {
            self.node.handle_timeout(now);
            let is_due = self.node.poll_timeout().is_some_and(|at| at <= now.mono);
            if !(self.poll_event(now) || self.write(now) || is_due) {
                return;
            }
        }
        panic!("the node never rests");
    }

    fn poll_event(&mut self, now: Now) -> bool {
        match self.node.poll_event() {
            None => return false,
            Some(Event::Close { .. }) => self.hang_up(),
            Some(Event::Dial) => {
                self.node.handle_connected(now, Binding::Local).unwrap();
                self.station = Some(Station::new(now, Binding::Local, fake_signer(1)));
            }
            Some(Event::Fact(_, fact)) => {
                let lane = (fact.publisher, fact.topic.into());
                self.ledger.deliver(lane, fact.seq, fact.payload, fact.late);
            }
            Some(Event::Notice(..)) => self.ledger.notices += 1,
            Some(Event::Settled { ticket, .. }) => {
                let place = self.tickets.iter().position(|open| *open == ticket);
                self.tickets.remove(place.expect("a ticket settles once"));
            }
            Some(_) => {}
        }
        true
    }

    fn write(&mut self, now: Now) -> bool {
        let output = self.node.output().to_vec();
        let Some(station) = self.station.as_mut().filter(|_| !output.is_empty()) else {
            return false;
        };
        self.node.handle_written(now, output.len());
        let handshake = station.handle_input(now, &output);
        assert_eq!(self.node.handle_input(now, &handshake), handshake.len());
        true
    }
}
