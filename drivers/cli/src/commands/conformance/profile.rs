//! Selects the test vectors and cases that `tidings conformance` runs for each kind of
//! implementation (WIRE.md, "Profiles").

use clap::ValueEnum;
use tidings_live_cases::profiles::{Kind, optional_cases};
use tidings_live_cases::{
    Case, credit_cases, history_cases, job_cases, publisher_cases, rig, run_cases, station_cases,
    station_rig, worker_cases,
};

use crate::terminal::exit::Failure;

/// The families that every implementation passes.
const BASE: &[&str] = &[
    "rfc/rfc8032",
    "rfc/rfc8949",
    "cbor",
    "ids",
    "objects",
    "publications",
    "topics",
    "frames",
    "links",
    "handshake",
    "codes",
    "liveness",
];

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Profile {
    /// The smallest publisher
    Publisher,
    /// The smallest subscriber
    Subscriber,
    /// A subscriber that reads the history of a kept realm
    History,
    /// A station without optional capabilities
    Station,
}

impl Profile {
    pub(super) fn families(self) -> Vec<&'static str> {
        let own: &[&str] = match self {
            Self::Publisher => &[],
            Self::Subscriber => &["order", "guess", "node", "sequences"],
            Self::History => &["order", "guess", "node", "sequences", "batches"],
            Self::Station => &["resume", "station"],
        };
        [BASE, own].concat()
    }
}

pub(super) fn program_cases(
    profile: Option<Profile>,
    publishes: bool,
) -> Result<(Kind, Vec<Case<rig::Rig>>), Failure> {
    let kind = match profile {
        None | Some(Profile::Subscriber) => Kind::Subscriber,
        Some(Profile::Publisher) => Kind::Publisher,
        Some(Profile::History) => Kind::History,
        Some(Profile::Station) => {
            return Err(Failure::usage(
                "the profile station tests a running station. replace the program with --station ADDRESS",
            ));
        }
    };
    let mut cases = kind.cases();
    if profile.is_none() {
        cases.extend(optional_cases());
    }
    if publishes {
        cases.extend(publisher_cases::ALL);
    }
    Ok((kind, cases))
}

pub(super) fn station_cases(
    profile: Option<Profile>,
) -> Result<Vec<Case<station_rig::Rig>>, Failure> {
    match profile {
        None => Ok([
            station_cases::ALL,
            worker_cases::ALL,
            job_cases::ALL,
            credit_cases::ALL,
            run_cases::FOR_STATIONS,
            history_cases::ALL,
            // It fills the station's table of topics, for which later cases would have to wait.
            station_cases::OPTIONAL,
        ]
        .concat()),
        Some(Profile::Station) => Ok(station_cases::ALL.to_vec()),
        Some(_) => Err(Failure::usage(
            "this profile tests a program. replace --station with -- PROGRAM ARG..., or use --profile station",
        )),
    }
}
