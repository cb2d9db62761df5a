//! A station that keeps the realm, its members, and one reader at a time.

use std::collections::BTreeMap;

use bytes::BytesMut;
use tidings::code::CloseReason;
use tidings::pump::Machine;
use tidings::record::{RecordDraft, Statement, TermDraft, key_id};
use tidings::store::{Event, MemoryStore, Request, Retention};
use tidings::wire::{Frame, PutRecord, capability};
use tidings::{
    Batches, Binding, Client, ClientLimits, Intake, Item, LinkEvent, LinkId, Now, Station,
    StationConfig, StationRef, Subscribe, SubscriptionId,
};

use crate::common::{
    self, Fact, Far, at, base_config, id_of, items, move_to, realm, signer, words,
};

const REALM_KEY: u64 = 2;
const FIRST_MEMBER: u64 = 1000;
/// The time that one round trip takes, in milliseconds.
const ROUND_TRIP: u64 = 20;

pub(super) struct Site {
    station: Station,
    log: MemoryStore,
    /// The number of each topic's last entry. The store would search its whole log for it.
    last: BTreeMap<String, u64>,
    reader: Option<Reader>,
    millis: u64,
    pub(super) seen: Seen,
}

struct Reader {
    client: Client,
    stream: SubscriptionId,
    /// The link at the client and at the station, each with its unread input.
    ends: [(LinkId, BytesMut); 2],
}

/// What the current reader has had.
#[derive(Debug, Default)]
pub(super) struct Seen {
    /// The numbers on each topic, in the order of delivery.
    pub(super) facts: BTreeMap<String, Vec<u64>>,
    /// How often each notice has come.
    pub(super) notices: BTreeMap<String, usize>,
    /// The notices of losses, each with its topic if it has one.
    pub(super) losses: Vec<String>,
    pub(super) lookups: usize,
    /// The most memory that the reader has reported, in bytes.
    pub(super) peak: usize,
}

pub(super) fn topic(member: u64, number: u64) -> String {
    format!("weather/acme/device{member}/t{number}")
}

impl Site {
    pub(super) fn new(members: u64) -> Self {
        let log = MemoryStore::new(7);
        let config = StationConfig::new(signer(100))
            .trust(realm(), key_id(&signer(REALM_KEY)))
            .keep(realm(), Retention::default(), log.contents());
        let mut site = Self {
            station: common::station(config),
            log,
            last: BTreeMap::new(),
            reader: None,
            millis: 0,
            seen: Seen::default(),
        };
        site.run(6000);
        (0..members).for_each(|member| site.invite(member));
        site
    }

    pub(super) fn now(&self) -> Now {
        at(self.millis)
    }

    fn invite(&mut self, member: u64) {
        let (now, node) = (self.now(), id_of(&signer(FIRST_MEMBER + member)));
        let sign = |draft: RecordDraft| draft.sign(&signer(REALM_KEY)).unwrap();
        let record = sign(RecordDraft::new(
            realm(),
            Statement::Member { node },
            now.wall,
        ));
        let mut term = TermDraft::new(node);
        term.term.name = Some(format!("device{member}"));
        term.reflect(&record, true);
        let bits = capability::RECORDS | capability::TERMS;
        let mut far = Far::dial_with(&mut self.station, now, signer(3), bits);
        for (id, record) in (1..).zip([sign(term.to_record(realm(), now.wall)), record]) {
            let record = record.as_bytes();
            let frame = Frame::PutRecord(PutRecord { id, record });
            assert_eq!(far.frame(&mut self.station, now, &frame), Ok(Intake::Open));
        }
        self.close(far.id);
    }

    /// A member connects, and sends this fact on each of `topics`.
    pub(super) fn send(&mut self, member: u64, topics: std::ops::Range<u64>, fact: Fact<'_>) {
        let (now, key) = (self.now(), signer(FIRST_MEMBER + member));
        let mut far = Far::dial(&mut self.station, now, key.clone());
        for (id, number) in (1..).zip(topics) {
            let fact = Fact {
                topic: &topic(member, number),
                published_at: now.wall,
                ..fact
            };
            let taken = far.publish(&mut self.station, now, id, &fact.sign(&key));
            assert_eq!(taken, Ok(Intake::Open));
            self.serve_store();
            far.read(&mut self.station, now);
        }
        self.close(far.id);
    }

    fn close(&mut self, link: LinkId) {
        let (now, reason) = (self.now(), CloseReason::Io);
        self.station
            .handle_link(now, LinkEvent::Down { link, reason })
            .unwrap();
        while self.station.poll_action().is_some() {}
    }

    fn serve_store(&mut self) {
        while let Some(mut request) = self.station.poll_store(realm()) {
            let mut wants_last = false;
            match &mut request {
                Request::Commit(commit) => {
                    for (entry, rank) in &mut commit.entries {
                        if rank.take().is_some() {
                            self.last.insert(entry.topic.to_string(), entry.number);
                        }
                    }
                }
                Request::Read(read) => wants_last = std::mem::take(&mut read.last_values),
                _ => {}
            }
            let mut event = self.log.serve(request);
            if let (Event::Read(page), true) = (&mut event, wants_last) {
                page.entries
                    .retain(|entry| self.last.get(&*entry.topic) == Some(&entry.number));
            }
            self.station.handle_store(self.now(), realm(), event);
        }
    }

    /// Replaces the reader, and lets it read until nothing more comes.
    pub(super) fn start(&mut self, limits: ClientLimits, request: Subscribe) {
        self.stop();
        let config = base_config(signer(1)).limits(limits).station(None);
        let config = config.batches(Batches::Sign).max_frame(1 << 16);
        let mut client = common::client(config.trust(realm(), key_id(&signer(REALM_KEY))));
        let (now, binding) = (self.now(), Binding::Local);
        let up = |dialled| LinkEvent::Up { dialled, binding };
        let links = [
            client.handle_link(now, up(Some(StationRef(0)))),
            self.station.handle_link(now, up(None)),
        ];
        self.reader = Some(Reader {
            stream: client.subscribe(now, request).unwrap(),
            client,
            ends: links.map(|link| (link.unwrap(), BytesMut::new())),
        });
        self.seen = Seen::default();
        self.settle();
    }

    pub(super) fn stop(&mut self) {
        if let Some(Reader {
            ends: [_, (link, _)],
            ..
        }) = self.reader.take()
        {
            self.close(link);
        }
    }

    pub(super) fn position(&mut self) -> Vec<u8> {
        let reader = self.reader.as_mut().unwrap();
        reader.client.checkpoint(reader.stream).unwrap()
    }

    /// Runs until the reader has had nothing for longer than any gap waits.
    pub(super) fn settle(&mut self) {
        while self.run(12_000) > 0 {}
    }

    /// Returns the number of items that the reader has taken.
    pub(super) fn run(&mut self, millis: u64) -> usize {
        let (mut taken, mut measured) = (0, 0);
        for _ in 0..millis / ROUND_TRIP {
            self.millis += ROUND_TRIP;
            move_to(&mut self.station, at(self.millis));
            self.serve_store();
            let Some(reader) = &mut self.reader else {
                continue;
            };
            taken += reader.turn(at(self.millis), &mut self.station, &mut self.seen);
            // A report visits every table, so it follows only a fair number of items.
            if taken > measured + self.seen.facts.len() / 8 {
                self.seen.peak = self.seen.peak.max(reader.client.memory().bytes());
                measured = taken;
            }
        }
        taken
    }
}

impl Reader {
    /// Makes one round trip, and returns the number of items that it has brought.
    fn turn(&mut self, now: Now, station: &mut Station, seen: &mut Seen) -> usize {
        let [(own, own_input), (far, far_input)] = &mut self.ends;
        move_to(&mut self.client, now);
        let sent = output(&mut self.client, now, *own);
        seen.lookups += sent
            .windows(12)
            .filter(|name| name == b"find_records")
            .count();
        far_input.extend_from_slice(&sent);
        loop {
            let unread = far_input.len();
            assert!(station.handle_input(now, *far, far_input).is_ok());
            own_input.extend_from_slice(&output(station, now, *far));
            if far_input.len() == unread {
                break;
            }
        }
        assert!(self.client.handle_input(now, *own, own_input).is_ok());
        let items = items(&mut self.client, self.stream);
        items.iter().for_each(|item| seen.add(item));
        items.len()
    }
}

fn output(machine: &mut dyn Machine, now: Now, link: LinkId) -> Vec<u8> {
    let mut all = Vec::new();
    loop {
        while machine.poll_action().is_some() {}
        let mut head = Vec::new();
        let Some(transmit) = machine.poll_transmit(link, &mut head) else {
            return all;
        };
        all.extend_from_slice(&head);
        all.extend_from_slice(transmit.body());
        machine.handle_written(now, link, transmit.len());
    }
}

impl Seen {
    fn add(&mut self, item: &Item) {
        match item {
            Item::Fact(fact) => {
                assert_eq!(fact.name(), fact.topic().split('/').nth(2));
                self.facts
                    .entry(fact.topic().into())
                    .or_default()
                    .push(fact.seq());
            }
            Item::Notice(notice) if notice.is_loss() => {
                let word = words(std::slice::from_ref(item)).concat();
                let topic = notice.numbering().map_or("", |of| &of.topic);
                self.losses.push(format!("{word} {topic}"));
            }
            Item::Notice(notice) => {
                let name = match **notice {
                    tidings::Notice::Warning { table, .. } => table,
                    _ => notice.code().text(),
                };
                *self.notices.entry(name.into()).or_default() += 1;
            }
            other => panic!("{other:?}"),
        }
    }

    /// The number of topics on which exactly these numbers have come.
    pub(super) fn topics_with(&self, numbers: &[u64]) -> u64 {
        self.facts.values().filter(|all| *all == numbers).count() as u64
    }

    #[track_caller]
    pub(super) fn assert_whole(&self, topics: u64, numbers: &[u64]) {
        assert_eq!(self.losses.first(), None, "of {}", self.losses.len());
        assert_eq!(self.topics_with(numbers), topics);
    }
}
