//! An embedded node without a wall clock, a station and four clients, connected through memory.

use bytes::BytesMut;
use tidings::code::{CloseReason, OutcomeCode, PublishRefusal};
use tidings::crypto::Signer;
use tidings::embedded::{
    Config, Event, Node, Notice, Refusal, Sources, Storage, SubscriptionId, Ticket,
};
use tidings::inbound::continuity::ContinuityEvent;
use tidings::inbound::lane::LaneItem;
use tidings::pump::Machine;
use tidings::store::{MemoryStore, Retention};
use tidings::wire::{self, Body, Draft, Frame, Via};
use tidings::{
    Action, Batches, Binding, Client, ClientConfig, Instant, LinkEvent, LinkId, NodeId, Now,
    Publish, RealmId, Rng, Seed, StationConfig, StationRef, Turn, WallMs,
};
use tidings_sim::{ScriptedStation, entropy, fake_signer};

pub(crate) const REALM: RealmId = RealmId::new([7; 32]);
pub(crate) const TOPIC: &str = "plant/hall/a";
pub(crate) const START: WallMs = WallMs::new(1_790_000_000_000);
pub(crate) const NOTHING: [&str; 0] = [];
const STEP_MS: u64 = 50;

pub(crate) fn id_of(key: u64) -> NodeId {
    fake_signer(key).node_id()
}

pub(crate) fn config() -> Config<'static> {
    Config::new(Box::leak(Box::new(fake_signer(50))))
        .allow_local(true)
        .station(id_of(99))
}

pub(crate) fn station_config() -> StationConfig {
    StationConfig::new(fake_signer(99))
        .allow_local(true)
        .batch_signatures(true)
}

/// The settings of a station that starts with the current contents of `store`.
pub(crate) fn keeping(realm: RealmId, store: &MemoryStore) -> impl Fn() -> StationConfig + use<> {
    let contents = store.contents();
    move || station_config().keep(realm, Retention::default(), contents.clone())
}

pub(crate) fn draft(key: u64, seq: u64) -> Draft<'static> {
    Draft {
        realm: REALM,
        topic: TOPIC,
        publisher: id_of(key),
        epoch: Some(START.as_millis() * 1000),
        seq,
        published_at: START,
        ttl_ms: None,
        one: false,
        body: Body::Payload(&[0x01]),
    }
}

pub(crate) fn signed(key: u64, draft: Draft<'_>) -> Vec<u8> {
    let mut object = Vec::new();
    draft.sign(&fake_signer(key), &mut object).unwrap();
    object
}

/// One end of a link, with its unread input.
pub(crate) struct End(LinkId, BytesMut);

impl End {
    fn open(machine: &mut dyn Machine, now: Now, dialled: Option<StationRef>) -> Self {
        let up = LinkEvent::Up {
            dialled,
            binding: Binding::Local,
        };
        Self(machine.handle_link(now, up).unwrap(), BytesMut::new())
    }

    /// Passes `input` to the machine, and returns the machine's output.
    fn exchange(&mut self, machine: &mut dyn Machine, now: Now, input: &[u8]) -> Vec<u8> {
        self.1.extend_from_slice(input);
        let _intake = machine.handle_input(now, self.0, &mut self.1).unwrap();
        let mut output = Vec::new();
        while let Some(transmit) = machine.poll_transmit(self.0, &mut output) {
            output.extend_from_slice(&transmit.body.unwrap_or_default());
        }
        machine.handle_written(now, self.0, output.len());
        output
    }
}

pub(crate) struct Device {
    pub(crate) node: Node<'static, 2, 2>,
    pub(crate) station: ScriptedStation,
    /// The clients have the keys 0 to 3.
    pub(crate) clients: Vec<(Client, End, End)>,
    pub(crate) now: Now,
    pub(crate) rng: Rng,
    /// The bytes on their way to the node.
    pub(crate) downlink: Vec<u8>,
    /// Whether the driver polls events, and whether its transport accepts bytes.
    pub(crate) polls: bool,
    pub(crate) writes: bool,
    pub(crate) facts: Vec<(NodeId, u64, Vec<u8>)>,
    pub(crate) settled: Vec<(Ticket, OutcomeCode)>,
    pub(crate) refusals: Vec<PublishRefusal>,
    /// The disk of a station that keeps a realm.
    pub(crate) store: Option<MemoryStore>,
    line: Option<End>,
    log: Vec<String>,
}

impl Device {
    /// A device whose node has subscribed to everything with the request id 1.
    pub(crate) fn subscribed(seed: u64) -> Self {
        let mut device = Self::new(seed, config());
        device.subscribe("plant/**", Sources::Open);
        device
    }

    pub(crate) fn new(seed: u64, config: Config<'static>) -> Self {
        Self::at_station(seed, config, station_config)
    }

    /// A device whose station keeps `realm`.
    pub(crate) fn keeping(realm: RealmId, config: Config<'static>) -> Self {
        let store = MemoryStore::new(1);
        let mut device = Self::at_station(0, config, keeping(realm, &store));
        device.store = Some(store);
        device
    }

    pub(crate) fn at_station(
        seed: u64,
        config: Config<'static>,
        station_config: impl Fn() -> StationConfig + Send + Sync + 'static,
    ) -> Self {
        let now = Now::new(Instant::ORIGIN, START);
        let mut station = ScriptedStation::new(station_config, now).unwrap();
        let client = |key| {
            let config = ClientConfig::new(fake_signer(key))
                .allow_local(true)
                .batches(Batches::Sign)
                .station(None);
            let mut client = Client::new(
                config.build().unwrap(),
                Seed::new([1; 32]),
                entropy(key as u8),
                now,
            );
            assert!(matches!(client.poll_action(), Some(Action::Dial { .. })));
            let here = End::open(&mut client, now, Some(StationRef(0)));
            (client, here, End::open(&mut station, now, None))
        };
        let storage = Box::leak(Box::new(Storage::<512, 4, 2>::new()));
        Self {
            node: Node::new(config, storage, entropy(seed as u8)),
            clients: (0..4).map(client).collect(),
            station,
            now,
            rng: Seed::new([2; 32]).fork(&seed.to_string()),
            downlink: Vec::new(),
            polls: true,
            writes: true,
            facts: Vec::new(),
            settled: Vec::new(),
            refusals: Vec::new(),
            store: None,
            line: None,
            log: Vec::new(),
        }
    }

    /// The time as the node's driver knows it.
    pub(crate) fn uptime(&self) -> Now {
        Now::new(self.now.mono, WallMs::new(0))
    }

    pub(crate) fn subscribe(
        &mut self,
        filter: &'static str,
        sources: Sources<'static>,
    ) -> SubscriptionId {
        let id = self
            .node
            .subscribe(self.uptime(), REALM, filter, sources)
            .unwrap();
        assert_eq!(self.run(500), NOTHING);
        assert!(self.node.is_subscribed(id));
        id
    }

    pub(crate) fn publish(&mut self, topic: &str, payload: &[u8]) -> Result<Ticket, Refusal> {
        self.node.publish(self.uptime(), REALM, topic, payload)
    }

    pub(crate) fn client_publishes(&mut self, client: usize, payload: &str) {
        let request = Publish::new(REALM, TOPIC, payload).unwrap();
        self.clients[client].0.publish(self.now, request).unwrap();
    }

    /// Sends the node a publication that the station has not checked.
    pub(crate) fn inject(&mut self, publication: &[u8]) {
        let event = wire::Event {
            id: 1,
            via: Via::Direct,
            offset: 0,
            publication,
        };
        Frame::Event(event).encode_framed(&mut self.downlink);
    }

    pub(crate) fn inject_numbers(&mut self, key: u64, numbers: &[u64]) {
        for seq in numbers {
            self.inject(&signed(key, draft(key, *seq)));
        }
    }

    /// Ends the node's transport. Bytes in transit are lost.
    pub(crate) fn cut(&mut self) {
        if let Some(End(link, _)) = self.line.take() {
            let down = LinkEvent::Down {
                link,
                reason: CloseReason::Io,
            };
            self.station.handle_link(self.now, down).unwrap();
            self.node.handle_disconnected(self.uptime());
            self.downlink.clear();
        }
    }

    /// Lets time pass, and returns the node's events as text.
    pub(crate) fn run(&mut self, millis: u64) -> Vec<String> {
        for _ in 0..millis / STEP_MS {
            self.step(usize::MAX);
        }
        std::mem::take(&mut self.log)
    }

    /// Advances by one step, in which the node's driver makes at most `turns` turns.
    pub(crate) fn step(&mut self, turns: usize) {
        let mono = Instant::from_micros(self.now.mono.as_micros() + STEP_MS * 1000);
        let now = Now::new(mono, self.now.wall.saturating_add(STEP_MS));
        self.now = now;
        while self.station.handle_timeout(now) == Turn::More {}
        while self.station.poll_action().is_some() {}
        if let Some(store) = &mut self.store
            && let Some(request) = self.station.station().poll_store(REALM)
        {
            let event = store.serve(request);
            self.station.station().handle_store(now, REALM, event);
        }
        for (client, here, there) in &mut self.clients {
            while client.handle_timeout(now) == Turn::More || client.poll_action().is_some() {}
            let request = here.exchange(client, now, &[]);
            here.1
                .extend(there.exchange(&mut self.station, now, &request));
        }
        let is_due = |node: &Node<'_, 2, 2>| node.poll_timeout().is_some_and(|at| at <= mono);
        if is_due(&self.node) {
            self.node.handle_timeout(self.uptime());
        }
        let idle = (0..turns).any(|_| !self.turn());
        assert!(
            !(idle && self.polls && is_due(&self.node)),
            "the driver would spin"
        );
    }

    /// Moves a random number of bytes each way and polls one event. Returns false if idle.
    fn turn(&mut self) -> bool {
        let uptime = self.uptime();
        let [read, write] = [700, 200].map(|most| self.rng.between(1, most) as usize);
        let mut moved = 0;
        if let Some(line) = &mut self.line {
            let output = self.node.output();
            moved = output.len().min(write) * usize::from(self.writes);
            self.downlink
                .extend(line.exchange(&mut self.station, self.now, &output[..moved]));
            self.node.handle_written(uptime, moved);
        }
        let input = &self.downlink[..read.min(self.downlink.len())];
        let taken = self.node.handle_input(uptime, input);
        self.downlink.drain(..taken);
        self.polls && self.poll() || moved + taken > 0
    }

    fn poll(&mut self) -> bool {
        let Some(event) = self.node.poll_event() else {
            return false;
        };
        self.log.extend(describe(&event));
        match event {
            Event::Dial => {
                self.line = Some(End::open(&mut self.station, self.now, None));
                self.node
                    .handle_connected(self.uptime(), Binding::Local)
                    .unwrap();
            }
            Event::Close { .. } => self.cut(),
            Event::Fact(_, fact) => {
                self.facts
                    .push((fact.publisher, fact.seq, fact.payload.to_vec()))
            }
            Event::Settled {
                ticket,
                outcome,
                refusal,
            } => {
                self.settled.push((ticket, outcome));
                self.refusals.extend(refusal);
            }
            _ => {}
        }
        true
    }
}

fn describe(event: &Event<'_>) -> Option<String> {
    Some(match event {
        Event::ClocksDisagree { ahead_ms } => format!("{} s ahead", ahead_ms / 1000),
        Event::Close {
            error: Some(error), ..
        } => format!("close {error}"),
        Event::Close { reason, .. } => format!("close {reason}"),
        Event::Discarded(fault) => fault.to_string(),
        Event::Fact(_, fact) if fact.late => format!("{} late", fact.seq),
        Event::Fact(_, fact) if fact.historic => format!("{} historic", fact.seq),
        Event::Fact(_, fact) if fact.sealed => format!("{} sealed", fact.seq),
        Event::Fact(_, fact) => fact.seq.to_string(),
        Event::KeysWanted(_) => "keys wanted".into(),
        Event::Notice(_, notice) => {
            let detail = match notice {
                Notice::Continuity(ContinuityEvent::Gap { reason, .. }) => format!(" {reason}"),
                Notice::Dropped(dropped) => format!(" {} {}", dropped.count, dropped.reason),
                Notice::Sequence {
                    item: LaneItem::Skipped { first, last, .. },
                    ..
                } => format!(" {first}-{last}"),
                Notice::Unopened { seq, reason, .. } => format!(" {seq} {reason}"),
                _ => String::new(),
            };
            format!("{}{detail}", notice.code())
        }
        _ => return None,
    })
}
