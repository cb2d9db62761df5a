//! Lists the conformance cases that each kind of client program must pass: a subscriber, a reader
//! of stored history, or a publisher. Such a list is a *profile* (WIRE.md, "Profiles").
//!
//! The file also says which cases are optional, slow, or left out of a default run.

pub use crate::rig::Kind;
use crate::rig::Rig;
use crate::wait::Case;
use crate::{
    batch_cases, deadline_cases, frame_cases, group_cases, handshake_cases, link_cases,
    node_history_cases, node_job_cases, node_vectors, object_cases, order_cases, publisher_cases,
    resume_cases, run_cases, stream_cases, subscriber_cases,
};

/// The cases of a subscriber that a reader of history also plays, once it has caught up.
const AFTER_HISTORY: &[&str] = &[
    "duplicates",
    "forgeries",
    "missing",
    "station_skipped",
    "withdrawn",
    "epochs",
    "publishers",
    "conflicts",
    "sealed",
    "opened",
    "malformed",
    "signatures",
    "large_fact",
    "probes",
    "unknown_frames",
    "large_frames",
    "unknown_ids",
    "wrong_proof",
    "wrong_pin",
];

impl Kind {
    pub fn cases(self) -> Vec<Case<Rig>> {
        match self {
            Self::Subscriber => [
                subscriber_cases::ALL,
                stream_cases::ALL,
                order_cases::ALL,
                object_cases::ALL,
                &[
                    ("lifetimes", object_cases::lifetimes),
                    ("opened", group_cases::opened),
                    ("directions", node_vectors::directions),
                ],
                frame_cases::ALL,
                handshake_cases::ALL,
                resume_cases::ALL,
                link_cases::ALL,
                deadline_cases::FOR_SUBSCRIBERS,
            ]
            .concat(),
            Self::History => {
                let mut shared = Self::Subscriber.cases();
                shared.retain(|(name, _)| AFTER_HISTORY.contains(name));
                [node_history_cases::ALL, batch_cases::ALL, &shared].concat()
            }
            Self::Publisher => [
                publisher_cases::ALL,
                &[link_cases::WRONG_PROOF],
                frame_cases::ALL,
                handshake_cases::ALL,
                deadline_cases::FOR_PUBLISHERS,
            ]
            .concat(),
        }
    }
}

/// The cases for a subscriber's capabilities, which its profile leaves out.
pub fn optional_cases() -> Vec<Case<Rig>> {
    [
        subscriber_cases::OPTIONAL,
        run_cases::FOR_SUBSCRIBERS,
        batch_cases::ALL,
        node_job_cases::ALL,
    ]
    .concat()
}

/// Why a run that names no cases leaves this one out.
pub fn why_left_out(name: &str, is_parallel: bool) -> Option<&'static str> {
    match name {
        deadline_cases::WRONG_PONGS => Some("it takes 90 s, and runs only with --case"),
        _ if is_extra(name) && !is_parallel => Some("it runs only with --parallel or --case"),
        _ => None,
    }
}

/// Whether a case is a further scene of the case before its `/`. Each waits for a timer, so
/// together they would add minutes to a run that has one case at a time.
fn is_extra(name: &str) -> bool {
    name.contains('/')
}

/// Whether a case waits for a timer of several seconds.
pub fn is_slow(name: &str) -> bool {
    is_extra(name) || ["silent_station", "idle_link"].contains(&name)
}
