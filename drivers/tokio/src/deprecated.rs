//! Former names, kept so that existing programs compile.

#[doc(hidden)]
#[allow(deprecated, reason = "re-exports of the former names")]
pub use tidings_common::{Answers, Crowd, DoorLimits, DoorStatus, Nobody, Table, TurnedAway};

/// The former name of [`PUBLISH_TIMEOUT`](crate::PUBLISH_TIMEOUT).
#[deprecated(note = "renamed to `PUBLISH_TIMEOUT`")]
pub const PUBLISH_PATIENCE: std::time::Duration = crate::PUBLISH_TIMEOUT;
