//! The reports of `on_frame`, compared with the bytes that cross each link.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, channel};

use tidings::diagnostic::{Direction, FrameReport};
use tidings::pump::Machine;
use tidings::wire::{Frame, capability};
use tidings::{
    Batches, Binding, BytesMut, Client, Intake, Item, LinkEvent, LinkId, Now, OnFull, Publish,
    Station, StationConfig, StationRef, SubscriptionId,
};

use crate::common::{self, Far, TOPIC, at, base_config, id_of, move_to, open, realm, signer};

/// One direction of a link.
#[derive(Default)]
struct Wire {
    /// Every byte so far.
    bytes: Vec<u8>,
    /// How many of them the receiver has been given.
    delivered: usize,
    input: BytesMut,
    shared_bodies: usize,
}

impl Wire {
    fn fill(&mut self, sender: &mut dyn Machine, now: Now, link: LinkId) {
        // A station fills the spare capacity with further frames.
        self.bytes.reserve(64 * 1024);
        while let Some(transmit) = sender.poll_transmit(link, &mut self.bytes) {
            self.bytes.extend_from_slice(transmit.body());
            self.shared_bodies += usize::from(transmit.body.is_some());
            sender.handle_written(now, link, transmit.len());
        }
    }

    /// Passes the bytes on in pieces that end inside frames.
    fn deliver(&mut self, receiver: &mut dyn Machine, now: Now, link: LinkId) {
        for piece in self.bytes[self.delivered..].chunks(777) {
            self.input.extend_from_slice(piece);
            let intake = receiver.handle_input(now, link, &mut self.input).unwrap();
            assert_eq!(intake, Intake::Open);
        }
        self.delivered = self.bytes.len();
    }

    /// The type and size of each frame, found without the core's decoder.
    fn frames(&self) -> Vec<(&str, usize)> {
        const KEY: &[u8] = b"\x6aframe_type";
        let (mut rest, mut frames) = (&self.bytes[..], Vec::new());
        while let Some(prefix) = rest.first_chunk() {
            let (frame, after) = rest.split_at(4 + u32::from_be_bytes(*prefix) as usize);
            let value = frame.windows(KEY.len()).position(|it| it == KEY).unwrap() + KEY.len();
            let name = &frame[value + 1..][..usize::from(frame[value] - 0x60)];
            frames.push((str::from_utf8(name).unwrap(), frame.len()));
            rest = after;
        }
        frames
    }
}

/// A subscribed client and its link to the station.
struct Node {
    client: Client,
    reports: Receiver<FrameReport>,
    /// The link's id at the client, and at the station.
    links: (LinkId, LinkId),
    up: Wire,
    down: Wire,
    stream: SubscriptionId,
    facts: usize,
}

impl Node {
    fn new(station: &mut Station, key: u64, batches: Batches) -> Self {
        let (callback, reports) = recorder();
        let config = base_config(signer(key)).station(None).batches(batches);
        let mut client = common::probing_client(config.on_frame(callback));
        let up = |dialled| LinkEvent::Up {
            dialled,
            binding: Binding::Local,
        };
        let near = client.handle_link(at(0), up(Some(StationRef(0)))).unwrap();
        Self {
            stream: client.subscribe(at(0), open()).unwrap(),
            client,
            reports,
            links: (near, station.handle_link(at(0), up(None)).unwrap()),
            up: Wire::default(),
            down: Wire::default(),
            facts: 0,
        }
    }

    fn exchange(&mut self, station: &mut Station, now: Now) {
        move_to(&mut self.client, now);
        move_to(station, now);
        self.up.fill(&mut self.client, now, self.links.0);
        self.up.deliver(station, now, self.links.1);
        self.down.fill(station, now, self.links.1);
        self.down.deliver(&mut self.client, now, self.links.0);
        let items = common::items(&mut self.client, self.stream);
        let is_fact = |item: &&Item| matches!(item, Item::Fact(_));
        self.facts += items.iter().filter(is_fact).count();
    }
}

fn recorder() -> (impl FnMut(FrameReport) + Send, Receiver<FrameReport>) {
    let (sender, reports) = channel();
    (move |report| sender.send(report).unwrap(), reports)
}

fn observed_station() -> (Station, Receiver<FrameReport>) {
    let (callback, reports) = recorder();
    let config = StationConfig::new(signer(90)).batch_signatures(true);
    (common::probing_station(config.on_frame(callback)), reports)
}

fn select(reports: &[FrameReport], link: LinkId, direction: Direction) -> Vec<(&str, usize)> {
    let is_wanted = |it: &&FrameReport| (it.link, it.direction) == (link, direction);
    let wanted = reports.iter().filter(is_wanted);
    wanted.map(|it| (it.frame_type, it.size)).collect()
}

#[test]
fn both_ends_report_every_frame_once_and_in_order() {
    let (mut station, at_station) = observed_station();
    let mut nodes = [
        (1, Batches::Sign),
        (2, Batches::Accept),
        (3, Batches::Accept),
    ]
    .map(|(key, batches)| Node::new(&mut station, key, batches));
    let mut published = 0;
    // The run lasts until each side has probed its link.
    for second in 0..100 {
        let now = at(second * 1000);
        let (publisher, count, len) = match second {
            10 => (0, 16, 10),
            20 => (1, 10, 10),
            30 => (0, 2, 100_000),
            40 => (1, 2, 100_000),
            50 => (1, 1, 10),
            _ => (0, 0, 0),
        };
        for _ in 0..count {
            let request = Publish::new(realm(), TOPIC, &"x".repeat(len)).unwrap();
            nodes[publisher].client.publish(now, request).unwrap();
            published += 1;
        }
        for _ in 0..5 {
            nodes
                .iter_mut()
                .for_each(|it| it.exchange(&mut station, now));
        }
    }

    let at_station = Vec::from_iter(at_station.try_iter());
    let mut types = BTreeSet::new();
    for (node, key) in nodes.iter().zip(1..) {
        let (at_node, (near, far)) = (Vec::from_iter(node.reports.try_iter()), node.links);
        let (up, down) = (node.up.frames(), node.down.frames());
        assert_eq!(select(&at_node, near, Direction::Sent), up);
        assert_eq!(select(&at_station, far, Direction::Received), up);
        assert_eq!(select(&at_station, far, Direction::Sent), down);
        assert_eq!(select(&at_node, near, Direction::Received), down);

        let last_at_station = at_station.iter().rfind(|it| it.link == far).unwrap();
        assert_eq!(last_at_station.peer, Some(id_of(&signer(key))));
        assert_eq!(at_node[0].peer, None);
        assert_eq!(at_node.last().unwrap().peer, Some(id_of(&signer(90))));
        assert!(node.facts == published && node.down.shared_bodies > 0);
        types.extend(up.iter().chain(&down).map(|(name, _)| *name));
    }
    let handshake = ["opener", "challenge", "connect", "hello", "ping", "pong"];
    let facts = ["publish", "published", "event"];
    let runs = ["publish_run", "published_run", "event_run"];
    for name in [&handshake[..], &facts, &runs].concat() {
        assert!(types.contains(name), "no {name} among {types:?}");
    }
}

/// An `event_run` of ten facts, as a station sends it.
fn event_run() -> Vec<u8> {
    let (mut station, _reports) = observed_station();
    let mut node = Node::new(&mut station, 1, Batches::Sign);
    (0..5).for_each(|_| node.exchange(&mut station, at(0)));
    for number in 0..10 {
        let request = Publish::new(realm(), TOPIC, &number).unwrap();
        node.client.publish(at(0), request).unwrap();
    }
    node.exchange(&mut station, at(0));
    let frames = node.down.frames();
    let index = frames.iter().position(|it| it.0 == "event_run").unwrap();
    let start: usize = frames[..index].iter().map(|(_, size)| size).sum();
    node.down.bytes[start..][..frames[index].1].to_vec()
}

#[test]
fn a_run_in_which_the_link_pauses_is_reported_once() {
    let (callback, reports) = recorder();
    let config = base_config(signer(2)).batches(Batches::Accept);
    let mut client = common::client(config.station(None).on_frame(callback));
    // This station knows no credit, so a full queue pauses its link.
    let far = Far::answer_as(&mut client, at(0), signer(90), StationRef(0), |link| {
        link.capabilities = capability::BATCH | capability::RUNS;
    });
    let request = open().on_full(OnFull::Pause).queue_capacity(2);
    let mut node = common::Node::over(client, vec![far], request);
    reports.try_iter().for_each(drop);

    let (run, link) = (event_run(), node.links[0].id);
    let (mut input, mut calls) = (BytesMut::from(&run[..]), 0);
    while !input.is_empty() {
        let intake = node.client.handle_input(at(0), link, &mut input);
        calls += 1;
        assert!(intake.is_ok() && calls < 20);
        common::items(&mut node.client, node.stream);
    }
    assert!(calls > 1, "the link has not paused");
    let reports = Vec::from_iter(reports.try_iter());
    let received = select(&reports, link, Direction::Received);
    assert_eq!(received, [("event_run", run.len())]);
}

#[test]
fn a_peer_cannot_put_its_own_text_into_a_report() {
    let (mut station, reports) = observed_station();
    let mut far = Far::dial(&mut station, at(0), signer(1));
    reports.try_iter().for_each(drop);
    let mut bytes = Vec::new();
    Frame::Unknown("a secret").encode_framed(&mut bytes);
    let unknown = bytes.len();
    bytes.extend_from_slice(b"\0\0\0\x06secret");
    assert!(far.raw(&mut station, at(0), &bytes).is_err());
    // The input of a link that has ended is discarded, and may begin inside a frame.
    assert!(far.raw(&mut station, at(0), &bytes).is_err());
    let goodbye = far.read(&mut station, at(0)).pop().unwrap();

    let reports = Vec::from_iter(reports.try_iter());
    let received = select(&reports, far.id, Direction::Received);
    assert_eq!(received, [("unknown", unknown), ("invalid", 10)]);
    let sent = select(&reports, far.id, Direction::Sent);
    assert_eq!(sent.last(), Some(&("goodbye", 4 + goodbye.len())));
}

#[test]
fn a_client_reports_the_frame_that_ends_its_link() {
    let (callback, reports) = recorder();
    let config = base_config(signer(1)).station(None);
    let mut client = common::client(config.on_frame(callback));
    let mut far = Far::answer(&mut client, at(0), signer(90), StationRef(0));
    let forbidden = Frame::Unsubscribe(1);
    assert!(far.frame(&mut client, at(0), &forbidden).is_err());
    let last = reports.try_iter().last().unwrap();
    assert_eq!(last.frame_type, "unsubscribe");
}
