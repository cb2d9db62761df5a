//! The test cases with which `tidings conformance` checks, over a socket, that another
//! implementation follows the protocol in WIRE.md.
//!
//! Each case runs on a fresh fixture, called a *rig*. To test a client program, `rig::Rig` starts
//! it and plays its station (server). To test a station, `station_rig::Rig` plays its nodes
//! (clients). The cases block their threads.
//!
//! Only the command uses this crate. Its items are no part of the public interface.

#![doc(hidden)]
#![allow(missing_debug_implementations, reason = "only the command uses it")]

mod batch_cases;
mod checked;
mod connection;
pub mod credit_cases;
mod deadline_cases;
mod diagnosis;
mod establish;
mod facts;
mod frame_cases;
mod group;
mod group_cases;
mod handshake_cases;
pub mod history_cases;
pub mod job_cases;
mod ledger;
pub mod link_cases;
pub mod node_history_cases;
mod node_job_cases;
mod node_vectors;
mod noise;
mod object_cases;
mod order_cases;
pub mod profiles;
mod program;
pub mod publisher_cases;
mod raw;
mod reader;
mod resume_cases;
pub mod rig;
mod rules;
pub mod run_cases;
mod runs;
mod sequence_vectors;
pub mod station_cases;
pub mod station_rig;
pub mod stream_cases;
pub mod subscriber_cases;
mod subscription;
mod system;
mod vectors;
mod wait;
pub mod worker_cases;

use std::time::{Duration, Instant};

pub use self::noise::Seed;
use self::rules::{Blame, Rule};
pub use self::wait::{Case, Checked, SetupError, Timeout};
use self::wait::{NoRoom, NotApplicable};

/// How long a station may keep the topics of earlier cases (WIRE.md section 9.4), with a margin.
const RECORDING: Duration = Duration::from_secs(130);
/// The time between two attempts at a case for which the station has no room.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[allow(clippy::exhaustive_enums, reason = "only the command uses it")]
pub enum Verdict {
    Passed,
    /// The text can quote the subject's output.
    Failed(String),
    NotApplicable(&'static str),
}

/// Runs a case, again and again until the station has let go of the topics of earlier cases.
///
/// # Errors
/// `rig` has failed.
pub fn run<R>(
    case: fn(&mut R) -> Checked,
    timeout: Timeout,
    rig: impl Fn(Timeout) -> Result<R, SetupError>,
) -> Result<Verdict, SetupError> {
    run_named(("", case), false, timeout, rig)
}

/// Like [`run`]. A failure always names a rule, because `RULES.md` has one for each case.
///
/// # Errors
/// `rig` has failed.
pub fn run_named<R>(
    (name, case): Case<R>,
    is_for_stations: bool,
    timeout: Timeout,
    rig: impl Fn(Timeout) -> Result<R, SetupError>,
) -> Result<Verdict, SetupError> {
    let rule = Rule::of_case(name, is_for_stations).map_or("", |rule| rule.name);
    let (start, retries) = (Instant::now(), timeout.with_limit(RECORDING));
    loop {
        let Err(error) = case(&mut rig(timeout)?).under(rule) else {
            return Ok(Verdict::Passed);
        };
        if let Some(why) = error.downcast_ref::<NotApplicable>() {
            return Ok(Verdict::NotApplicable(why.0));
        }
        if !error.is::<NoRoom>() || retries.has_passed(start) {
            return Ok(Verdict::Failed(error.to_string()));
        }
        std::thread::sleep(RETRY_PAUSE);
    }
}
