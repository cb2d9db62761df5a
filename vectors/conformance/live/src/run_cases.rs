//! Conformance cases for the *run*, a frame that packs several publications, or answers to them, to
//! save bytes (WIRE.md section 9.13).
//!
//! Subscribers and stations (servers) must treat a run like the single frames for which it stands,
//! and reject a forged one. The file has cases for both.

use tidings::wire::capability::{BATCH, RUNS};
use tidings::wire::{Event, Frame, Pace, Publish, ResumeOutcome, Route, Via};

use crate::connection::{UNLIMITED, items};
use crate::reader::Reader;
use crate::rig::{self, position};
use crate::runs::{self, Members, SIZE};
use crate::station_rig::{self, FOR_BATCH, FOR_CREDIT, FOR_RUNS};
use crate::subscription::Subscription;
use crate::wait::{Case, Checked, NotApplicable};

pub const FOR_SUBSCRIBERS: &[Case<rig::Rig>] =
    &[("runs", receive_runs), ("forged_run", receive_forged_run)];

pub const FOR_STATIONS: &[Case<station_rig::Rig>] = &[
    ("runs", route_runs),
    ("forged_run", refuse_forged_run),
    ("run_credit", pace_run),
];

/// The position after a run is that of its last member.
fn receive_runs(rig: &mut rig::Rig) -> Checked {
    let mut link = begin(rig)?;
    let (whole, halves) = (rig.facts.batch(2..=5)?, rig.facts.batch(6..=9)?);
    send(&mut link, 2, &runs::encode(&whole, Members::All, 1)?);
    send(&mut link, 6, &runs::encode(&halves, Members::FirstHalf, 1)?);
    send(
        &mut link,
        10,
        &runs::encode(&halves, Members::SecondHalf, 7)?,
    );
    rig.expect_facts(&mut link, 2..=9)?;
    drop(link);
    let mut link = rig.accept(Some(position(1, 17)))?;
    link.confirm(ResumeOutcome::Resumed { count: 0 }, position(1, 17));
    link.offset = 17;
    rig.send(&mut link, [10])?;
    rig.expect_facts(&mut link, [10])
}

/// A changed member is not delivered, and it does not suppress the genuine one.
fn receive_forged_run(rig: &mut rig::Rig) -> Checked {
    let mut link = begin(rig)?;
    let genuine = runs::encode(&rig.facts.batch(2..=5)?, Members::All, 1)?;
    send(&mut link, 2, &runs::forge(genuine.clone())?);
    send(&mut link, 2 + SIZE, &genuine);
    rig.expect_facts(&mut link, 2..=5)
}

fn begin(rig: &mut rig::Rig) -> Checked<Subscription> {
    let connection = rig.connect(BATCH | RUNS)?;
    match connection.supports(BATCH) && connection.supports(RUNS) {
        true => rig.begin_on(connection),
        false => Err(NotApplicable("the program does not announce batch and runs").into()),
    }
}

fn send(link: &mut Subscription, offset: u64, publication: &[u8]) {
    link.connection.queue(&Frame::EventRun(Event {
        id: link.id,
        via: Via::Direct,
        offset,
        publication,
    }));
}

/// Each member gets its answer. Subscribers with and without `runs` get the same objects.
fn route_runs(rig: &mut station_rig::Rig) -> Checked {
    rig.replace_publisher(&[FOR_BATCH, FOR_RUNS])?;
    let readers = [
        rig.subscribe_with(&[FOR_BATCH])?,
        rig.subscribe_with(&[FOR_BATCH, FOR_RUNS])?,
    ];
    let (whole, halves) = (rig.facts.batch(1..=4)?, rig.facts.batch(5..=8)?);
    for (batch, members, count) in [
        (&whole, Members::All, SIZE),
        (&halves, Members::FirstHalf, 2),
        (&halves, Members::SecondHalf, 2),
    ] {
        publish(rig, &runs::encode(batch, members, 1)?, count, "routed")?;
    }
    for mut reader in readers {
        expect_members(&mut reader, 1, &whole)?;
        expect_members(&mut reader, 5, &halves)?;
    }
    Ok(())
}

/// One changed member makes all members invalid.
fn refuse_forged_run(rig: &mut station_rig::Rig) -> Checked {
    rig.replace_publisher(&[FOR_BATCH, FOR_RUNS])?;
    let mut reader = rig.subscribe_with(&[FOR_BATCH, FOR_RUNS])?;
    let batch = rig.facts.batch(1..=4)?;
    let genuine = runs::encode(&batch, Members::All, 1)?;
    publish(
        rig,
        &runs::forge(genuine.clone())?,
        SIZE,
        "signature_invalid",
    )?;
    publish(rig, &genuine, SIZE, "routed")?;
    expect_members(&mut reader, 1, &batch)
}

/// Credit counts the members of a run.
fn pace_run(rig: &mut station_rig::Rig) -> Checked {
    rig.replace_publisher(&[FOR_BATCH, FOR_RUNS])?;
    let request = Frame::SubscribePaced(rig.paced(Pace::Always, items(3)));
    let mut reader = rig.subscribe_by(&[FOR_BATCH, FOR_RUNS, FOR_CREDIT], &request)?;
    let batch = rig.facts.batch(1..=4)?;
    publish(rig, &runs::encode(&batch, Members::All, 1)?, SIZE, "routed")?;
    expect_members(&mut reader, 1, &batch[..3])?;
    reader.expect_no_event("beyond the credit")?;
    reader.grant(UNLIMITED);
    expect_members(&mut reader, 4, &batch[3..])
}

/// Sends a run of `count` members, and expects this answer for each.
fn publish(rig: &mut station_rig::Rig, publication: &[u8], count: u64, answer: &str) -> Checked {
    rig.publisher.queue(&Frame::PublishRun(Publish {
        id: rig.last_id + 1,
        route: Route::All,
        publication,
    }));
    for _ in 0..count {
        rig.last_id += 1;
        rig.expect_answer(&[answer])?;
    }
    Ok(())
}

fn expect_members(reader: &mut Reader, first: u64, objects: &[Vec<u8>]) -> Checked {
    let mut members = (first..).zip(objects);
    members.try_for_each(|(seq, object)| reader.expect_event(seq, object))
}
