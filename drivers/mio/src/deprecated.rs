//! Former names, kept so that existing programs compile.

#[doc(hidden)]
#[allow(deprecated, reason = "re-exports of the former names")]
pub use tidings_common::{Answers, Crowd, DoorLimits, DoorStatus, Nobody, Table, TurnedAway};

/// The former name of [`PollDriver`](crate::PollDriver).
#[deprecated(note = "renamed to `PollDriver`")]
pub type Driven<M> = crate::PollDriver<M>;
