//! Conformance cases that check a client program's timeouts. They play a station (server) that
//! falls silent or stalls, and the program must end the connection when a deadline passes, and only
//! then (WIRE.md section 9.5).
//!
//! Each case that depends on the interval of the program's keepalive probes has a name under
//! `silent_station`, so that a program with a longer interval can skip them together.

use std::time::{Duration, Instant};

use tidings::code::CloseReason;
use tidings::wire::{DEFAULT_MAX_FRAME, Frame};

use crate::connection::{Connection, Requests};
use crate::establish::establish;
use crate::handshake_cases::challenge;
use crate::publisher_cases::answered_publisher;
use crate::resume_cases::replaying;
use crate::rig::Rig;
use crate::rules::Blame;
use crate::subscription::Subscription;
use crate::wait::{Case, Checked, NotApplicable, Timeout, wait_for};

/// The probe interval, and the length of every deadline.
const INTERVAL: Duration = Duration::from_secs(30);
/// A timer that fires late extends its deadline once by this time.
const EXTENSION: Duration = Duration::from_secs(15);
/// How long the station sends frames that must not restart a deadline. It is silent afterwards, so
/// that only the program's timer can end the link.
const CHATTER: Duration = Duration::from_secs(26);
/// No deadline can have passed by this time, even if the station saw its start late.
const TOO_EARLY: Duration = Duration::from_secs(20);
/// A frame that shows a live station, and restarts no deadline.
const PROBE: Frame<'_> = Frame::Ping(&[0; 16]);
const SECOND: Duration = Duration::from_secs(1);
/// A little more than three probe intervals, after which every deadline of a link has passed.
const IDLE: Duration = Duration::from_secs(95);

/// This case alone would make a publisher's run last 90 s, so it runs only by name.
pub(crate) const WRONG_PONGS: &str = "silent_station/pongs";

pub(crate) const FOR_SUBSCRIBERS: &[Case<Rig>] = &[
    HANDSHAKE,
    ("silent_station/subscribe", unanswered_subscribe),
    ("silent_station/replay", stalled_replay),
    ("silent_station/probes", unanswered_probes),
    ("idle_link/events", only_events),
];
pub(crate) const FOR_PUBLISHERS: &[Case<Rig>] = &[
    ("silent_station", |rig| {
        unanswered_publish(rig).under("publish_unanswered")
    }),
    HANDSHAKE,
    ("silent_station/frame", unfinished_frame),
    ("silent_station/probes", first_probe),
    (WRONG_PONGS, wrong_pongs),
];
const HANDSHAKE: Case<Rig> = ("silent_station/handshake", unfinished_handshake);

pub(crate) fn silent_station(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    // The first probe is now due a second before the deadline.
    std::thread::sleep(SECOND);
    link.queue_progress();
    expect_deadline(rig, &mut link.connection, "subscription_silent", &PROBE)?;
    let mut next = rig.resume()?;
    if link.connection.probes > 0 {
        return Ok(());
    }
    // A busy program may have handled both timers at once, so it gets a second chance.
    let probed = wait_for("a probe", deadline(rig), || {
        next.keep_alive();
        next.poll()?;
        Ok((next.connection.probes > 0).then_some(()))
    });
    probed.under("probing")
}

fn unanswered_subscribe(rig: &mut Rig) -> Checked {
    let mut link = rig.accept(None)?;
    expect_deadline(rig, &mut link.connection, "subscribe_unanswered", &PROBE)?;
    rig.begin().map(drop)
}

fn stalled_replay(rig: &mut Rig) -> Checked {
    let mut link = replaying(rig, 2)?;
    let progress = link.progress();
    expect_deadline(rig, &mut link.connection, "subscription_silent", &progress)
}

/// Only the later publications get answers. A publisher may give up sooner than the deadline.
fn unanswered_publish(rig: &mut Rig) -> Checked {
    let mut connection = establish(rig)?;
    connection.requests = Requests::Serve;
    let ended = await_end(deadline(rig), &mut connection, |connection| {
        rig.program.offer_line("later");
        connection.queue(&PROBE);
    });
    ended.map(drop)
}

/// The deadline covers the whole handshake, so a late challenge does not restart it.
fn unfinished_handshake(rig: &mut Rig) -> Checked {
    let mut connection = rig.await_opener()?;
    let (start, mut late) = (Instant::now(), Some(challenge(&rig.key, DEFAULT_MAX_FRAME)));
    wait_for("the connection to close", deadline(rig), || {
        if let Some(challenge) = late.take_if(|_| start.elapsed() >= CHATTER) {
            connection.queue_bytes(&challenge);
        }
        Ok(connection.poll_closed())
    })
}

/// Further bytes of a frame do not restart its deadline.
fn unfinished_frame(rig: &mut Rig) -> Checked {
    let mut connection = answered_publisher(rig)?;
    connection.queue_bytes(&connection.peer_max_frame.to_be_bytes());
    let (start, mut due) = (Instant::now(), SECOND);
    wait_for("the connection to close", deadline(rig), || {
        if is_chatter_due(start, &mut due) {
            connection.queue_bytes(&[0]);
        }
        Ok(connection.poll_closed())
    })?;
    // The station cannot answer inside a frame, so a publication's deadline may have passed too.
    match connection.discarded_goodbye.as_deref() {
        Some("publish_unanswered") => Err(NotApplicable("another deadline ended the link").into()),
        _ => Ok(()),
    }
}

/// A publisher probes its station, as a subscriber must in `silent_station`.
fn first_probe(rig: &mut Rig) -> Checked {
    let mut connection = answered_publisher(rig)?;
    wait_for("a probe", deadline(rig), || {
        match connection.poll_end()? {
            Some(_) => Err(NotApplicable("the program does not keep its link").into()),
            None => Ok((connection.probes > 0).then_some(())),
        }
    })
}

/// Each probe of a publisher gets a `pong` with another nonce.
fn wrong_pongs(rig: &mut Rig) -> Checked {
    let mut connection = answered_publisher(rig)?;
    connection.misses_probe = |_| true;
    let timeout = deadline(rig).saturating_add(2 * INTERVAL);
    await_end(timeout, &mut connection, |_| {}).map(drop)
}

/// The subscription lives, but each probe gets a `pong` with another nonce.
fn unanswered_probes(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    link.connection.misses_probe = |_| true;
    let timeout = deadline(rig).saturating_add(2 * INTERVAL);
    wait_for(
        "the link to end after two unanswered probes",
        timeout,
        || {
            link.keep_alive();
            link.connection.poll_end()
        },
    )?;
    rig.expect_resumption()
}

/// The station sends only `progress`, and answers every second probe.
pub(crate) fn idle_link(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    link.connection.misses_probe = |number| number % 2 == 1;
    let start = Instant::now();
    stay_idle(rig, &mut link, 3 * INTERVAL + SECOND)?;
    // The order timeout runs during the rest of the wait, because events restart no probe's timer.
    rig.send(&mut link, [1, 3])?;
    stay_idle(rig, &mut link, IDLE.saturating_sub(start.elapsed()))?;
    rig.expect_skipped(&mut link, 2..=2).under("memory")?;
    rig.expect_facts(&mut link, [3])?;
    rig.deliver(&mut link, 4)
}

/// Events restart the deadline as `progress` does.
fn only_events(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    for seq in 2..=35 {
        std::thread::sleep(SECOND);
        rig.deliver(&mut link, seq)?;
    }
    Ok(())
}

/// Sends only `progress` for this long.
pub(crate) fn stay_idle(rig: &Rig, link: &mut Subscription, time: Duration) -> Checked {
    let start = Instant::now();
    wait_for(
        "the idle link to stay up",
        rig.timeout.with_limit(2 * time),
        || {
            link.keep_alive();
            link.poll()?;
            Ok((start.elapsed() >= time).then_some(()))
        },
    )
}

/// With the default timeout, this ends before a deadline that the chatter has restarted.
fn deadline(rig: &Rig) -> Timeout {
    rig.timeout
        .with_limit(INTERVAL + EXTENSION + rig.timeout.limit / 3)
}

fn expect_deadline(
    rig: &Rig,
    connection: &mut Connection,
    detail: &str,
    chatter: &Frame<'_>,
) -> Checked {
    let start = Instant::now();
    let goodbye = await_end(deadline(rig), connection, |link| link.queue(chatter))?;
    if start.elapsed() < TOO_EARLY {
        return Err(format!(
            "the program ended the link after only {:.0?}",
            start.elapsed()
        )
        .into());
    }
    match goodbye {
        Some((CloseReason::LivenessLost, given)) if given == detail => Ok(()),
        _ => Err(format!(
            "expected a goodbye with liveness_lost and {detail}, but got {goodbye:?}"
        )
        .into()),
    }
}

/// Returns the reason and the detail of the `goodbye`, if the link ends with one.
fn await_end(
    timeout: Timeout,
    connection: &mut Connection,
    mut chatter: impl FnMut(&mut Connection),
) -> Checked<Option<(CloseReason, String)>> {
    let (start, mut due) = (Instant::now(), SECOND);
    wait_for("the link to end", timeout, || {
        if is_chatter_due(start, &mut due) {
            chatter(connection);
        }
        connection.poll_end()
    })
}

/// Returns true once a second, until the time for chatter is over.
fn is_chatter_due(start: Instant, due: &mut Duration) -> bool {
    let is_due = (*due..CHATTER).contains(&start.elapsed());
    if is_due {
        *due += SECOND;
    }
    is_due
}
