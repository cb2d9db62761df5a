//! A station with any admission and permissions, which also change while it runs. Checks that it
//! accepts a publication or a subscription exactly if a naive model of the rules does.
//!
//! Input: steps of two bytes. They add a rule, apply the rules, publish or subscribe.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::code::OutcomeCode;
use tidings::internal::fakes::{START, entropy, fake_signer};
use tidings::wire::capability::{RECORDS, RULES};
use tidings::wire::{Frame, Publish, Role, Route, Subscribe};
use tidings::{
    AccessRules, Admission, Binding, Instant, LinkEvent, Now, Seed, Station, StationConfig,
};
use tidings_fuzz::decoders::topic::matches;
use tidings_fuzz::harness::peer::{PeerLink, key_of};
use tidings_fuzz::input::draft::{PublicationSpec, node, realm};

const NOW: Now = Now::new(Instant::ORIGIN, START);
const FILTERS: [&str; 8] = [
    "f/**", "f/*", "f/*/*", "f/a/**", "f/*/b", "f/a/*", "f/a", "f/a/b",
];
/// Every two filters that differ also differ on one of these.
const TOPICS: [&str; 8] = [
    "f/a", "f/b", "f/a/a", "f/a/b", "f/b/a", "f/b/b", "f/a/a/a", "f/b/b/b",
];

/// A set of nodes is a mask of three bits, and 7 stands for every node.
#[derive(Clone, Debug, Default)]
struct Model {
    excluded: u8,
    publishers: Vec<(&'static str, u8)>,
    subscribers: Vec<(&'static str, u8)>,
    sealed: Vec<&'static str>,
}

impl Model {
    fn rules(&self) -> AccessRules {
        let who = |mask: u8| match mask {
            7 => Admission::Open,
            _ => Admission::Nodes(
                (0..3)
                    .filter(|at| mask >> at & 1 == 1)
                    .map(|at| node(key_of(at)))
                    .collect(),
            ),
        };
        let mut rules = AccessRules::default().admit(realm(), who(7 - self.excluded));
        for (filter, mask) in &self.publishers {
            rules = rules.may_publish(realm(), filter, who(*mask));
        }
        for (filter, mask) in &self.subscribers {
            rules = rules.may_subscribe(realm(), filter, who(*mask));
        }
        self.sealed
            .iter()
            .fold(rules, |rules, filter| rules.sealed(realm(), filter))
    }

    /// Whether one permission of the node covers every topic that `name` matches.
    fn allows(&self, permissions: &[(&str, u8)], at: usize, name: &str) -> bool {
        let covers = |filter: &str| {
            TOPICS
                .iter()
                .all(|topic| !matches(name, topic) || matches(filter, topic))
        };
        let permits = |(filter, mask): &(&str, u8)| mask >> at & 1 == 1 && covers(filter);
        self.excluded >> at & 1 == 0 && (permissions.is_empty() || permissions.iter().any(permits))
    }
}

fuzz_target!(|data: &[u8]| {
    let config = StationConfig::new(fake_signer(6))
        .allow_local(true)
        .build()
        .unwrap();
    let mut station = Station::new(config, Seed::new([3; 32]), entropy(4), NOW);
    // The last node knows no refusal that came with the rules.
    let mut links = [(0, RECORDS | RULES), (1, RECORDS), (2, 0)]
        .map(|(at, bits)| connect(&mut station, at, bits));
    let (mut draft, mut model) = (Model::default(), Model::default());
    for (&[kind, choice], id) in data.as_chunks().0.iter().take(64).zip(1..) {
        let (index, mask) = (usize::from(choice % 8), choice >> 3 & 7);
        let at = usize::from(choice >> 6) % 3;
        match kind % 8 {
            0 => draft.excluded = mask,
            1 => draft.publishers.push((FILTERS[index], mask)),
            2 => draft.subscribers.push((FILTERS[index], mask)),
            3 => draft.sealed.push(FILTERS[index]),
            4 => {
                let next = std::mem::take(&mut draft);
                if station.set_rules(NOW, next.rules()).is_ok() {
                    model = next;
                }
            }
            5 | 6 => {
                let topic = TOPICS[index];
                let is_sealed = model.sealed.iter().any(|filter| matches(filter, topic));
                let expected = model.allows(&model.publishers, at, topic) && !is_sealed;
                let publication = &publication(at, topic, id);
                let frame = Frame::Publish(Publish {
                    id,
                    route: Route::All,
                    publication,
                });
                assert_eq!(
                    ask(&mut station, &mut links[at], at, id, &frame),
                    Some(expected),
                    "{model:?}"
                );
            }
            _ => {
                let (filter, resume) = (FILTERS[index], None);
                let expected = model.allows(&model.subscribers, at, filter);
                let frame = Frame::Subscribe(Subscribe {
                    id,
                    realm: realm(),
                    filter,
                    resume,
                    worker: false,
                });
                assert_eq!(
                    ask(&mut station, &mut links[at], at, id, &frame),
                    Some(expected),
                    "{model:?}"
                );
            }
        }
    }
});

fn publication(at: usize, topic: &'static str, seq: u64) -> Vec<u8> {
    let spec = PublicationSpec {
        key: key_of(at),
        topic,
        epoch: 1,
        seq,
        one: false,
        other: false,
        forged: false,
        at: START,
        seal: None,
    };
    spec.sign().0
}

fn connect(station: &mut Station, at: usize, capabilities: u64) -> PeerLink {
    let (dialled, binding) = (None, Binding::Local);
    let id = station
        .handle_link(NOW, LinkEvent::Up { dialled, binding })
        .unwrap();
    let mut link = PeerLink::new(id, 0, at, Role::Node, capabilities, false, NOW);
    while !link.peer.is_up() {
        let mut bytes = Vec::new();
        while link.peer.poll_transmit(&mut bytes) {}
        exchange(station, &mut link, &bytes);
        link.read_written(NOW, at, |_, _| {});
    }
    link
}

fn exchange(station: &mut Station, link: &mut PeerLink, bytes: &[u8]) {
    link.io.input().extend_from_slice(bytes);
    _ = link.io.handle_read(station, NOW).unwrap();
    while station.poll_action().is_some() {}
    link.take_written(station, NOW);
}

/// Returns whether the station has accepted the request `id`.
fn ask(
    station: &mut Station,
    link: &mut PeerLink,
    at: usize,
    id: u64,
    frame: &Frame<'_>,
) -> Option<bool> {
    let (mut bytes, mut verdict) = (Vec::new(), None);
    frame.encode_framed(&mut bytes);
    exchange(station, link, &bytes);
    link.read_written(NOW, at, |frame, _| match frame {
        Frame::Published(answer) if answer.id == id => {
            verdict = Some(answer.outcome != OutcomeCode::Refused)
        }
        Frame::Refused(answer) if answer.id == id => verdict = Some(false),
        Frame::Subscribed(answer) if answer.id == id => verdict = Some(true),
        _ => {}
    });
    verdict
}
