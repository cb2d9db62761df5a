//! The ways in which a subscriber could lose a fact without a notice.

use serde_json::json;
use tidings::code::{SkipReason, SubscribeRefusal};
use tidings::wire::{Frame, Refused, ResumeOutcome, Skipped};

use crate::facts::Facts;
use crate::rig::{Rig, position};
use crate::system;
use crate::wait::{Case, Checked, citing};

pub const ALL: &[Case<Rig>] = &[
    ("station_skipped", |rig| citing("9.3", || skipped(rig))),
    ("withdrawn", |rig| citing("9.1", || withdrawn(rig))),
    ("cut_replay", |rig| citing("9.4", || cut_replay(rig))),
    ("epochs", |rig| citing("6.5", || epochs(rig))),
    ("publishers", |rig| citing("6.5", || publishers(rig))),
    ("sealed", |rig| citing("6.5", || sealed(rig))),
];

/// The lost publications are another publisher's, so no sequence number reveals them.
fn skipped(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    link.connection.queue(&Frame::Skipped(Skipped {
        id: link.id,
        from: 0,
        to: 0,
        peer: None,
        count: 3,
        reason: SkipReason::Overrun,
    }));
    link.offset += 3;
    link.queue_progress();
    rig.expect(&mut link, &json!({ "notice": "gap" }))?;
    rig.send(&mut link, [2])?;
    rig.expect_facts(&mut link, [2])
}

/// The program may end after its notice, so the case no longer reads the link.
fn withdrawn(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    link.connection.queue(&Frame::Refused(Refused {
        id: link.id,
        limit: None,
        reason: SubscribeRefusal::NotAllowed,
    }));
    link.connection.flush()?;
    rig.expect_line(&json!({ "notice": "subscription_refused" }), || Ok(()))
}

/// The link ends before a replay's first event, and the next one ends after that event.
fn cut_replay(rig: &mut Rig) -> Checked {
    drop(rig.begin()?);
    for next in [None, Some(2)] {
        let mut link = rig.accept(Some(position(1, 1)))?;
        link.confirm(ResumeOutcome::Resumed { count: 4 }, position(1, 5));
        link.offset = 1;
        link.connection.settle()?;
        rig.send(&mut link, next)?;
        rig.expect_facts(&mut link, next)?;
    }
    let mut link = rig.accept(Some(position(1, 2)))?;
    link.confirm(ResumeOutcome::Resumed { count: 3 }, position(1, 5));
    link.offset = 2;
    rig.send(&mut link, 3..=6)?;
    rig.expect_facts(&mut link, 3..=6)
}

/// The publisher restarts, and counts from 1 again.
fn epochs(rig: &mut Rig) -> Checked {
    start_over(rig, 2, |facts| {
        facts.epoch += 1;
        Ok(())
    })
}

/// A second publisher uses the same topic, epoch and numbers.
fn publishers(rig: &mut Rig) -> Checked {
    start_over(rig, 1, |facts| {
        let other = Facts::new(system::key().or(Err("no random key"))?, facts.topic.clone());
        facts.epoch = std::mem::replace(facts, other).epoch;
        Ok(())
    })
}

/// Delivers the facts up to `last`, and after the `change` another sequence that goes one further.
fn start_over(rig: &mut Rig, last: u64, change: fn(&mut Facts) -> Checked) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, 2..=last)?;
    rig.expect_facts(&mut link, 2..=last)?;
    change(&mut rig.facts)?;
    rig.send(&mut link, 1..=last + 1)?;
    rig.expect_facts(&mut link, 1..=last + 1)
}

/// The notice takes the place of the fact, so the next number follows without a hole.
fn sealed(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    link.queue_event(&rig.facts.sealed(2)?);
    rig.send(&mut link, [3])?;
    rig.expect(&mut link, &json!({ "notice": "unopened" }))?;
    rig.expect_facts(&mut link, [3])
}
