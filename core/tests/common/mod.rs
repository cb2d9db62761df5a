//! The scripted peer of all tests, which completes a valid handshake and can then send any bytes.

#![allow(
    dead_code,
    unreachable_pub,
    missing_docs,
    reason = "shared by several tests, each of which uses a part"
)]

pub mod pubsub;
pub mod skip;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::BytesMut;
use tidings::code::ObjectFault;
use tidings::crypto::{Profile, SignError, Signer};
use tidings::link::{HandshakeStep, Link, LinkSettings, PROBE_EVERY_MAX};
use tidings::pump::Machine;
use tidings::wire::{
    self, Body, Draft, Event, Frame, FrameSplit, Phase, Publication, Role, Via, next_frame,
};
use tidings::{
    Action, AskId, Binding, Client, ClientConfig, Duration, Instant, Intake, Item, LinkError,
    LinkEvent, LinkId, NodeId, Notice, Now, OnFull, Question, RealmId, RunId, Seed, Sources,
    Station, StationConfig, StationRef, Subscribe, SubscriptionId, VerifyJob, WallMs,
};
use tidings_sim::{FAKE_PROFILE, START, entropy, fake_signer};

pub const TOPIC: &str = "weather/acme/app/days/measured_v1";
/// The epoch of test publishers, earlier than any subscription.
pub const EPOCH: u64 = START.as_millis() * 1000 - 1_000_000;

/// An empty summary of items or frames.
pub const NOTHING: [&str; 0] = [];

/// All permutations of three simultaneous inputs.
pub const ORDERS: [[u8; 3]; 6] = [
    [0, 1, 2],
    [0, 2, 1],
    [1, 0, 2],
    [1, 2, 0],
    [2, 0, 1],
    [2, 1, 0],
];

pub fn realm() -> RealmId {
    RealmId::of_name("weather")
}

pub fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Both clocks, `millis` after the start.
pub fn at(millis: u64) -> Now {
    Now::new(Instant::from_millis(millis), START.saturating_add(millis))
}

pub fn seed() -> Seed {
    Seed::new([3; 32])
}

/// The settings from which a scripted test starts. The client sends each publication once, and
/// waits 250 ms for a missing number.
pub fn base_config(signer: impl Signer + 'static) -> ClientConfig {
    ClientConfig::new(signer)
        .resend_for(Duration::ZERO)
        .order_timeout(ms(250))
}

/// A subscription that uses no credit for live traffic, and shares its request with equal ones.
pub fn lagging(realm: RealmId, filter: impl Into<String>, sources: Sources) -> Subscribe {
    Subscribe::new(realm, filter, sources).on_full(OnFull::Lag)
}

/// A client that rarely probes, because test peers answer probes only when they read.
pub fn client(config: ClientConfig) -> Client {
    probing_client(config.probe_every(PROBE_EVERY_MAX))
}

/// A client with the configured probe interval.
pub fn probing_client(config: ClientConfig) -> Client {
    let config = config.allow_local(true).build().expect("valid");
    Client::new(config, seed(), entropy(3), at(0))
}

/// A station that rarely probes.
pub fn station(config: StationConfig) -> Station {
    probing_station(config.probe_every(PROBE_EVERY_MAX))
}

pub fn probing_station(config: StationConfig) -> Station {
    let config = config.allow_local(true).build().expect("valid");
    Station::new(config, seed(), entropy(4), at(0))
}

/// The fields of a test publication.
#[derive(Clone, Copy)]
pub struct Fact<'a> {
    pub topic: &'a str,
    pub epoch: Option<u64>,
    pub seq: u64,
    pub published_at: WallMs,
    pub ttl_ms: Option<u32>,
    pub one: bool,
    pub value: u64,
}

impl Default for Fact<'_> {
    fn default() -> Self {
        Self {
            topic: TOPIC,
            epoch: Some(EPOCH),
            seq: 1,
            published_at: START,
            ttl_ms: None,
            one: false,
            value: 0,
        }
    }
}

impl Fact<'_> {
    pub fn numbered(seq: u64) -> Self {
        Self {
            seq,
            value: seq,
            ..Self::default()
        }
    }

    pub fn sign(&self, signer: &dyn Signer) -> Vec<u8> {
        let mut object = Vec::new();
        let payload = wire::to_payload(&self.value).expect("a number");
        Draft {
            realm: realm(),
            topic: self.topic,
            publisher: NodeId::of_key(signer.profile().name(), &signer.public_key()),
            epoch: self.epoch,
            seq: self.seq,
            published_at: self.published_at,
            ttl_ms: self.ttl_ms,
            one: self.one,
            body: Body::Payload(&payload),
        }
        .sign(signer, &mut object)
        .expect("a key in memory signs");
        object
    }
}

/// The peer's end of a link to the client or station under test.
pub struct Far {
    pub id: LinkId,
    link: Link,
    signer: Box<dyn Signer>,
    /// Output that the test has not read yet.
    unread: Vec<u8>,
    /// Input that the machine has not consumed yet.
    partial: BytesMut,
    /// Whether `read` answers probes and hides them from the test.
    pub answers: bool,
    /// The ids of the subscriptions that this peer has accepted.
    accepted: Vec<u64>,
}

impl Far {
    /// Brings a link up without beginning the handshake. With `dialled`, the peer is a station that
    /// answers the machine's dial. Otherwise it is a node that dials the machine.
    pub fn connect(
        machine: &mut dyn Machine,
        now: Now,
        signer: impl Signer + 'static,
        dialled: Option<StationRef>,
        adjust: impl FnOnce(&mut LinkSettings),
    ) -> Self {
        let (binding, role) = (
            Binding::Local,
            dialled.map_or(Role::Node, |_| Role::Station),
        );
        let mut settings = LinkSettings::new(signer.profile(), signer.public_key(), role);
        settings.allow_local = true;
        adjust(&mut settings);
        let link = match dialled {
            Some(_) => Link::accept(now.mono, settings, binding, [8; 32]),
            None => Link::dial(now.mono, settings, None, binding, [9; 32]),
        };
        let id = machine.handle_link(now, LinkEvent::Up { dialled, binding });
        Self {
            id: id.expect("the machine takes the link"),
            link: link.expect("local links are allowed"),
            signer: Box::new(signer),
            unread: Vec::new(),
            partial: BytesMut::new(),
            answers: true,
            accepted: Vec::new(),
        }
    }

    /// Dials a station; the handshake has not begun.
    pub fn new(station: &mut Station, now: Now, signer: impl Signer + 'static) -> Self {
        Self::connect(station, now, signer, None, |_| {})
    }

    /// Dials a station and completes the handshake.
    pub fn dial(station: &mut Station, now: Now, signer: impl Signer + 'static) -> Self {
        Self::dial_as(station, now, signer, |_| {})
    }

    /// Like `dial`, with adjusted settings.
    pub fn dial_as(
        station: &mut Station,
        now: Now,
        signer: impl Signer + 'static,
        adjust: impl FnOnce(&mut LinkSettings),
    ) -> Self {
        let mut far = Self::connect(station, now, signer, None, adjust);
        far.shake_hands(station, now);
        far
    }

    /// Like `dial`, for a node with these capabilities.
    pub fn dial_with(
        station: &mut Station,
        now: Now,
        key: impl Signer + 'static,
        bits: u64,
    ) -> Self {
        Self::dial_as(station, now, key, |link| link.capabilities = bits)
    }

    /// Like `dial`, with a custom `max_frame`.
    pub fn reading(station: &mut Station, now: Now, key: impl Signer + 'static, max: u32) -> Self {
        Self::dial_as(station, now, key, |link| link.max_frame = max)
    }

    /// Like `dial`, for one of the station's peers.
    pub fn peer(station: &mut Station, now: Now, signer: impl Signer + 'static) -> Self {
        Self::dial_as(station, now, signer, |link| {
            (link.role, link.capabilities) = (Role::Station, 3);
        })
    }

    /// Answers a client's dial; the handshake has not begun.
    pub fn answering(
        client: &mut Client,
        now: Now,
        signer: impl Signer + 'static,
        station: StationRef,
    ) -> Self {
        Self::connect(client, now, signer, Some(station), |_| {})
    }

    /// Accepts a client's dial and completes the handshake.
    pub fn answer(
        client: &mut Client,
        now: Now,
        signer: impl Signer + 'static,
        station: StationRef,
    ) -> Self {
        Self::answer_as(client, now, signer, station, |_| {})
    }

    /// Like `answer`, with adjusted settings.
    pub fn answer_as(
        client: &mut Client,
        now: Now,
        signer: impl Signer + 'static,
        station: StationRef,
        adjust: impl FnOnce(&mut LinkSettings),
    ) -> Self {
        let mut far = Self::connect(client, now, signer, Some(station), adjust);
        far.shake_hands(client, now);
        far
    }

    pub fn shake_hands(&mut self, machine: &mut dyn Machine, now: Now) {
        for _ in 0..4 {
            let mut out = Vec::new();
            while self.link.poll_transmit(&mut out) {}
            if !out.is_empty() {
                let taken = self.raw(machine, now, &out);
                assert_eq!(taken, Ok(Intake::Open));
            }
            for body in self.read(machine, now) {
                if self.link.is_up() {
                    // Put back the first frame after the handshake.
                    let mut frame = (body.len() as u32).to_be_bytes().to_vec();
                    frame.extend_from_slice(&body);
                    self.unread.extend_from_slice(&frame);
                    continue;
                }
                let step = self.link.handle_frame(now, &body, &*self.signer);
                if let HandshakeStep::Verified(_) = step.expect("an honest handshake") {
                    self.link.admit(&*self.signer).expect("it was verified");
                }
            }
        }
        assert!(self.link.is_up(), "the handshake is over");
    }

    /// Reads the opener and sends the challenge, which leaves the client waiting for `hello`.
    pub fn challenge(&mut self, machine: &mut dyn Machine, now: Now) {
        let opener = self.read(machine, now).remove(0);
        let step = self.link.handle_frame(now, &opener, &*self.signer);
        assert_eq!(step, Ok(HandshakeStep::Continue));
        let mut out = Vec::new();
        while self.link.poll_transmit(&mut out) {}
        assert_eq!(self.raw(machine, now, &out), Ok(Intake::Open));
    }

    /// Sends part of a frame and keeps unconsumed bytes for the next call.
    pub fn append(
        &mut self,
        machine: &mut dyn Machine,
        now: Now,
        bytes: &[u8],
    ) -> Result<Intake, LinkError> {
        self.partial.extend_from_slice(bytes);
        machine.handle_input(now, self.id, &mut self.partial)
    }

    /// Sends any bytes.
    pub fn raw(
        &mut self,
        machine: &mut dyn Machine,
        now: Now,
        bytes: &[u8],
    ) -> Result<Intake, LinkError> {
        let mut input = BytesMut::from(bytes);
        machine.handle_input(now, self.id, &mut input)
    }

    /// Sends any body as a frame.
    pub fn body(
        &mut self,
        machine: &mut dyn Machine,
        now: Now,
        body: &[u8],
    ) -> Result<Intake, LinkError> {
        let mut frame = (body.len() as u32).to_be_bytes().to_vec();
        frame.extend_from_slice(body);
        self.raw(machine, now, &frame)
    }

    /// Sends a frame.
    pub fn frame(
        &mut self,
        machine: &mut dyn Machine,
        now: Now,
        frame: &Frame<'_>,
    ) -> Result<Intake, LinkError> {
        if let Frame::Subscribed(subscribed) = frame {
            self.accepted.push(subscribed.id);
        }
        let mut bytes = Vec::new();
        frame.encode_framed(&mut bytes);
        self.raw(machine, now, &bytes)
    }

    /// Sends a publication to a client's subscription.
    pub fn event(
        &mut self,
        machine: &mut dyn Machine,
        now: Now,
        id: u64,
        offset: u64,
        publication: &[u8],
    ) -> Result<Intake, LinkError> {
        let event = Event {
            id,
            via: Via::Direct,
            offset,
            publication,
        };
        self.frame(machine, now, &Frame::Event(event))
    }

    /// Subscribes at a station.
    pub fn subscribe(
        &mut self,
        machine: &mut dyn Machine,
        now: Now,
        id: u64,
        filter: &str,
    ) -> Result<Intake, LinkError> {
        let subscribe = wire::Subscribe {
            id,
            realm: realm(),
            filter,
            resume: None,
            worker: false,
        };
        self.frame(machine, now, &Frame::Subscribe(subscribe))
    }

    /// Sends a publication to a station.
    pub fn publish(
        &mut self,
        machine: &mut dyn Machine,
        now: Now,
        id: u64,
        publication: &[u8],
    ) -> Result<Intake, LinkError> {
        let publish = wire::Publish {
            id,
            route: wire::Route::All,
            publication,
        };
        self.frame(machine, now, &Frame::Publish(publish))
    }

    /// Sends an anycast publication signed with seed 7.
    pub fn publish_one(&mut self, machine: &mut dyn Machine, now: Now, seq: u64) {
        let one = Fact {
            one: true,
            ..Fact::numbered(seq)
        };
        let publish = wire::Publish {
            id: seq,
            route: wire::Route::One,
            publication: &one.sign(&signer(7)),
        };
        let taken = self.frame(machine, now, &Frame::Publish(publish));
        assert!(taken.is_ok(), "{taken:?}");
    }

    /// Accepts a subscription of a client.
    pub fn accept(&mut self, machine: &mut dyn Machine, now: Now, id: u64) {
        let subscribed = wire::Subscribed {
            id,
            resume: wire::ResumeOutcome::None,
            position: wire::Position {
                run: RunId::new([1; 8]),
                offset: 0,
            },
        };
        let taken = self.frame(machine, now, &Frame::Subscribed(subscribed));
        assert_eq!(taken, Ok(Intake::Open));
    }

    /// Returns the frame bodies written since the last call.
    pub fn read(&mut self, machine: &mut dyn Machine, now: Now) -> Vec<Vec<u8>> {
        loop {
            let mut out = Vec::new();
            let Some(transmit) = machine.poll_transmit(self.id, &mut out) else {
                break;
            };
            self.unread.extend_from_slice(&out);
            self.unread.extend_from_slice(transmit.body());
            machine.handle_written(now, self.id, transmit.len());
        }
        let mut bodies = Vec::new();
        while let FrameSplit::Frame { body, taken } =
            next_frame(&self.unread, u32::MAX).expect("no length is too long")
        {
            bodies.push(body.to_vec());
            self.unread.drain(..taken);
        }
        if self.answers {
            bodies.retain(|body| match Frame::decode(body, Phase::Established) {
                Ok(Frame::Ping(nonce)) => {
                    let nonce = *nonce;
                    let taken = self.frame(machine, now, &Frame::Pong(&nonce));
                    assert!(taken.is_ok(), "{taken:?}");
                    false
                }
                _ => true,
            });
        }
        bodies
    }

    /// Sends the `progress` frames that keep subscriptions alive, without advancing them.
    pub fn keep_alive(&mut self, machine: &mut dyn Machine, now: Now) {
        for id in self.accepted.clone() {
            let progress = wire::Progress {
                id,
                offset: 0,
                behind_ms: now.mono.as_micros() / 1000,
            };
            let _may_be_closed = self.frame(machine, now, &Frame::Progress(progress));
        }
    }

    /// Answers probes and leaves other frames unread.
    pub fn heed(&mut self, machine: &mut dyn Machine, now: Now) {
        for body in self.read(machine, now) {
            self.unread
                .extend_from_slice(&(body.len() as u32).to_be_bytes());
            self.unread.extend_from_slice(&body);
        }
    }

    /// Reads the pending frames and returns their summaries.
    pub fn types(&mut self, machine: &mut dyn Machine, now: Now) -> Vec<String> {
        let name = |body: Vec<u8>| {
            let frame = Frame::decode(&body, Phase::Established);
            match frame.or_else(|_| Frame::decode(&body, Phase::Hello)) {
                Ok(frame) => kind(&frame),
                Err(error) => panic!("the machine wrote {error}"),
            }
        };
        self.read(machine, now).into_iter().map(name).collect()
    }
}

/// Summarises a frame.
pub fn kind(frame: &Frame<'_>) -> String {
    match frame {
        Frame::Event(event) => format!("event {}", event.offset),
        Frame::Goodbye(goodbye) => format!("goodbye {} {}", goodbye.reason, goodbye.detail),
        Frame::Hello(wire::Hello::Refused(refusal)) => format!("hello {refusal}"),
        Frame::Ping(_) => "ping".into(),
        Frame::Pong(_) => "pong".into(),
        Frame::Progress(_) => "progress".into(),
        Frame::Publish(publish) => format!("publish {}", publish.id),
        Frame::Published(published) => match published.reason {
            Some(reason) => format!("published {} {reason}", published.id),
            None => format!("published {} {}", published.id, published.outcome),
        },
        Frame::Refused(refused) => format!("refused {} {}", refused.id, refused.reason),
        Frame::Skipped(skipped) => format!("skipped {}", skipped.count),
        Frame::Subscribe(subscribe) => format!("subscribe {}", subscribe.id),
        Frame::Subscribed(subscribed) => format!("subscribed {}", subscribed.id),
        Frame::Unsubscribe(id) => format!("unsubscribe {id}"),
        other => format!("{other:?}"),
    }
}

/// Returns the publisher and sequence number of each event.
pub fn numbers(bodies: &[Vec<u8>]) -> Vec<(NodeId, u64)> {
    let number = |body: &Vec<u8>| match Frame::decode(body, Phase::Established) {
        Ok(Frame::Event(event)) => {
            let parsed = Publication::parse(event.publication, signer(1).profile());
            let parsed = parsed.expect("a publication");
            Some((parsed.publisher, parsed.seq))
        }
        _ => None,
    };
    bodies.iter().filter_map(number).collect()
}

/// The same publication with a different, invalid signature.
pub fn other_signature(object: &[u8], with: u8) -> Vec<u8> {
    let parsed = Publication::parse(object, signer(1).profile()).expect("well formed");
    let place = object
        .windows(64)
        .position(|window| window == parsed.raw_signature());
    let mut twin = object.to_vec();
    twin[place.expect("it is in there")] ^= with;
    twin
}

/// Drains the actions and returns the closed links with their reasons.
pub fn closed(machine: &mut dyn Machine) -> Vec<(LinkId, tidings::code::CloseReason)> {
    let mut closed = Vec::new();
    while let Some(action) = machine.poll_action() {
        if let Action::Close { link, reason } = action {
            closed.push((link, reason));
        }
    }
    closed
}

/// Drains the actions and returns the signature checks.
pub fn asked(client: &mut Client) -> Vec<(AskId, VerifyJob)> {
    let mut asked = Vec::new();
    while let Some(action) = client.poll_action() {
        if let Action::Ask {
            ask,
            question: Question::Verify(job),
            ..
        } = action
        {
            asked.push((ask, job));
        }
    }
    asked
}

/// Looks up a status counter by name.
pub fn counter(counters: &[(&'static str, u64)], name: &str) -> u64 {
    let found = counters.iter().find(|(known, _)| *known == name);
    found.unwrap_or_else(|| panic!("no counter {name}")).1
}

/// Drains a subscription.
pub fn items(client: &mut Client, stream: SubscriptionId) -> Vec<Item> {
    core::iter::from_fn(|| client.poll_item(stream)).collect()
}

/// Summarises items: `1` for a fact, `*2` for a late fact, and the code for a notice.
pub fn words(items: &[Item]) -> Vec<String> {
    let word = |item: &Item| match item {
        Item::Fact(fact) if fact.late() => format!("*{}", fact.seq()),
        Item::Fact(fact) => fact.seq().to_string(),
        Item::Notice(notice) => match &**notice {
            Notice::Skipped { first, last, .. } => format!("skipped {first}..{last}"),
            Notice::Lagged {
                missed, notices, ..
            } => format!("lagged {missed} {notices}"),
            Notice::Dropped { reason, count, .. } => format!("dropped {reason} {count}"),
            Notice::Conflict {
                first, last, count, ..
            } => format!("conflict {first}..{last} {count}"),
            other => other.code().to_string(),
        },
        other => panic!("{other:?}"),
    };
    items.iter().map(word).collect()
}

/// Advances time, firing each timer at its deadline.
pub fn move_to(machine: &mut dyn Machine, to: Now) {
    while let Some(due) = machine.poll_timeout().filter(|due| *due <= to.mono) {
        let left = to.mono.saturating_since(due).as_millis() as u64;
        let now = Now::new(due, to.wall.saturating_sub(left));
        let turn = machine.handle_timeout(now);
        let next = machine.poll_timeout();
        assert!(
            turn == tidings::Turn::More || next.is_none_or(|next| next > due),
            "after `Done` nothing is due"
        );
    }
}

pub fn signer(seed: u64) -> impl Signer + Clone + core::fmt::Debug + 'static {
    fake_signer(seed)
}

/// A signer that fails while its flag is set.
pub struct Unreliable(pub Arc<AtomicBool>);

impl Signer for Unreliable {
    fn profile(&self) -> Profile {
        FAKE_PROFILE
    }

    fn public_key(&self) -> [u8; 32] {
        signer(1).public_key()
    }

    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
        match self.0.load(Ordering::Relaxed) {
            true => Err(SignError),
            false => signer(1).sign(parts),
        }
    }
}

pub fn id_of(signer: &dyn Signer) -> NodeId {
    NodeId::of_key(signer.profile().name(), &signer.public_key())
}

/// A client with one subscription accepted on all its links, and a publisher's key.
pub struct Node {
    pub client: Client,
    pub links: Vec<Far>,
    pub stream: SubscriptionId,
    pub publisher: Box<dyn Signer>,
    offset: u64,
    kept_alive: Instant,
}

impl Node {
    pub fn new(links: u16, request: Subscribe) -> Self {
        Self::with(base_config(signer(1)), links, request)
    }

    pub fn with(config: ClientConfig, links: u16, request: Subscribe) -> Self {
        let dials = |config: ClientConfig, _| config.station(None);
        Self::of(client((0..links).fold(config, dials)), links, request)
    }

    /// Connects a client that has `links` configured stations.
    pub fn of(mut client: Client, links: u16, request: Subscribe) -> Self {
        let links: Vec<Far> = (0..links)
            .map(|n| {
                let station = signer(100 + u64::from(n));
                Far::answer(&mut client, at(0), station, StationRef(n))
            })
            .collect();
        Self::over(client, links, request)
    }

    /// Subscribes on established links.
    pub fn over(mut client: Client, links: Vec<Far>, request: Subscribe) -> Self {
        let stream = client.subscribe(at(0), request).expect("accepted here");
        let mut node = Self {
            client,
            links,
            stream,
            publisher: Box::new(signer(7)),
            offset: 0,
            kept_alive: Instant::ORIGIN,
        };
        for far in &mut node.links {
            assert_eq!(far.types(&mut node.client, at(0)), ["subscribe 1"]);
            far.accept(&mut node.client, at(0), 1);
        }
        node
    }

    /// Sends an object on one link and asserts that the link stays open.
    pub fn object(&mut self, now: Now, link: usize, object: &[u8]) {
        self.offset += 1;
        let offset = self.offset;
        let taken = self.links[link].event(&mut self.client, now, 1, offset, object);
        assert_eq!(taken, Ok(Intake::Open));
    }

    pub fn seq(&mut self, now: Now, link: usize, seq: u64) {
        self.fact(now, link, Fact::numbered(seq));
    }

    pub fn fact(&mut self, now: Now, link: usize, fact: Fact<'_>) {
        let object = fact.sign(&*self.publisher);
        self.object(now, link, &object);
    }

    /// Advances time. The peers answer probes every half hour, and keep subscriptions alive.
    pub fn time(&mut self, to: Now) {
        let half_hour = Duration::from_secs(1800);
        let mut at = self.client.poll_timeout().unwrap_or(to.mono);
        while at < to.mono {
            let left = to.mono.saturating_since(at).as_millis() as u64;
            let now = Now::new(at, to.wall.saturating_sub(left));
            self.run_timers(now);
            for far in &mut self.links {
                far.heed(&mut self.client, now);
            }
            at = at.saturating_add(half_hour);
        }
        self.run_timers(to);
    }

    fn run_timers(&mut self, to: Now) {
        while let Some(due) = self.client.poll_timeout().filter(|due| *due <= to.mono) {
            let left = to.mono.saturating_since(due).as_millis() as u64;
            let now = Now::new(due, to.wall.saturating_sub(left));
            if due.saturating_since(self.kept_alive) >= secs(20) {
                self.kept_alive = due;
                for far in &mut self.links {
                    far.keep_alive(&mut self.client, now);
                }
            }
            move_to(&mut self.client, now);
        }
    }

    pub fn words(&mut self) -> Vec<String> {
        words(&items(&mut self.client, self.stream))
    }

    pub fn faults(&self, fault: ObjectFault) -> u64 {
        self.client.status().faults.of(fault)
    }
}

pub fn open() -> Subscribe {
    lagging(realm(), TOPIC, Sources::Open)
}
