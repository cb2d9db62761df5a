//! The basic conformance cases for a subscriber. They play a station (server) that reorders,
//! repeats, forges or withholds publications, or that drops the connection.
//!
//! The program under test prints a JSON line for each publication that it delivers, called a
//! *fact*, and for each notice of a loss. The cases check those lines.

use std::time::{Duration, Instant};

use serde_json::json;
use tidings::wire::ResumeOutcome;
use tidings::wire::capability::CREDIT;

use crate::facts::{Flaw, with_signature_of};
use crate::rig::{Rig, position};
use crate::rules::Blame;
use crate::wait::{Case, Checked, NotApplicable, wait_for};

/// The answers to this many pings take about 10 MB, which is more than socket buffers hold.
const MAX_PINGS: u128 = 200_000;
/// The answers to fewer pings than these fit into the usual socket buffers.
const MIN_PINGS: u128 = 20_000;
const TOO_SLOW: NotApplicable = NotApplicable("the program answers too slowly to fill its socket");
/// The station answers no probe while it sends pings, so a slow subscriber gets fewer of them.
const MAX_FLOOD: Duration = Duration::from_secs(20);
/// Keeps the pings at the subscriber's pace. The kernel would take megabytes of them, and the
/// answer to a slow subscriber's probe would wait behind those until the subscriber gave up.
const SEND_BUFFER: usize = 64 << 10;
/// A subscriber that reads nothing for this long is taken to be blocked on its own output.
const STALL: Duration = Duration::from_secs(2);
/// The longest replay in the case `credit`.
const MAX_REPLAY: u64 = 5_000;

pub const ALL: &[Case<Rig>] = &[
    ("in_order", in_order),
    ("reordered", reordered),
    ("duplicates", duplicates),
    ("forgeries", forgeries),
    ("out_of_date", out_of_date),
    ("split_frames", split_frames),
    ("missing", missing),
    ("outage", outage),
    ("restart", restart),
    ("slow_reader", slow_reader),
];
/// The cases for the capability `credit`.
pub const OPTIONAL: &[Case<Rig>] = &[("credit", credit)];

fn in_order(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, 2..=200)?;
    rig.expect_facts(&mut link, 2..=200)
}

fn reordered(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, [3, 2, 6, 5, 4, 7])?;
    rig.expect_facts(&mut link, 2..=7)?;
    // Two holes are open at once, and the numbers would sort differently as text.
    rig.send(&mut link, [11, 9])?;
    for seq in [9, 11] {
        rig.expect_skipped(&mut link, seq - 1..=seq - 1)
            .under("skipped")?;
        rig.expect_facts(&mut link, [seq])?;
    }
    Ok(())
}

fn duplicates(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, [1, 2, 2, 4, 4, 3, 1, 4, 5])?;
    rig.expect_facts(&mut link, 2..=5)?;
    // These twins overlap in their times to live, so a subscriber may also report a conflict.
    rig.alarms.retain(|notice| *notice != "conflict");
    link.queue_event(&rig.facts.changed(5, |draft| {
        draft.published_at = draft.published_at.saturating_add(1);
    })?);
    rig.deliver(&mut link, 6).under("twins")
}

/// A flawed publication is not delivered, and it does not suppress the genuine one.
fn forgeries(rig: &mut Rig) -> Checked {
    use Flaw::*;
    let mut link = rig.begin()?;
    // A subscriber may have cached the check of this signature.
    let (forged, first) = (rig.facts.flawed(2, Altered)?, rig.facts.genuine(1)?);
    link.queue_event(&with_signature_of(&forged, &first));
    // Neither does a forgery conflict with a fact, nor does a bad signature make a copy of one.
    link.queue_event(&with_signature_of(&rig.facts.flawed(1, Altered)?, &forged));
    link.queue_event(&with_signature_of(&rig.facts.genuine(2)?, &first));
    let flaws = [Altered, WrongKey, OtherTopic, OtherRealm];
    for (seq, flaw) in (2..).zip(flaws) {
        link.queue_event(&rig.facts.flawed(seq, flaw)?);
        // A subscriber that files the flaw under another sequence would only hold that number.
        // Nothing holds number 1 of a new epoch.
        rig.facts.epoch += 1;
        link.queue_event(&rig.facts.flawed(1, flaw)?);
        rig.facts.epoch -= 1;
        rig.send(&mut link, [seq])?;
        rig.expect_facts(&mut link, [seq])?;
    }
    Ok(())
}

fn out_of_date(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    link.queue_event(&rig.facts.flawed(2, Flaw::Expired)?);
    link.queue_event(&rig.facts.flawed(3, Flaw::NotYetValid)?);
    rig.expect(&mut link, &json!({ "notice": "dropped" }))?;
    // That notice may be for the first alone. If either was accepted, it comes before fact 4.
    rig.alarms.retain(|notice| *notice != "skipped");
    rig.deliver(&mut link, 4)
}

fn split_frames(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    for (seq, size) in [(2, 1), (4, 7), (6, 333)] {
        rig.send(&mut link, [seq, seq + 1])?;
        link.connection.trickle(size)?;
        rig.expect_facts(&mut link, [seq, seq + 1])?;
    }
    Ok(())
}

/// The station stays silent, so only the subscriber's timer can release fact 3.
fn missing(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, [3])?;
    rig.expect_skipped(&mut link, 2..=2)?;
    rig.expect_facts(&mut link, [3])?;
    rig.send(&mut link, [2])?;
    rig.expect(&mut link, &json!({ "seq": 2, "late": true }))
        .under("late")
}

/// The connection ends inside a frame. The subscriber resumes and loses nothing.
fn outage(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, [2])?;
    link.connection.cut()?;
    rig.expect_resumption()
}

/// The station returns without its log, so the subscriber must report a gap.
fn restart(rig: &mut Rig) -> Checked {
    drop(rig.begin()?);
    let mut link = rig.accept(Some(position(1, 1)))?;
    link.confirm(ResumeOutcome::Expired { oldest: 1 }, position(2, 0));
    rig.expect(&mut link, &json!({ "notice": "gap" }))?;
    rig.send(&mut link, [1, 2])?;
    rig.expect_facts(&mut link, [2])
}

/// The station stops reading until the subscriber's writes are partial. No byte may be lost.
fn slow_reader(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    // A subscriber that is this slow would seem blocked while it is only busy.
    if link.connection.time_pings(100)? > 2 * STALL {
        return Err(TOO_SLOW.into());
    }
    link.queue_progress();
    link.connection.limit_send_buffer(SEND_BUFFER)?;
    let (mut pings, start) = (0, Instant::now());
    while pings < MAX_PINGS
        && start.elapsed() < MAX_FLOOD
        && wait_for("room", rig.timeout.with_limit(STALL), || {
            Ok(link.connection.flush().then_some(()))
        })
        .is_ok()
    {
        (pings..pings + 100).for_each(|number| link.connection.queue_ping(number));
        pings += 100;
        // A subscriber can need longer than its deadline to read what the socket buffers hold.
        link.queue_progress();
    }
    let ran_out_of_time = start.elapsed() >= MAX_FLOOD && pings < MIN_PINGS;
    // The subscriber may still be answering the pings in its receive buffer.
    std::thread::sleep(STALL);
    for number in 0..pings {
        link.keep_alive();
        link.connection.expect_pong(number)?;
    }
    rig.deliver(&mut link, 2)?;
    match ran_out_of_time {
        true => Err(TOO_SLOW.into()),
        false => Ok(()),
    }
}

/// A replay is longer than the first grant, so it arrives whole only if the subscriber grants more.
fn credit(rig: &mut Rig) -> Checked {
    let connection = rig.connect(CREDIT)?;
    if !connection.supports(CREDIT) {
        return Err(NotApplicable("the program does not announce credit").into());
    }
    drop(rig.begin_on(connection)?);
    let mut link = Rig::accept_on(rig.connect(CREDIT)?, Some(position(1, 1)))?;
    let Some(limits) = link.limits() else {
        return Err(NotApplicable("the program resumes without credit").into());
    };
    let count = (2 * limits.items + 100).min(MAX_REPLAY);
    let portions = link.connection.portions(2..=count + 1)?;
    link.confirm(ResumeOutcome::Resumed { count }, position(1, count + 1));
    link.offset = 1;
    for portion in portions {
        // The limits apply until the last portion has been sent.
        link.behind_ms = u64::from(*portion.end() <= count);
        rig.send(&mut link, portion.clone())?;
        rig.expect_facts(&mut link, portion)?;
    }
    rig.send(&mut link, [count + 2])?;
    rig.expect_facts(&mut link, [count + 2])
}
