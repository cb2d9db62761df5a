//! Checks the publications that a program sends to a scripted station.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tidings::crypto::Profile;
use tidings::wire::capability::RESEND;
use tidings::wire::{Frame, Publication, ResumeOutcome, SKEW_MS, Subscribed};

use crate::connection::Connection;
use crate::diagnosis;
use crate::rig::{Rig, position};
use crate::system;
use crate::wait::{Case, Checked, NotApplicable, wait_for};

/// How long the station waits for further publications after the first.
const LINGER: Duration = Duration::from_secs(1);

pub const ALL: &[Case<Rig>] = &[
    ("publish", publish),
    ("resend", resend),
    ("new_epoch", new_epoch),
];

/// Every publication arrives whole, signed, dated and numbered without a hole.
fn publish(rig: &mut Rig) -> Checked {
    let mut connection = begin(rig)?;
    let mut sequences = Sequences::new();
    let (id, first) = expect_publish(rig, &mut connection)?;
    check(rig, &first, &mut sequences)?;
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
                check(rig, &object, &mut sequences)?;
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
        return Err(NotApplicable("the program does not announce resend").into());
    }
    drop(connection);
    let mut connection = connect(rig)?;
    match expect_publish(rig, &mut connection)?.1 == first {
        true => Ok(()),
        false => Err("expected the unanswered publication again, but received another".into()),
    }
}

/// The program is killed and started again. It must not give a number to a second publication.
fn new_epoch(rig: &mut Rig) -> Checked {
    let mut connection = begin(rig)?;
    let (_, before) = expect_publish(rig, &mut connection)?;
    let before = open(rig, &before)?;
    let Some(epoch) = before.epoch else {
        return Err(NotApplicable("the program publishes without an epoch").into());
    };
    rig.restart_program()?;
    let mut connection = begin(rig)?;
    let (_, after) = expect_publish(rig, &mut connection)?;
    let after = open(rig, &after)?;
    // A program with an outbox continues its numbering, and may repeat a publication.
    let reused = (after.topic, after.epoch) == (before.topic, before.epoch)
        && after.seq <= before.seq
        && after.tbs != before.tbs;
    match reused {
        true => Err(format!(
            "two runs used `seq` {} in the `epoch` {epoch}, so subscribers lose a fact. see \"Numbering\" in WIRE.md section 6",
            after.seq
        )
        .into()),
        false => Ok(()),
    }
}

fn begin(rig: &mut Rig) -> Checked<Connection> {
    rig.offer_lines();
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

fn open<'a>(rig: &Rig, object: &'a [u8]) -> Checked<Publication<'a>> {
    match Publication::open(object, Profile::ED25519) {
        Ok((publication, _)) => Ok(publication),
        Err(fault) => Err(diagnosis::publication(object, fault, &rig.facts.genuine(1)?).into()),
    }
}

fn check(rig: &Rig, object: &[u8], sequences: &mut Sequences) -> Checked {
    let publication = open(rig, object)?;
    let offset = publication.published_at.as_millis().abs_diff(system::now());
    if offset > SKEW_MS {
        return Err(format!("`published_at` is off by {offset} ms. see WIRE.md section 6").into());
    }
    let Publication {
        topic,
        epoch,
        one,
        seq,
        ..
    } = publication;
    match sequences.insert((topic.to_owned(), epoch, one), seq) {
        Some(last) if seq != last + 1 => {
            Err(format!("`seq` {seq} followed {last}. see WIRE.md section 6").into())
        }
        _ => Ok(()),
    }
}
