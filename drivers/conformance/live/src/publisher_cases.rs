//! Checks the publications that a program sends to a scripted station.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tidings::crypto::Profile;
use tidings::wire::capability::RESEND;
use tidings::wire::{Frame, Publication, ResumeOutcome, SKEW_MS, Subscribed};

use crate::connection::Connection;
use crate::facts;
use crate::rig::{Rig, position};
use crate::system;
use crate::wait::{Case, Checked, wait_for};

/// The number of lines that the program gets on its standard input.
const LINES: u64 = 3;
/// How long the station waits for further publications after the first.
const LINGER: Duration = Duration::from_secs(1);

pub const ALL: &[Case<Rig>] = &[("publish", publish), ("resend", resend)];

/// Every publication arrives whole, signed, dated and numbered without a hole.
fn publish(rig: &mut Rig) -> Checked {
    let mut connection = begin(rig)?;
    let mut sequences = Sequences::new();
    let (id, first) = expect_publish(rig, &mut connection)?;
    check(&first, &mut sequences)?;
    connection.queue_routed(id);
    let start = Instant::now();
    wait_for(
        "valid publications",
        rig.timeout.saturating_add(LINGER),
        || {
            // A program may exit as soon as it has its answers.
            let next = match poll_publish(&mut connection) {
                Err(_) if connection.has_ended() => return Ok(Some(())),
                next => next?,
            };
            if let Some((id, object)) = next {
                check(&object, &mut sequences)?;
                connection.queue_routed(id);
            }
            Ok((start.elapsed() >= LINGER).then_some(()))
        },
    )
}

/// The link ends before the answer. A program that announces `resend` must send the same bytes.
fn resend(rig: &mut Rig) -> Checked {
    let mut connection = begin(rig)?;
    let (_, first) = expect_publish(rig, &mut connection)?;
    if !connection.supports(RESEND) {
        return Ok(());
    }
    drop(connection);
    let mut connection = connect(rig)?;
    match expect_publish(rig, &mut connection)?.1 == first {
        true => Ok(()),
        false => Err("expected the unanswered publication again, but received another".into()),
    }
}

fn begin(rig: &mut Rig) -> Checked<Connection> {
    (1..=LINES).for_each(|seq| rig.program.offer_line(&facts::text(seq)));
    connect(rig)
}

fn connect(rig: &mut Rig) -> Checked<Connection> {
    let mut connection = rig.connect(RESEND)?;
    connection.routes = false;
    Ok(connection)
}

fn expect_publish(rig: &Rig, connection: &mut Connection) -> Checked<(u64, Vec<u8>)> {
    wait_for("a whole publication", rig.timeout, || {
        poll_publish(connection)
    })
}

/// Returns the id and the publication of the next `publish`. Accepts every subscription.
fn poll_publish(connection: &mut Connection) -> Checked<Option<(u64, Vec<u8>)>> {
    let request = connection.poll(|frame| match frame {
        Frame::Publish(publish) => Some(Request::Publish(publish.id, publish.publication.to_vec())),
        Frame::Subscribe(to) => Some(Request::Subscribe(to.id, to.resume.is_some())),
        Frame::Unsubscribe(_) => Some(Request::Unsubscribe),
        _ => None,
    })?;
    match request {
        Some(Request::Publish(id, object)) => return Ok(Some((id, object))),
        Some(Request::Subscribe(id, resumes)) => {
            connection.queue(&Frame::Subscribed(Subscribed {
                id,
                resume: match resumes {
                    true => ResumeOutcome::Resumed { count: 0 },
                    false => ResumeOutcome::None,
                },
                position: position(1, 0),
            }));
        }
        Some(Request::Unsubscribe) | None => {}
    }
    Ok(None)
}

enum Request {
    Publish(u64, Vec<u8>),
    /// The request's id, and whether it has a position.
    Subscribe(u64, bool),
    Unsubscribe,
}

/// The last number of each topic, epoch and route.
type Sequences = BTreeMap<(String, Option<u64>, bool), u64>;

fn check(object: &[u8], sequences: &mut Sequences) -> Checked {
    let (publication, _) = Publication::open(object, Profile::ED25519)
        .map_err(|fault| format!("a publication is invalid: {fault}"))?;
    let offset = publication.published_at.as_millis().abs_diff(system::now());
    if offset > SKEW_MS {
        return Err(format!("a publication's time is off by {offset} ms").into());
    }
    let Publication {
        topic,
        epoch,
        one,
        seq,
        ..
    } = publication;
    match sequences.insert((topic.to_owned(), epoch, one), seq) {
        Some(last) if seq != last + 1 => Err(format!("number {seq} followed {last}").into()),
        _ => Ok(()),
    }
}
