//! Conformance cases for a client program that reads stored publications from the start, and then
//! continues with live ones (WIRE.md section 9.11). The cases play its station (server).
//!
//! Stored publications may have expired since. The program must therefore judge expiry not by the
//! present time but by its *floor*, a time that rises as the station reports the replay's progress.
//! It must also resume an interrupted replay, and report what is missing.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use serde_json::json;
use tidings::WallMs;
use tidings::code::{SkipReason, SubscribeRefusal};
use tidings::wire::{
    Checkpoint, DEFAULT_MAX_FRAME, Frame, History, MAX_TTL_MS, Position, ResumeOutcome,
};

use crate::facts::{DAY_MS, Flaw, MINUTE_MS, with_signature_of};
use crate::rig::{FOR_HISTORY, Rig, position};
use crate::rules::{Blame, broken};
use crate::subscription::Subscription;
use crate::wait::{Case, Checked, wait_for};
use crate::{deadline_cases, raw, sequence_vectors, stream_cases, system};

/// The most events and bytes with which a case tries to use up a grant.
const MAX_EVENTS: u64 = 5_000;
const MAX_BYTES: u64 = 10 << 20;

pub const ALL: &[Case<Rig>] = &[
    ("history_start", history_start),
    ("history_floor", history_floor),
    ("history_resume", history_resume),
    ("history_gap", history_gap),
    ("history_checks", history_checks),
    ("history_order", history_order),
    ("history_numbers", sequence_vectors::history_sequences),
    ("history_expired", history_expired),
    ("history_credit", history_credit),
    ("rising_floor", rising_floor),
    ("counted_replay", counted_replay),
    ("not_kept", not_kept),
    ("idle_link/replay", idle_replay),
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
    checkpoint(&mut link, position(2, 2));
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
    for (seq, reason) in [(3, SkipReason::Expired), (4, SkipReason::PeerInterrupted)] {
        link.queue_skipped(reason, 0);
        rig.expect(&mut link, &json!({ "notice": "gap" }))?;
        replay(rig, &mut link, seq..=seq)?;
    }
    link.queue_skipped(SkipReason::Overrun, 0);
    // The program need not print a reason.
    let gaps = [Some("damaged"), None].map(|reason| json!({ "notice": "gap", "reason": reason }));
    rig.expect_one_of(&gaps, || link.poll()).under("damaged")?;
    finish(rig, &mut link, 5)
}

/// None of these publications is delivered, although the floor lies before all of them.
fn history_checks(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    let (other, yesterday) = (rig.facts.of_another_publisher()?, rig.facts.yesterday());
    let old = |payload, ttl_ms, one| {
        other.with_payload(1, &raw::text(payload), |draft| {
            (draft.published_at, draft.ttl_ms, draft.one) = (yesterday, ttl_ms, one);
        })
    };
    link.queue_anycast(&old("an expired anycast", None, true)?);
    link.queue_event(&old(
        "expired, with the longest ttl_ms",
        Some(MAX_TTL_MS),
        false,
    )?);
    link.queue_event(&old("expired, with a ttl_ms of 0", Some(0), false)?);
    replay(rig, &mut link, 3..=3)?;
    let other = rig.facts.of_another_publisher()?;
    let forged = with_signature_of(&other.flawed(1, Flaw::Expired)?, &other.genuine(1)?);
    link.queue_event(&forged);
    link.queue_event(&other.flawed(1, Flaw::OtherTopic)?);
    replay(rig, &mut link, 4..=4).under("verification")?;
    link.queue_event(&other.flawed(1, Flaw::NotYetValid)?);
    replay(rig, &mut link, 5..=5).under("lifetime")?;
    link.queue_event(&rig.facts.changed(6, |draft| draft.ttl_ms = Some(0))?);
    rig.expect_facts(&mut link, [6]).under("lifetime")?;
    finish(rig, &mut link, 7)
}

/// Only `progress` raises the floor, and nothing lowers it.
fn rising_floor(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    let aged = |rig: &Rig, seq, age_ms| {
        rig.facts.changed(seq, |draft| {
            draft.published_at = draft.published_at.saturating_sub(age_ms)
        })
    };
    rig.deliver(&mut link, 3)?;
    replay(rig, &mut link, 4..=4)?;
    for behind_ms in [DAY_MS / 2, 2 * DAY_MS] {
        link.behind_ms = behind_ms;
        link.queue_progress();
    }
    link.queue_event(&aged(rig, 5, DAY_MS / 2 + 13 * MINUTE_MS)?);
    rig.expect_facts(&mut link, [5])?;
    link.queue_event(&aged(rig, 6, DAY_MS / 2 + 17 * MINUTE_MS)?);
    rig.expect(&mut link, &json!({ "notice": "dropped" }))
}

/// Inside a counted replay, `progress` proves nothing and `checkpoint` is no event.
fn counted_replay(rig: &mut Rig) -> Checked {
    let mut link = resumed(rig)?;
    link.behind_ms = 1;
    link.queue_progress();
    link.queue_event(&rig.facts.historic(3)?);
    rig.expect_facts(&mut link, [3])?;
    checkpoint(&mut link, position(2, 5));
    link.connection.settle()?;
    drop(link);
    // The rest of the replay belongs to yet another run, which its end must not undo.
    let mut link = accept(rig, Some(position(2, 5)), rig.facts.yesterday())?;
    link.confirm(ResumeOutcome::Resumed { count: 1 }, position(2, 10));
    checkpoint(&mut link, position(3, 9));
    replay(rig, &mut link, 4..=4)?;
    drop(link);
    accept(rig, Some(position(3, 10)), rig.facts.yesterday()).map(drop)
}

/// The station has lost the position, and sends what it still has.
fn history_expired(rig: &mut Rig) -> Checked {
    drop(begin(rig)?);
    let mut link = accept(rig, Some(position(1, 2)), rig.facts.yesterday())?;
    link.confirm(ResumeOutcome::Expired { oldest: 1 }, position(2, 0));
    link.behind_ms = 2 * DAY_MS;
    rig.expect(&mut link, &json!({ "notice": "gap" }))
        .under("gap")?;
    link.queue_event(&rig.facts.historic(2)?);
    replay(rig, &mut link, 3..=4)?;
    finish(rig, &mut link, 5)?;
    // An outage can outlast a publication, so a reader that has caught up still asks for history.
    drop(link);
    accept(rig, Some(position(2, 4)), WallMs::new(system::now())).map(drop)
}

/// A hole in the history is reported, and a publication that the log has out of order is not.
fn history_order(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    for seq in [4, 3, 2, 6] {
        link.queue_event(&rig.facts.historic(seq)?);
    }
    rig.expect_facts(&mut link, 3..=4)?;
    link.behind_ms = 0;
    rig.expect_skipped(&mut link, 5..=5)?;
    rig.expect_facts(&mut link, [6])?;
    finish(rig, &mut link, 7)
}

/// Each kind of event uses up the first grant by itself, on a second link that counts from 0.
fn history_credit(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    let limits = link.limits().unwrap_or_default();
    let count = (limits.items + 10).min(MAX_EVENTS);
    let mut last = 2 + count;
    for portion in link.connection.portions(3..=last)? {
        replay(rig, &mut link, portion)?;
    }
    drop(link);
    let mut link = accept(rig, Some(position(1, last)), rig.facts.yesterday())?;
    link.confirm(ResumeOutcome::Resumed { count: 0 }, position(1, last));
    (link.offset, link.behind_ms) = (last, DAY_MS);

    // Megabytes pass before the next line.
    rig.timeout = rig.timeout.with_limit(rig.timeout.limit.saturating_mul(3));
    let size = link.max_object().min(60_000) - 16;
    let large = raw::Map::default()
        .with("tbs", raw::bytes(&vec![0; size]))
        .encode();
    let large_count = (limits.bytes.min(MAX_BYTES) / size as u64 + 2).min(MAX_EVENTS);
    for (what, object, count) in [
        ("copies", rig.facts.historic(last)?, count),
        ("invalid objects", raw::Map::default().encode(), count),
        ("large invalid objects", large, large_count),
    ] {
        flood(&mut link, &object, count)?;
        last += 1;
        replay(rig, &mut link, last..=last).context(format_args!("after {count} {what}:"))?;
    }
    finish(rig, &mut link, last + 1)?;
    // With `always`, the limits still apply.
    let copy = rig.facts.genuine(last + 1)?;
    flood(&mut link, &copy, count)?;
    rig.deliver(&mut link, last + 2)
        .context("after `caught_up`:")
}

/// Sends an object `count` times.
fn flood(link: &mut Subscription, object: &[u8], count: u64) -> Checked {
    for portion in link.connection.portions(1..=count)? {
        link.connection.settle()?;
        link.poll()?;
        portion.for_each(|_| link.queue_event(object));
    }
    Ok(())
}

fn not_kept(rig: &mut Rig) -> Checked {
    rig.scene("the refusal not_kept", |rig| {
        let link = accept(rig, None, WallMs::new(0))?;
        stream_cases::refuse_request(rig, link, SubscribeRefusal::NotKept, None)
    })?;
    // The program may give up or subscribe without history. The link refuses `subscribe_paced`.
    rig.scene("a station without capabilities", |rig| {
        let mut connection = rig.connect_with(0, DEFAULT_MAX_FRAME)?;
        // A request, a `pong` or the link's end shows that the program has read the handshake.
        connection.queue_ping(0);
        match connection.expect("a known frame", |_| Some(())) {
            Err(_) if connection.has_ended() => return Ok(()),
            read => read?,
        }
        let start = Instant::now();
        wait_for("only known frames", rig.timeout, || {
            let has_ended = connection.poll_end()?.is_some();
            Ok((has_ended || start.elapsed() > Duration::from_millis(500)).then_some(()))
        })
    })
}

/// The station searches its log for longer than the deadline, and sends only `progress`.
fn idle_replay(rig: &mut Rig) -> Checked {
    let mut link = resumed(rig)?;
    link.behind_ms = 2 * DAY_MS;
    deadline_cases::stay_idle(rig, &mut link, Duration::from_secs(35))?;
    replay(rig, &mut link, 3..=4)
}

/// Promises two events up to the offset 10 on a second link.
fn resumed(rig: &mut Rig) -> Checked<Subscription> {
    drop(begin(rig)?);
    let mut link = accept(rig, Some(position(1, 2)), rig.facts.yesterday())?;
    link.confirm(ResumeOutcome::Resumed { count: 2 }, position(1, 10));
    link.offset = 2;
    Ok(link)
}

fn checkpoint(link: &mut Subscription, position: Position) {
    let id = link.id;
    link.connection
        .queue(&Frame::Checkpoint(Checkpoint { id, position }));
    link.offset = position.offset;
}

/// Accepts the first request, and delivers the facts 1 and 2.
fn begin(rig: &mut Rig) -> Checked<Subscription> {
    let mut link = accept(rig, None, WallMs::new(0))?;
    link.confirm(ResumeOutcome::None, position(1, 0));
    rig.alarms.push("caught_up");
    replay(rig, &mut link, 1..=2)?;
    Ok(link)
}

/// Waits for a request for the history since `latest` or earlier.
fn accept(rig: &mut Rig, resume: Option<Position>, latest: WallMs) -> Checked<Subscription> {
    let connection = rig.connect(FOR_HISTORY)?;
    if !connection.supports(FOR_HISTORY) {
        return broken(
            "history_request",
            "the program does not announce batch, credit and history",
        );
    }
    let what = format!(
        "a subscription with history since {} or earlier",
        latest.as_millis()
    );
    Rig::accept_if(connection, resume, &what, |request| {
        request.is_some_and(|to| to.history == Some(History::Since) && to.since <= latest)
    })
    .under("history_request")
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
    rig.expect(link, &json!({ "notice": "caught_up" }))
        .under("caught_up")?;
    rig.send(link, [live])?;
    rig.expect_facts(link, [live])
}
