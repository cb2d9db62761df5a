//! The cases with which `tidings conformance` tests another implementation over a socket.
//!
//! Each case runs on a fresh *rig*: `rig::Rig` plays a station for a program, and
//! `station_rig::Rig` plays nodes for a station. The cases block their threads.
//!
//! Only the command uses this crate. Its items are no part of the public interface.

#![doc(hidden)]
#![allow(missing_debug_implementations, reason = "only the command uses it")]

mod connection;
pub mod credit_cases;
mod diagnosis;
mod facts;
pub mod history_cases;
pub mod link_cases;
pub mod node_history_cases;
mod program;
pub mod publisher_cases;
mod reader;
pub mod rig;
pub mod run_cases;
mod runs;
pub mod station_cases;
pub mod station_rig;
pub mod stream_cases;
pub mod subscriber_cases;
mod subscription;
mod system;
mod wait;

use std::time::{Duration, Instant};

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
    let (start, retries) = (Instant::now(), timeout.with_limit(RECORDING));
    loop {
        let Err(error) = case(&mut rig(timeout)?) else {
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
