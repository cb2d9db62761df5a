//! A replay of few topics reads little of its log, and still has every fact and every gap.

use tidings::store::{Event, MemoryStore, Retention};
use tidings::wire::capability::{BATCH, CREDIT, HISTORY, TALLIES};
use tidings::wire::{self, CreditLimits, Frame, History, Pace, SubscribePaced};
use tidings::{Duration, Rng, Seed, StationConfig, WallMs, topic};
use tidings_sim::{ExternalLog, LogDriver};

use crate::common::{Fact, Far, at, id_of, realm, signer, station};
use crate::scripted_nodes::{ScriptedNodes, config};

const PUBLISHER: u64 = 1;
const CAPABILITIES: u64 = BATCH | CREDIT | HISTORY | TALLIES;
const GAP: &str = "gap";
const FILTERS: [&str; 7] = [
    "t/rare/1",
    "t/rare/*",
    "t/rare/**",
    "t/rare",
    "t/*/2",
    "t/none",
    "**",
];

/// What a log has, in order: the offset and the topic of each fact, and `None` for each loss.
#[derive(Default)]
struct Model(Vec<Option<(u64, String)>>);

impl Model {
    fn replay(&self, filter: &str, has_tallies: bool) -> Vec<String> {
        let is_wanted =
            |name: &str| topic::matches(filter, name) || has_tallies && name == tally_topic();
        let word = |item: &Option<(u64, String)>| match item {
            Some((offset, name)) => is_wanted(name).then(|| format!("event {offset}")),
            None => Some(GAP.to_owned()),
        };
        let mut words = Vec::from_iter(self.0.iter().filter_map(word));
        words.dedup();
        words
    }
}

fn tally_topic() -> String {
    format!("_tally/{}", id_of(&signer(PUBLISHER)))
}

fn draw_topic(rng: &mut Rng) -> String {
    match rng.below(60) {
        0 => tally_topic(),
        1 => "t/rare".into(),
        2 => "t/rare/1/deeper".into(),
        3 | 4 => format!("t/rare/{}", rng.below(3)),
        _ => format!("t/common/{}", rng.below(5)),
    }
}

/// Among 600 facts, two are on a rare topic, and two are tallies.
fn sparse_topics() -> impl Iterator<Item = String> {
    (0..600).map(|index| match index % 300 {
        100 => "t/rare/1".into(),
        200 => tally_topic(),
        _ => format!("t/common/{}", index % 5),
    })
}

fn fact(topic: &str, seq: u64) -> Fact<'_> {
    Fact {
        topic,
        ..Fact::numbered(seq)
    }
}

fn limited(ring_bytes: usize) -> StationConfig {
    config(|limits| (limits.ring_bytes, limits.publication_bytes) = (ring_bytes, 2000))
}

/// A station and the driver of its log.
trait Site {
    fn nodes(&mut self) -> &mut ScriptedNodes;
    fn drive(&mut self);

    fn replay(&mut self, filter: &str, has_tallies: bool) -> Vec<String> {
        let node = self.subscribe(filter, has_tallies, History::Since);
        self.read(&[node]).remove(0)
    }

    /// Subscribes on a new node, and returns that node.
    fn subscribe(&mut self, filter: &str, has_tallies: bool, history: History) -> u64 {
        let nodes = self.nodes();
        let node = 10 + nodes.links.len() as u64;
        let far = Far::dial_with(&mut nodes.station, at(0), signer(node), CAPABILITIES);
        nodes.links.insert(node, far);
        let request = SubscribePaced {
            subscribe: wire::Subscribe {
                id: 1,
                realm: realm(),
                filter,
                resume: None,
                worker: false,
            },
            limits: CreditLimits {
                items: 1 << 40,
                bytes: 1 << 40,
            },
            paced: Pace::Replay,
            since: WallMs::new(0),
            history: Some(history),
        };
        let frame = match has_tallies {
            true => Frame::SubscribeTallied(request),
            false => Frame::SubscribePaced(request),
        };
        assert_eq!(nodes.send(node, Some(frame)), tidings::Intake::Open);
        node
    }

    /// Returns each node's events and gaps once all have caught up. Adjacent gaps count as one.
    fn read(&mut self, nodes: &[u64]) -> Vec<Vec<String>> {
        let (mut all, mut caught_up) = (vec![Vec::new(); nodes.len()], 0);
        for _ in 0..20_000 {
            self.drive();
            for (node, words) in nodes.iter().zip(&mut all) {
                for body in self.nodes().bodies(*node, at(0)) {
                    match Frame::decode_with(&body, CAPABILITIES).unwrap() {
                        Frame::Event(event) => words.push(format!("event {}", event.offset)),
                        Frame::Skipped(_) if words.last().is_none_or(|last| last != GAP) => {
                            words.push(GAP.to_owned());
                        }
                        Frame::CaughtUp(_) => caught_up += 1,
                        Frame::Refused(refused) => panic!("{refused:?}"),
                        _ => {}
                    }
                }
            }
            if caught_up == nodes.len() {
                return all;
            }
        }
        panic!("a replay does not end: {all:?}");
    }
}

struct OnBackbone {
    nodes: ScriptedNodes,
    log: ExternalLog,
    driver: LogDriver,
    model: Model,
}

impl Site for OnBackbone {
    fn nodes(&mut self) -> &mut ScriptedNodes {
        &mut self.nodes
    }

    fn drive(&mut self) {
        let station = &mut self.nodes.station;
        self.driver.step(&mut self.log, station, at(0));
    }
}

impl OnBackbone {
    /// The station first sees the log when it is driven.
    fn new(seed: u8, config: StationConfig) -> Self {
        let config = config.backbone("test", [realm()], 4096);
        let config = config.keep_on_backbone(realm(), Duration::from_secs(3600));
        let mut site = Self {
            nodes: ScriptedNodes::at(station(config)),
            log: ExternalLog::new(realm(), seed),
            driver: LogDriver::default(),
            model: Model::default(),
        };
        site.append(&[]);
        site
    }

    fn append(&mut self, objects: &[Vec<u8>]) {
        let mut bytes = [*b"TIDINGS\x01", *b"a writer", self.log.last.to_be_bytes()].concat();
        for object in objects {
            bytes.extend((object.len() as u32).to_be_bytes());
            bytes.extend(object);
        }
        self.log.append(at(0), bytes.into());
    }

    fn append_facts(&mut self, topics: impl IntoIterator<Item = String>) {
        let (mut objects, key) = (Vec::new(), signer(PUBLISHER));
        for (offset, topic) in (1024 * (self.log.last + 1) + 1..).zip(topics) {
            objects.push(fact(&topic, offset).sign(&key));
            self.model.0.push(Some((offset, topic)));
        }
        self.append(&objects);
    }

    /// Appends heartbeats and facts, and now and then junk, a marker or a hole.
    fn append_any(&mut self, count: u64, rng: &mut Rng) {
        for _ in 0..count {
            let lost_until = at(self.log.last).wall.as_millis().to_be_bytes();
            match rng.below(120) {
                0 => self.append(&[b"junk".to_vec()]),
                1 => self.append(&[[*b"ROLLBACK", lost_until].concat()]),
                2 => {
                    self.log.last += 1;
                    self.append(&[]);
                }
                _ => {
                    self.append_facts((0..rng.below(3)).map(|_| draw_topic(rng)));
                    continue;
                }
            }
            self.model.0.push(None);
        }
    }

    fn finish_scan(&mut self) {
        self.drive();
        while self.driver.poll(&mut self.nodes.station) {
            self.drive();
        }
    }

    /// Returns the number of last values, and whether a gap follows them.
    fn last_values(&mut self, filter: &str) -> (usize, bool) {
        let node = self.subscribe(filter, false, History::Last);
        let words = self.read(&[node]).remove(0);
        let count = words.iter().filter(|word| *word != GAP).count();
        (count, count < words.len())
    }
}

#[test]
fn skipping_never_changes_the_facts_or_the_gaps_of_a_replay() {
    for seed in 0..24 {
        let rng = &mut Seed::new([seed; 32]).fork("skipping");
        // The smaller summaries must merge their blocks, and forget some.
        let mut site = OnBackbone::new(seed, limited(12_000 << (seed % 4)));
        for _ in 0..2 {
            site.append_any(rng.below(200), rng);
            match rng.below(4) {
                0 => site.drive(),
                _ => site.finish_scan(),
            }
            for filter in FILTERS {
                let has_tallies = rng.below(2) == 0;
                let expected = site.model.replay(filter, has_tallies);
                let found = site.replay(filter, has_tallies);
                assert_eq!(found, expected, "seed {seed}, {filter}");
            }
        }
    }
}

#[test]
fn a_narrow_replay_on_a_backbone_reads_only_the_blocks_that_match() {
    for is_followed in [false, true] {
        let mut site = OnBackbone::new(0, limited(120_000));
        if is_followed {
            site.finish_scan();
        }
        sparse_topics().for_each(|topic| site.append_facts([topic]));
        site.finish_scan();
        let mut reads = |filter, has_tallies| {
            let (before, expected) = (site.log.reads, site.model.replay(filter, has_tallies));
            assert_eq!(site.replay(filter, has_tallies), expected);
            site.log.reads - before
        };
        let all = reads("t/**", false);
        for (filter, has_tallies) in [("t/rare/1", false), ("t/rare/*", true)] {
            let narrow = reads(filter, has_tallies);
            assert!(4 * narrow < all, "{narrow} of {all} reads for {filter}");
        }
    }
}

#[test]
fn a_replay_that_skips_to_a_deleted_entry_gets_a_gap() {
    let mut site = OnBackbone::new(0, limited(120_000));
    sparse_topics().for_each(|topic| site.append_facts([topic]));
    site.finish_scan();
    let entries = &mut site.log.entries;
    entries.retain(|sequence, _| !(50..150).contains(sequence));
    let second = site.model.replay("t/rare/1", false).remove(1);
    assert_eq!(site.replay("t/rare/1", false), [GAP, &second]);
}

#[test]
fn a_full_table_of_last_values_gives_a_gap_only_to_filters_that_may_lack_one() {
    let mut site = OnBackbone::new(0, limited(120_000));
    site.append_facts(["t/early/1".into(), "t/early/2".into()]);
    (0..30).for_each(|index| site.append_facts([format!("t/late/{index}")]));
    site.finish_scan();
    assert_eq!(site.last_values("t/early/*"), (2, false));
    assert_eq!(site.last_values("t/late/1"), (1, false));
    assert_eq!(site.last_values("t/late/29"), (0, true));
    assert!(site.last_values("t/late/*").1 && site.last_values("*/*/29").1);
}

struct OnDisk {
    nodes: ScriptedNodes,
    store: MemoryStore,
    model: Model,
    /// The number of entries in all pages so far.
    fetched: usize,
}

impl Site for OnDisk {
    fn nodes(&mut self) -> &mut ScriptedNodes {
        &mut self.nodes
    }

    fn drive(&mut self) {
        let station = &mut self.nodes.station;
        if let Some(request) = station.poll_store(realm()) {
            assert_eq!(self.store.check(&request), Ok(()));
            let event = self.store.serve(request);
            if let Event::Read(page) = &event {
                self.fetched += page.entries.len();
            }
            station.handle_store(at(0), realm(), event);
        }
    }
}

impl OnDisk {
    /// Returns a restarted station, which has these facts only in its store.
    fn new(seed: u8, topics: impl Iterator<Item = String>) -> Self {
        let start = |store: &MemoryStore| {
            let config = limited(24_000).keep(realm(), Retention::default(), store.contents());
            ScriptedNodes::at(station(config))
        };
        let store = MemoryStore::new(seed);
        let mut site = Self {
            nodes: start(&store),
            store,
            model: Model::default(),
            fetched: 0,
        };
        for (number, topic) in (1..).zip(topics) {
            site.nodes.publish(PUBLISHER, fact(&topic, number));
            site.drive();
            site.model.0.push(Some((number, topic)));
        }
        site.nodes = start(&site.store);
        site
    }
}

#[test]
fn a_narrow_replay_with_tallies_fetches_only_its_topic_and_the_tallies() {
    let mut site = OnDisk::new(0, sparse_topics());
    let expected = ["event 101", "event 201", "event 401", "event 501"];
    assert_eq!(site.replay("t/rare/1", true), expected);
    assert_eq!(site.fetched, 4);
}

#[test]
fn tallies_and_damage_keep_their_places_while_readers_compete_for_pages() {
    for seed in 0..8 {
        let rng = &mut Seed::new([seed; 32]).fork("tallies");
        let topics = (0..120).map(|_| match rng.below(4) {
            0 => tally_topic(),
            _ => draw_topic(rng),
        });
        let mut site = OnDisk::new(seed, topics);
        site.store.max_work = 4 << seed;
        for _ in 0..rng.below(4) {
            let index = rng.below(120);
            site.store.damage(index + 1);
            site.model.0[index as usize] = None;
        }
        let expected = FILTERS.map(|filter| site.model.replay(filter, true));
        let alone = FILTERS.map(|filter| site.replay(filter, true));
        assert_eq!(alone, expected, "seed {seed}");
        let nodes = FILTERS.map(|filter| site.subscribe(filter, true, History::Since));
        assert_eq!(site.read(&nodes), expected, "seed {seed}");
    }
}
