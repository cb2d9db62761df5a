//! The basic conformance cases for a station (server). They play its clients, and check that it
//! forwards publications to the right subscribers, refuses forgeries, drops copies and replays what
//! a returning subscriber has missed (WIRE.md section 9).

use tidings::RunId;
use tidings::code::{CloseReason, SubscribeRefusal};
use tidings::wire::capability::RESEND;
use tidings::wire::cbor::Writer;
use tidings::wire::{Frame, Position, ResumeOutcome};

use crate::connection::Connection;
use crate::facts::{Facts, Flaw};
use crate::station_rig::Rig;
use crate::system;
use crate::wait::{Case, Checked};

pub const ALL: &[Case<Rig>] = &[
    ("in_order", in_order),
    ("filters", filters),
    ("duplicates", duplicates),
    ("forgeries", forgeries),
    ("split_frames", split_frames),
    ("unsubscribe", unsubscribe),
    ("resume", resume),
    ("unknown_position", unknown_position),
    ("unknown_frame", unknown_frame),
    ("invalid_frame", invalid_frame),
];
/// The cases for the capability `resend`.
pub const OPTIONAL: &[Case<Rig>] = &[("resend", resend)];

/// The most topics that the case `resend` opens to reach the station's limit.
const MAX_TOPICS: u64 = 32;

fn in_order(rig: &mut Rig) -> Checked {
    let mut reader = rig.subscribe(None)?;
    rig.publish(1..=50)?;
    rig.expect_events(&mut reader, 1..=50)
}

fn filters(rig: &mut Rig) -> Checked {
    for wildcard in ["*", "**"] {
        let mut reader = rig.subscribe_to(&rig.facts.topic.replace("facts", wildcard), None)?;
        rig.queue(&rig.facts.flawed(rig.last_id + 1, Flaw::OtherTopic)?);
        rig.expect_answer(&["no_subscriber", "routed"])?;
        rig.publish([rig.last_id + 1])?;
        rig.expect_events(&mut reader, [rig.last_id])?;
    }
    let mut reader = rig.request("conformance/**/facts", None)?;
    reader.expect("the refusal bad_filter", |frame| match frame {
        Frame::Refused(refused) => (refused.reason == SubscribeRefusal::BadFilter).then_some(()),
        _ => None,
    })
}

fn duplicates(rig: &mut Rig) -> Checked {
    let mut reader = rig.subscribe(None)?;
    rig.publish([1, 1, 2, 1, 3])?;
    rig.expect_events(&mut reader, 1..=3)
}

fn forgeries(rig: &mut Rig) -> Checked {
    let mut reader = rig.subscribe(None)?;
    for (flaw, reason) in [
        (Flaw::Altered, "signature_invalid"),
        (Flaw::WrongKey, "key_id_mismatch"),
        (Flaw::Expired, "expired"),
        (Flaw::NotYetValid, "not_yet_valid"),
    ] {
        rig.queue(&rig.facts.flawed(1, flaw)?);
        rig.expect_answer(&[reason])?;
    }
    let stranger = Facts::new(system::key()?, rig.facts.topic.clone());
    rig.queue(&stranger.genuine(1)?);
    rig.expect_answer(&["not_the_publisher"])?;
    rig.publish([1])?;
    rig.expect_events(&mut reader, [1])
}

fn split_frames(rig: &mut Rig) -> Checked {
    let mut reader = rig.subscribe(None)?;
    rig.queue(&rig.facts.genuine(1)?);
    rig.publisher.trickle(1)?;
    rig.expect_answer(&["routed"])?;
    rig.expect_events(&mut reader, [1])
}

fn unsubscribe(rig: &mut Rig) -> Checked {
    let (mut leaving, mut staying) = (rig.subscribe(None)?.connection, rig.subscribe(None)?);
    leaving.queue(&Frame::Unsubscribe(1));
    round_trip(&mut leaving)?;
    rig.publish([1])?;
    rig.expect_events(&mut staying, [1])?;
    // The first pong may overtake a stray event.
    round_trip(&mut leaving)?;
    round_trip(&mut leaving)
}

fn resume(rig: &mut Rig) -> Checked {
    let mut reader = rig.subscribe(None)?;
    rig.publish(1..=3)?;
    rig.expect_events(&mut reader, [1])?;
    drop(reader.connection);
    let mut resumed = rig.subscribe(Some(reader.position))?;
    if resumed.outcome != (ResumeOutcome::Resumed { count: 2 }) {
        return Err(format!("expected a replay of 2, but received {:?}", resumed.outcome).into());
    }
    resumed.position = reader.position;
    rig.publish([4])?;
    rig.expect_events(&mut resumed, 2..=4)
}

fn unknown_position(rig: &mut Rig) -> Checked {
    let run = RunId::new(*b"unknown!");
    match rig.subscribe(Some(Position { run, offset: 0 }))?.outcome {
        ResumeOutcome::Expired { .. } => Ok(()),
        outcome => Err(format!("expected expired, but received {outcome:?}").into()),
    }
}

/// A station skips a frame type that it does not know.
fn unknown_frame(rig: &mut Rig) -> Checked {
    queue_bare_frame(&mut rig.publisher, "conformance");
    round_trip(&mut rig.publisher)
}

fn invalid_frame(rig: &mut Rig) -> Checked {
    queue_bare_frame(&mut rig.publisher, "subscribe");
    rig.publisher
        .expect("a goodbye with protocol_error", |frame| match frame {
            Frame::Goodbye(goodbye) => (goodbye.reason == CloseReason::ProtocolError).then_some(()),
            _ => None,
        })
}

/// Only a passing refusal holds a resending node's sequence, and only until a publication returns.
///
/// A forgery shows whether a sequence is held, because a hold comes before the signature check.
fn resend(rig: &mut Rig) -> Checked {
    let (publisher, key) = rig.dial(RESEND)?;
    let base = rig.facts.topic.clone();
    let _reader = rig.subscribe_to(&format!("{base}/*"), None)?;
    (rig.publisher, rig.facts) = (publisher, Facts::new(key, base.clone()));
    for topic in 0..MAX_TOPICS {
        rig.facts.topic = format!("{base}/{topic}");
        for seq in [1, 2] {
            rig.queue(&rig.facts.flawed(seq, Flaw::Altered)?);
            rig.expect_answer(&["signature_invalid"])?;
        }
        rig.queue(&rig.facts.genuine(3)?);
        let answer = rig.answer(&["routed", "topics_full", "dedup_full"])?;
        if answer == "routed" {
            continue;
        }
        for (seq, expected) in [
            (4, answer),
            (5, answer),
            (3, "signature_invalid"),
            (6, "signature_invalid"),
        ] {
            rig.queue(&rig.facts.flawed(seq, Flaw::Altered)?);
            rig.expect_answer(&[expected])?;
        }
        break;
    }
    Ok(())
}

fn queue_bare_frame(connection: &mut Connection, frame_type: &str) {
    let mut body = Vec::new();
    let mut writer = Writer::new(&mut body);
    writer.map(2).text("version").unsigned(1);
    writer.text("frame_type").text(frame_type);
    connection.queue_bytes(&(body.len() as u32).to_be_bytes());
    connection.queue_bytes(&body);
}

fn round_trip(connection: &mut Connection) -> Checked {
    connection.queue_ping(0);
    connection.expect_pong(0)
}
