//! Clients, with scripted and with real stations.
//!
//! A comment in the past tense describes a failure known from another system.

mod accessors;
mod batch_signing;
mod batch_verifying;
mod capacities;
mod clocks;
#[path = "../common/mod.rs"]
mod common;
mod continuity;
mod credit;
mod defaults;
mod delivery;
mod endings;
mod error_messages;
mod exhaustive;
mod fleet;
mod held_bursts;
mod idle_lanes;
mod limits;
mod line;
mod long_lived;
mod loss_reports;
mod order;
mod outbox;
mod pump;
mod reading;
mod refusals;
mod repeats;
mod resending;
mod retries;
mod runs;
mod signature_checks;
mod sources;
#[path = "../common/worker.rs"]
mod worker;
mod working;

use common::{Fact, Far, TOPIC, signer};
use tidings::{Intake, Now, Station};

/// Subscribes to `TOPIC` at a station.
fn subscribe(far: &mut Far, station: &mut Station, now: Now, id: u64) {
    let taken = far.subscribe(station, now, id, TOPIC);
    assert_eq!(taken, Ok(Intake::Open));
}

/// Publishes a fact that is signed with seed 7.
fn publish(far: &mut Far, station: &mut Station, now: Now, id: u64, fact: Fact<'_>) {
    let taken = far.publish(station, now, id, &fact.sign(&signer(7)));
    assert_eq!(taken, Ok(Intake::Open));
}
