//! A restart is invisible: a reader that resumes from its position gets the facts that it would
//! have got without the restart.
//!
//! The reference is the same script without a restart, so the property needs no model. Two runs of
//! one key overlap in their dates, and one of their facts has expired. Each script is played with a
//! restart after each single step, and with restarts after all of them.

use std::collections::BTreeSet;

use tidings::{
    Batches, Client, Item, Misuse, Mode, Notice, Now, OnFull, Start, Subscribe, SubscriptionId,
};

use super::station::{Source, Station};
use super::{DEFAULT_STEPS, longest, scripts};
use crate::common::{self, EPOCH, Fact, at, base_config, items, move_to, open, signer};

/// An epoch and a number.
type Number = (u64, u64);

const OLD: u64 = EPOCH - 3_600_000_000;
const NEW: u64 = OLD + 1;
/// Each publication with its age in seconds.
const PUBLICATIONS: [(Number, u64); 6] = [
    ((OLD, 1), 50),
    ((OLD, 2), 30),
    ((OLD, 3), 1200),
    ((OLD, 4), 10),
    ((NEW, 1), 40),
    ((NEW, 2), 20),
];
const EXPIRED: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    /// The station passes on one of `PUBLICATIONS`.
    Send(usize),
    OrderTimeout,
}

/// What decides how a subscription makes its position.
#[derive(Clone, Copy, Debug)]
struct Kind {
    mode: Mode,
    on_full: OnFull,
    source: Source,
}

#[test]
fn a_restart_is_invisible_in_the_mode_ordered() {
    search(Mode::Ordered, &[OnFull::Pause, OnFull::Lag]);
}

#[test]
fn a_restart_is_invisible_in_the_mode_as_arrives() {
    search(Mode::AsArrives, &[OnFull::Pause]);
}

#[test]
fn a_restart_is_invisible_in_the_mode_latest_only() {
    search(Mode::LatestOnly, &[OnFull::Pause]);
}

fn search(mode: Mode, policies: &[OnFull]) {
    let objects = PUBLICATIONS.map(sign);
    let sends = (0..objects.len()).map(Step::Send);
    let steps = Vec::from_iter(sends.chain([Step::OrderTimeout]));
    // Each script is played dozens of times, so a longer search stays one step behind.
    for script in scripts(&steps, (longest() - 1).max(longest().min(DEFAULT_STEPS))) {
        // A kept realm has an expired publication only in its history.
        let has_expired = script.contains(&Step::Send(EXPIRED));
        let sources = [Source::Memory, Source::History, Source::Kept];
        let sources = &sources[..sources.len() - usize::from(has_expired)];
        let kinds = policies
            .iter()
            .flat_map(|it| sources.iter().map(move |source| (it, source)));
        for (&on_full, &source) in kinds {
            let kind = Kind {
                mode,
                on_full,
                source,
            };
            let expected = play(kind, &objects, &script, &[], true);
            let everywhere = Vec::from_iter(0..script.len());
            let once = everywhere.chunks(1).map(|place| (place, true));
            for (places, reads_first) in once.chain([true, false].map(|it| (&*everywhere, it))) {
                let seen = play(kind, &objects, &script, places, reads_first);
                assert!(
                    seen.agrees_with(&expected, kind, reads_first),
                    "{kind:?} restarts after the steps {places:?} of {script:?}, and reads first: \
                     {reads_first}\n{seen:?}\ninstead of\n{expected:?}"
                );
            }
        }
    }
}

fn sign(((epoch, seq), age_s): (Number, u64)) -> Vec<u8> {
    let fact = Fact {
        epoch: Some(epoch),
        published_at: at(0).wall.saturating_sub(age_s * 1000),
        ttl_ms: ((epoch, seq) == PUBLICATIONS[EXPIRED].0).then_some(1000),
        ..Fact::numbered(seq)
    };
    fact.sign(&signer(7))
}

/// Restarts the reader after the steps at `places`. Unless it `reads_first`, it takes its position
/// before it reads what that step has brought.
fn play(
    kind: Kind,
    objects: &[Vec<u8>],
    script: &[Step],
    places: &[usize],
    reads_first: bool,
) -> Seen {
    let mut scene = Scene::new(kind);
    for (place, step) in script.iter().enumerate() {
        match *step {
            Step::Send(index) => scene.send(&objects[index]),
            Step::OrderTimeout => scene.wait(1_000),
        }
        if reads_first {
            scene.read();
        }
        if places.contains(&place) {
            scene.restart();
        }
        scene.read();
    }
    if kind.source == Source::History {
        scene.station.catch_up(&mut scene.client, at(scene.millis));
    }
    scene.wait(15_000);
    scene.read();
    scene.seen
}

/// What the reader has taken in all its runs.
#[derive(Debug, Default)]
struct Seen {
    facts: Vec<Number>,
    /// The numbers that were reported as `skipped`.
    skipped: BTreeSet<Number>,
    /// How many notices `restarted` there were.
    restarted: usize,
    /// The codes of the other notices of loss.
    losses: BTreeSet<&'static str>,
}

impl Seen {
    fn add(&mut self, item: &Item) {
        match item {
            Item::Fact(fact) => self.facts.push((fact.epoch().unwrap(), fact.seq())),
            Item::Notice(notice) => match &**notice {
                Notice::Skipped { of, first, last } => {
                    for number in (*first..=*last).map(|seq| (of.epoch, seq)) {
                        if self.facts.contains(&number) {
                            self.losses.insert("skipped a fact that it has had");
                        }
                        self.skipped.insert(number);
                    }
                }
                Notice::Restarted { .. } => self.restarted += 1,
                other if other.is_loss() => drop(self.losses.insert(other.code().text())),
                _ => {}
            },
            other => panic!("{other:?}"),
        }
    }

    /// Whether this is `expected`, apart from the exceptions in `docs/guarantees.md`.
    fn agrees_with(&self, expected: &Self, kind: Kind, reads_first: bool) -> bool {
        let has_same_facts = match kind.mode {
            Mode::LatestOnly if reads_first => {
                self.facts == expected.facts && self.restarted == expected.restarted
            }
            // A value that was still unread may be replaced.
            Mode::LatestOnly => {
                let mut rest = expected.facts.iter();
                self.facts.last() == expected.facts.last()
                    && self.facts.iter().all(|fact| rest.any(|it| it == fact))
            }
            Mode::AsArrives => self.without_overtaking_repeats() == expected.facts,
            _ => {
                // Only these subscriptions save the numbers that they have reported as skipped.
                let keeps_holes = kind.on_full == OnFull::Pause || kind.source == Source::History;
                let is_owed = |fact: &&Number| {
                    keeps_holes || self.facts.contains(fact) || !self.skipped.contains(fact)
                };
                // A replay holds no first fact, so an earlier one may come late.
                sorted(self.facts.iter()) == sorted(expected.facts.iter().filter(is_owed))
            }
        };
        has_same_facts && self.losses.is_subset(&expected.losses)
    }

    /// The facts, without the repeats of those that have overtaken a lower number.
    fn without_overtaking_repeats(&self) -> Vec<Number> {
        let mut facts = Vec::new();
        for &(epoch, seq) in &self.facts {
            let first = facts.iter().position(|fact| *fact == (epoch, seq));
            let has_overtaken = |at| (1..seq).any(|lower| !facts[..at].contains(&(epoch, lower)));
            if !first.is_some_and(has_overtaken) {
                facts.push((epoch, seq));
            }
        }
        facts
    }
}

fn sorted<'a>(facts: impl Iterator<Item = &'a Number>) -> Vec<Number> {
    let mut facts = Vec::from_iter(facts.copied());
    facts.sort_unstable();
    facts
}

struct Scene {
    request: Subscribe,
    client: Client,
    reader: SubscriptionId,
    station: Station,
    millis: u64,
    seen: Seen,
}

impl Scene {
    fn new(kind: Kind) -> Self {
        let mut request = open().mode(kind.mode).on_full(kind.on_full).committing();
        if kind.source == Source::History {
            request = request.history(Start::Oldest);
        }
        let mut station = Station {
            source: kind.source,
            ..Station::default()
        };
        let (client, reader) = start(&mut station, at(0), request.clone());
        let mut scene = Self {
            request,
            client,
            reader,
            station,
            millis: 0,
            seen: Seen::default(),
        };
        scene.read();
        scene
    }

    fn send(&mut self, object: &[u8]) {
        self.station.send(&mut self.client, at(self.millis), object);
    }

    fn wait(&mut self, millis: u64) {
        self.millis += millis;
        move_to(&mut self.client, at(self.millis));
    }

    fn read(&mut self) {
        for item in items(&mut self.client, self.reader) {
            self.seen.add(&item);
        }
    }

    /// Reads no more items than it must to get a position.
    fn restart(&mut self) {
        let position = loop {
            match self.client.checkpoint(self.reader) {
                Err(Misuse::NotCommittable) => {
                    let item = self.client.poll_item(self.reader);
                    self.seen.add(&item.expect("an item to read first"));
                }
                result => break result.unwrap(),
            }
        };
        let request = self.request.clone().resume_from(&position).unwrap();
        (self.client, self.reader) = start(&mut self.station, at(self.millis), request);
    }
}

fn start(station: &mut Station, now: Now, request: Subscribe) -> (Client, SubscriptionId) {
    let config = base_config(signer(1)).batches(Batches::Accept);
    let mut client = common::client(config.station(None));
    let reader = client.subscribe(now, request).expect("a valid request");
    station.serve(&mut client, now, 0);
    (client, reader)
}
