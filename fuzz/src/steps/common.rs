//! Decodes fuzz input into peer frames and clock changes.

use tidings::code::{CloseReason, OutcomeCode, PublishRefusal, SkipReason, SubscribeRefusal};
use tidings::internal::fakes::START;
use tidings::wire::{
    Event, Frame, Goodbye, Position, Progress, Publish, Published, Refused, ResumeOutcome, Route,
    Skipped, Subscribe, Subscribed, Via,
};
use tidings::{NodeId, RunId, WallMs};

use crate::harness::hostile::Harness;
use crate::harness::peer::{LINKS, key_of};
use crate::input::draft::{How, PublicationSpec, Seal, realm};
use crate::input::keys;

pub const TOPICS: [&str; 4] = ["a/b", "a/c", "_system/x", "d"];
/// Topics for scripts with groups. `a/b/x` lies under two nested groups.
pub const GUARDED: [&str; 4] = ["a/b", "a/c", "a/b/x", "d"];
pub const FILTERS: [&str; 6] = ["a/b", "a/*", "**", "a/b/**", "d", "bad//filter"];

/// The granularity of publication times in scripts with groups.
const SIGNED_EVERY_MS: i64 = 600_000;
/// Ages of publications in ms. They expire after 900 s, or after 301 s with a time to live.
const AGES: [u64; 8] = [0, 0, 0, 0, 299_000, 600_000, 1_200_000, 86_400_000];
/// The starts of runs, in seconds after the script's. The last is so late that its numbers are owed
/// from 1, and 0 stands for no epoch.
const EPOCHS_S: [u64; 8] = [0, 1, 2, 3, 4, 5, 6, 600];
/// Waits in ms.
const WAITS: [u64; 8] = [1, 20, 250, 1_000, 10_000, 31_000, 130_000, 1_000_000];

/// A step is a kind byte, three argument bytes and optional raw data.
pub fn steps(mut data: &[u8], mut step: impl FnMut(u8, [u8; 3], &[u8])) {
    for _ in 0..200 {
        let [kind, a, b, c, rest @ ..] = data else {
            return;
        };
        let raw = if kind % 16 < 2 {
            usize::from(*a).min(rest.len())
        } else {
            0
        };
        step(*kind, [*a, *b, *c], &rest[..raw]);
        data = &rest[raw..];
    }
}

/// The link a step is about.
pub fn link(kind: u8) -> usize {
    usize::from(kind >> 4) % LINKS
}

/// Runs a step that applies to any peer. Returns `false` for other kinds.
pub fn common(harness: &mut Harness<'_>, kind: u8, [a, b, c]: [u8; 3], raw: &[u8]) -> bool {
    let at = link(kind);
    match kind % 16 {
        0 => {
            let mut framed = (raw.len() as u32).to_be_bytes().to_vec();
            framed.extend_from_slice(raw);
            harness.feed(at, &framed);
        }
        1 => {
            harness.feed(at, raw);
        }
        2 => {
            let steps = [0, 0, 0, 0, -600_000, 600_000, -5_000, 11_000];
            harness.wait(WAITS[usize::from(a % 8)], steps[usize::from(b % 8)]);
        }
        3 if a < 16 => harness.cut(at),
        3 if a < 24 => harness.close(at),
        3 => harness.connect(at, b),
        4 => harness.frame(at, &Frame::Ping(&[c; 16])),
        5 if b < 8 => harness.frame(
            at,
            &Frame::Goodbye(Goodbye {
                detail: "",
                reason: CloseReason::Draining,
            }),
        ),
        5 => harness.frame(at, &Frame::Pong(&[c; 16])),
        6 => harness.frame(
            at,
            &Frame::Subscribe(Subscribe {
                id: u64::from(a),
                realm: realm(),
                filter: FILTERS[usize::from(b % 6)],
                resume: (c & 1 == 1).then_some(position(c)),
                worker: harness.deployment.is_worker(c),
            }),
        ),
        7 => harness.frame(at, &Frame::Unsubscribe(1 + u64::from(a % 8))),
        8 => publish(harness, at, [a, b, c]),
        _ => return false,
    }
    true
}

/// Sends a frame as a station.
pub fn station(harness: &mut Harness<'_>, kind: u8, [a, b, c]: [u8; 3]) {
    let (at, id) = (link(kind), 1 + u64::from(a % 6));
    // An answer to a publication may name any id.
    let mut id = if kind % 16 == 15 {
        id
    } else {
        likely_id(harness, a, 6)
    };
    match kind % 16 {
        9 | 10 => {
            let mut spec = spec(harness, 10 + u64::from(b / 64), b, c);
            if harness.setup.guarded && kind % 16 == 10 {
                spec.seal = Some(seal(harness, a / 5, spec.other));
                id = likely_id(harness, a, 5);
            }
            let publication = harness.publication(&spec);
            let via = if b & 16 == 0 { Via::Direct } else { Via::Mesh };
            let event = Event {
                id,
                via,
                offset: u64::from(c),
                publication: &publication,
            };
            harness.frame(at, &Frame::Event(event));
        }
        11 => harness.frame(
            at,
            &Frame::Subscribed(Subscribed {
                id,
                resume: ResumeOutcome::None,
                position: position(c),
            }),
        ),
        12 => {
            // The application's steps pick among the requests that are not refused, so the peer
            // must have read this one even from a lazy driver.
            if harness.application.is_some() {
                harness.drain();
            }
            let refused = Refused {
                id,
                limit: (b & 1 == 1).then_some(5),
                reason: SubscribeRefusal::ALL[usize::from(c) % SubscribeRefusal::ALL.len()],
            };
            harness.frame(at, &Frame::Refused(refused));
        }
        13 => harness.frame(
            at,
            &Frame::Progress(Progress {
                id,
                offset: u64::from(b),
                behind_ms: u64::from(c) * 100,
            }),
        ),
        14 => {
            let reason = SkipReason::ALL[usize::from(c) % SkipReason::ALL.len()];
            let peer = matches!(reason, SkipReason::PeerInterrupted).then(|| NodeId::new([9; 32]));
            let (to, count) = (u64::from(b), u64::from(a));
            harness.frame(
                at,
                &Frame::Skipped(Skipped {
                    id,
                    to,
                    from: to + 5,
                    peer,
                    count,
                    reason,
                }),
            );
        }
        _ => {
            let outcome = [OutcomeCode::Routed, OutcomeCode::NoSubscriber][usize::from(c % 2)];
            let refuses = harness.setup.resending && c >= 128;
            let reason = refuses.then(|| PublishRefusal::ALL[usize::from(c % 16)]);
            let outcome = reason.map_or(outcome, |_| OutcomeCode::Refused);
            let subscribers = u64::from(outcome == OutcomeCode::Routed);
            harness.frame(
                at,
                &Frame::Published(Published {
                    id,
                    limit: None,
                    reason,
                    outcome,
                    subscribers,
                }),
            );
        }
    }
}

/// Chooses one of the first `count` ids. An id that the client has not used ends the link, so most
/// choices stay within the number of its subscriptions.
fn likely_id(harness: &Harness<'_>, choice: u8, count: u8) -> u64 {
    let used = match harness.reader_count() {
        used @ 1.. if choice < 240 => used as u64,
        _ => u64::MAX,
    };
    1 + u64::from(choice % count) % used
}

/// Sends consecutive numbers as a station, with a recent date and one of eight epochs.
///
/// `a` selects the subscription, the topic and the count, `b` the epoch, the kind of publication
/// and the link, and `c` the first number.
pub fn numbers(harness: &mut Harness<'_>, [a, b, c]: [u8; 3]) {
    let (at, id) = (
        [2, 0, 1, 2][usize::from(b >> 6)],
        likely_id(harness, a % 8, 6),
    );
    // Without an epoch, a jump looks like a restart.
    let first = 1 + u64::from(c % 64) + [0, 0, 20_000, 40_000][usize::from(c >> 6)];
    for seq in (first..).take(burst(a >> 6)) {
        let spec = PublicationSpec {
            epoch: EPOCHS_S[usize::from(b % 8)],
            seq,
            other: b & 8 != 0,
            one: b & 48 == 48,
            at: signed_at(harness, 0),
            ..spec(harness, 10 + u64::from(a >> 5 & 1), a >> 3 & 3, 0)
        };
        let event = Event {
            id,
            via: Via::Direct,
            offset: seq,
            publication: &harness.publication(&spec),
        };
        harness.frame(at, &Frame::Event(event));
    }
}

fn publish(harness: &mut Harness<'_>, at: usize, [a, b, c]: [u8; 3]) {
    let spec = spec(harness, if b & 64 == 0 { key_of(at) } else { 10 }, b, c);
    let publication = harness.publication(&spec);
    let route = if spec.one == (b & 16 == 0) {
        Route::One
    } else {
        Route::All
    };
    harness.frame(
        at,
        &Frame::Publish(Publish {
            id: u64::from(a),
            route,
            publication: &publication,
        }),
    );
}

pub fn spec(harness: &Harness<'_>, key: u64, b: u8, c: u8) -> PublicationSpec {
    let (topics, at) = if harness.setup.guarded {
        (GUARDED, signed_at(harness, 0))
    } else {
        (TOPICS, START)
    };
    PublicationSpec {
        key,
        topic: topics[usize::from(b % 4)],
        epoch: u64::from(c >> 6),
        seq: 1 + u64::from(c % 24),
        one: b & 32 != 0,
        other: b & 4 != 0,
        forged: b & 8 != 0,
        at,
        seal: None,
    }
}

/// Chooses a publication time. It is rounded, so that repeated steps produce duplicates.
pub fn signed_at(harness: &Harness<'_>, choice: u8) -> WallMs {
    let wall = harness.now().wall;
    let step = wall.since(START).rem_euclid(SIGNED_EVERY_MS).unsigned_abs();
    wall.saturating_sub(step + AGES[usize::from(choice % 8)])
}

/// Chooses how many publications a step sends.
pub fn burst(choice: u8) -> usize {
    [1, 2, 5, 12][usize::from(choice % 4)]
}

/// Chooses the group, key period and defect.
fn seal(harness: &Harness<'_>, which: u8, other: bool) -> Seal {
    let current = keys::current(harness.now().wall);
    let how = match (which >= 24, other) {
        (false, _) => How::Scheme2,
        (true, false) => How::Scheme1,
        (true, true) => How::Tampered,
    };
    let (period, how) = match which / 3 % 8 {
        0 => (current, how),
        1 => (current - 1, how),
        2 => (current + 1, how),
        3 => (current - 69, how),
        4 => (current - 71, how),
        5 => (current + 3, how),
        6 => (current, How::Garbage),
        _ => (keys::UNKNOWN + u64::from(other), how),
    };
    Seal {
        group: usize::from(which % 3),
        period,
        how,
    }
}

pub fn position(c: u8) -> Position {
    Position {
        run: RunId::new([c & 3; 8]),
        offset: u64::from(c >> 2),
    }
}
