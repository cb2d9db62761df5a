//! Plays a kept realm to a subscriber that reads it from the start (WIRE.md section 9.11).

use std::ops::RangeInclusive;

use serde_json::json;
use tidings::WallMs;
use tidings::code::SkipReason;
use tidings::wire::capability::{BATCH, CREDIT, HISTORY};
use tidings::wire::{Checkpoint, Frame, History, Position, ResumeOutcome, Skipped};

use crate::facts::DAY_MS;
use crate::rig::{Rig, position};
use crate::subscription::Subscription;
use crate::system;
use crate::wait::{Case, Checked};

pub const ALL: &[Case<Rig>] = &[
    ("history_start", history_start),
    ("history_floor", history_floor),
    ("history_resume", history_resume),
    ("history_gap", history_gap),
];

/// Expired publications are delivered. The notice `caught_up` separates them from live ones.
fn history_start(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    replay(rig, &mut link, 3..=5)?;
    finish(rig, &mut link, 6)
}

/// After `progress` has proven the present, an expired publication is no longer history.
fn history_floor(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    finish(rig, &mut link, 3)?;
    link.queue_event(&rig.facts.historic(4)?);
    rig.expect(&mut link, &json!({ "notice": "dropped" }))
}

/// The link ends inside the history, among the entries of the station's second start.
fn history_resume(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    link.connection.queue(&Frame::Checkpoint(Checkpoint {
        id: link.id,
        position: position(2, 2),
    }));
    replay(rig, &mut link, 3..=4)?;
    drop(link);
    let mut link = accept(rig, Some(position(2, 4)), rig.facts.yesterday())?;
    link.confirm(ResumeOutcome::Resumed { count: 2 }, position(2, 6));
    link.offset = 4;
    replay(rig, &mut link, 5..=6)?;
    finish(rig, &mut link, 7)
}

/// The retention removes entries before the subscriber has read them.
fn history_gap(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    link.connection.queue(&Frame::Skipped(Skipped {
        id: link.id,
        from: link.behind_ms,
        to: DAY_MS,
        peer: None,
        count: 0,
        reason: SkipReason::Expired,
    }));
    rig.expect(&mut link, &json!({ "notice": "gap" }))?;
    replay(rig, &mut link, 3..=3)?;
    finish(rig, &mut link, 4)
}

/// Accepts the first request, and delivers the facts 1 and 2.
fn begin(rig: &mut Rig) -> Checked<Subscription> {
    let mut link = accept(rig, None, WallMs::new(0))?;
    link.confirm(ResumeOutcome::None, position(1, 0));
    replay(rig, &mut link, 1..=2)?;
    Ok(link)
}

/// Waits for a request for the history since `latest` or earlier.
fn accept(rig: &mut Rig, resume: Option<Position>, latest: WallMs) -> Checked<Subscription> {
    let connection = rig.connect(BATCH | CREDIT | HISTORY)?;
    let what = format!(
        "a subscription with history since {} or earlier",
        latest.as_millis()
    );
    Rig::accept_if(connection, resume, &what, |request| {
        request.is_some_and(|to| to.history == Some(History::Since) && to.since <= latest)
    })
}

/// Sends `progress`, and then these facts of yesterday.
fn replay(rig: &mut Rig, link: &mut Subscription, numbers: RangeInclusive<u64>) -> Checked {
    link.behind_ms = system::now().saturating_sub(rig.facts.yesterday().as_millis()) + 1;
    link.queue_progress();
    for seq in numbers.clone() {
        link.queue_event(&rig.facts.historic(seq)?);
    }
    rig.expect_facts(link, numbers)
}

/// Ends the history, and then sends one live fact.
fn finish(rig: &mut Rig, link: &mut Subscription, live: u64) -> Checked {
    link.behind_ms = 0;
    rig.expect(link, &json!({ "notice": "caught_up" }))?;
    rig.send(link, [live])?;
    rig.expect_facts(link, [live])
}
