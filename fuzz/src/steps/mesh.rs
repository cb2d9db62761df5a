//! Decodes fuzz input into the frames that only a peer sends.

use tidings::RunId;
use tidings::wire::{
    Event, FeedOpen, Frame, Interest, InterestAck, InterestEntries, InterestEntry, Position,
    Progress, ResumeOutcome, Subscribed, Via,
};

use crate::harness::hostile::Harness;
use crate::harness::peer::key_of;
use crate::input::draft::{node, realm};
use crate::models::mesh::PEERS;
use crate::steps::common::{FILTERS, TOPICS, link, spec};

/// Runs a step that only a peer takes. Returns `false` for other steps.
pub fn step(harness: &mut Harness<'_>, kind: u8, [a, b, c]: [u8; 3]) -> bool {
    let at = link(kind);
    let peers = harness.peers.as_mut();
    let Some(state) = peers.and_then(|peers| peers.states.get_mut(at)) else {
        return false;
    };
    let (add, remove, accepted, name) = (entries(b), entries(c), [!b], [c; 32]);
    let frame = match kind % 16 {
        9 => {
            state.offset = near(state.offset + 1, a);
            let offset = state.offset;
            event(harness, at, offset, [b, c]);
            return true;
        }
        10 => Frame::FeedOpen(FeedOpen {
            mesh: (c > 250).then_some(&name),
            resume: state.read.filter(|_| b & 1 == 0).map(|read| Position {
                offset: near(read.offset, a),
                ..read
            }),
        }),
        11 => Frame::Subscribed(Subscribed {
            id: 1,
            resume: [ResumeOutcome::Resumed { count: 0 }, ResumeOutcome::None][usize::from(b & 1)],
            position: Position {
                run: RunId::new([c & 1; 8]),
                offset: near(state.offset, a),
            },
        }),
        12 => Frame::Interest(Interest {
            add: InterestEntries::lend(&add),
            remove: InterestEntries::lend(&remove),
            to_version: near(state.version + 1, a),
            from_version: if a < 128 {
                near(state.version, a >> 3)
            } else {
                0
            },
            worker: harness.deployment.is_worker(a),
        }),
        13 => Frame::InterestAck(InterestAck {
            accepted: &accepted,
            to_version: state.announced.saturating_sub(u64::from(a % 4)),
        }),
        14 => match c % 8 {
            0 | 1 => {
                state.offset = near(state.offset, a);
                Frame::Progress(Progress {
                    id: 1,
                    offset: state.offset,
                    behind_ms: 0,
                })
            }
            2 | 3 => Frame::FeedSync(near(state.read.map_or(0, |read| read.offset), a)),
            4 => Frame::InterestIdle(InterestEntries::lend(&add)),
            5 => Frame::InterestWanted,
            choice => {
                set_listed(harness, at, choice == 7);
                return true;
            }
        },
        _ => return false,
    };
    harness.frame(at, &frame);
    true
}

/// Returns the correct value for most choices, and a close one for the others.
fn near(correct: u64, choice: u8) -> u64 {
    correct.saturating_add_signed([0, 0, 0, 0, 1, 9, -1, -3][usize::from(choice % 8)])
}

/// Selects among four topics and four filters.
fn entries(bits: u8) -> Vec<InterestEntry<'static>> {
    let realm = realm();
    let topics = TOPICS
        .iter()
        .map(|topic| InterestEntry::of_topic(realm, topic));
    let filters = FILTERS
        .iter()
        .map(|filter| InterestEntry::Filter { realm, filter });
    let all = topics.chain(filters).zip(0..8);
    all.filter_map(|(entry, bit)| (bits >> bit & 1 == 1).then_some(entry))
        .collect()
}

/// Sends an event. If the station reads it, each subscriber must get it or a `skipped` at once.
fn event(harness: &mut Harness<'_>, at: usize, offset: u64, [b, c]: [u8; 2]) {
    let key = if b & 64 == 0 { 10 } else { key_of(PEERS) };
    let spec = spec(harness, key, b, c);
    let publication = &harness.publication(&spec);
    let is_new = harness
        .peers
        .iter()
        .all(|peers| !peers.arrived.contains(publication));
    let before = harness.books.frames_per_subscriber(spec.topic);
    harness.frame(
        at,
        &Frame::Event(Event {
            id: 1,
            via: Via::Mesh,
            offset,
            publication,
        }),
    );
    // In a kept realm, the station ignores the feed or delivers after the commit.
    let is_due = is_new && !spec.forged && !spec.one && harness.kept.is_none();
    if is_due && harness.is_clean(at) && harness.is_clean(PEERS) {
        let after = harness.books.frames_per_subscriber(spec.topic);
        assert!(before.is_disjoint(&after), "{spec:?} was lost silently");
    }
}

fn set_listed(harness: &mut Harness<'_>, at: usize, listed: bool) {
    let (now, peer) = (harness.now(), node(key_of(at)));
    let station = harness.under.station().expect("only a station has peers");
    if listed {
        station.add_peer(now, peer).expect("room for both peers");
    } else {
        station.remove_peer(now, peer);
    }
}
