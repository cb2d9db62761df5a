//! Conformance cases that check that a subscriber resumes from the right position after its
//! connection ends, and reports whatever it has lost (WIRE.md section 9.4). The cases play the
//! server, which ends the connection in various ways and then replays publications.

use serde_json::json;
use tidings::code::{CloseReason, HandshakeRefusal, SkipReason};
use tidings::wire::{Frame, Goodbye, Hello, NUMBER_LIMIT, ResumeOutcome};

use crate::noise::Seed;
use crate::rig::{Rig, position};
use crate::rules::{Blame, broken};
use crate::subscription::Subscription;
use crate::wait::{Case, Checked};
use crate::{facts, node_vectors};

pub(crate) const ALL: &[Case<Rig>] = &[
    ("positions", node_vectors::positions),
    ("large_offsets", large_offsets),
    ("held_outage", held_outage),
    ("short_replay", short_replay),
    ("replay_count", replay_count),
    ("half_close", half_close),
    ("goodbye", |rig| goodbye(rig, CloseReason::Normal)),
    ("goodbye/draining", |rig| {
        goodbye(rig, CloseReason::Draining)
    }),
    ("refused_dial/full", full),
];

/// Other topics share the offsets, so a jump is no loss. A restored log then has lower ones.
fn large_offsets(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    link.offset = NUMBER_LIMIT - 2;
    rig.deliver(&mut link, 2)?;
    drop(link);
    let mut link = rig.accept(Some(position(1, NUMBER_LIMIT - 1)))?;
    link.confirm(ResumeOutcome::Expired { oldest: 1 }, position(2, 0));
    rig.expect(&mut link, &json!({ "notice": "gap" }))
        .under("gap")?;
    rig.send(&mut link, [4])?;
    rig.expect_skipped(&mut link, 3..=3).under("memory")?;
    rig.expect_facts(&mut link, [4])
}

/// The position has passed a fact that is still held when the link ends.
fn held_outage(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, [3])?;
    link.connection.settle()?;
    drop(link);
    let mut link = rig.accept(Some(position(1, 2)))?;
    link.confirm(ResumeOutcome::Resumed { count: 0 }, position(1, 2));
    link.offset = 2;
    rig.expect_skipped(&mut link, 2..=2)?;
    rig.expect_facts(&mut link, [3])?;
    rig.send(&mut link, [1, 3])?;
    rig.deliver(&mut link, 4)
}

/// The station promises two events, and sends one.
fn short_replay(rig: &mut Rig) -> Checked {
    let gap = json!({ "notice": "gap" });
    rig.scene("`progress` after the replay", |rig| {
        let mut link = replaying(rig, 2)?;
        link.offset = 11;
        link.queue_progress();
        rig.expect(&mut link, &gap)
    })?;
    rig.scene("a live event after the replay", |rig| {
        let mut link = replaying(rig, 2)?;
        link.offset = 10;
        rig.send(&mut link, [3])?;
        let mut lines = vec![gap.clone(), json!({ "seq": 3 })];
        lines.remove(rig.expect_one_of(&lines, || link.poll())?);
        rig.expect(&mut link, &lines[0])
    })
}

/// A copy counts towards a replay, and an anycast does not. A loss inside it is reported.
fn replay_count(rig: &mut Rig) -> Checked {
    rig.scene("an anycast and a copy in a replay", |rig| {
        let mut link = replaying(rig, 2)?;
        link.queue_anycast(&rig.facts.anycast(1)?);
        rig.expect_facts(&mut link, [1]).under("anycast")?;
        drop(link);
        let connection = rig.connect(0).under("reconnecting")?;
        let mut link = Rig::accept_after(connection, Some(position(1, 2)), Some(position(1, 10)))?;
        link.confirm(ResumeOutcome::Resumed { count: 1 }, position(1, 10));
        link.offset = 2;
        rig.send(&mut link, [2])?;
        link.offset = 10;
        rig.send(&mut link, [3])?;
        let lines = [
            json!({ "seq": 3, "late": false, "payload": facts::text(3) }),
            json!({ "seq": 2 }),
            json!({ "notice": "conflict" }),
        ];
        if rig.expect_one_of(&lines, || link.poll())? > 0 {
            return broken(
                "copies",
                "the program printed a line for the copy of fact 2",
            );
        }
        rig.deliver(&mut link, 4)
    })?;
    rig.scene("`skipped` in a replay", |rig| {
        let mut link = replaying(rig, 2)?;
        link.queue_skipped(SkipReason::Overrun, 1);
        rig.expect(&mut link, &json!({ "notice": "gap" }))
            .under("gap")?;
        link.offset = 10;
        rig.deliver(&mut link, 3)
    })
}

/// Promises `count` events up to the offset 10 on a second link, and delivers the first as fact 2.
pub(crate) fn replaying(rig: &mut Rig, count: u64) -> Checked<Subscription> {
    drop(rig.begin()?);
    let mut link = rig.accept(Some(position(1, 1))).under("reconnecting")?;
    link.confirm(ResumeOutcome::Resumed { count }, position(1, 10));
    link.offset = 1;
    rig.deliver(&mut link, 2)?;
    Ok(link)
}

/// The station's stream ends right after an event, while its other half stays open.
fn half_close(rig: &mut Rig) -> Checked {
    // A program may fail to answer a probe on a socket that has ended, and then stop reading.
    rig.seed = Seed::default();
    let mut link = rig.begin()?;
    rig.send(&mut link, [2])?;
    link.connection.end_output()?;
    rig.expect_line(&json!({ "seq": 2 }), || Ok(()))?;
    rig.accept(Some(position(1, 2))).map(drop)
}

fn goodbye(rig: &mut Rig, reason: CloseReason) -> Checked {
    let mut link = rig.begin()?;
    let detail = &"é".repeat(128);
    link.connection
        .queue(&Frame::Goodbye(Goodbye { detail, reason }));
    link.connection.end_output()?;
    rig.allow_backoff();
    rig.expect_resumption()
}

/// The station refuses one handshake, because it has no room for another link.
fn full(rig: &mut Rig) -> Checked {
    drop(rig.begin()?);
    let mut connection = rig.await_opener()?;
    connection.queue(&Frame::Hello(Hello::Refused(HandshakeRefusal::Full)));
    connection.expect_close()?;
    rig.allow_backoff();
    rig.expect_resumption()
}
