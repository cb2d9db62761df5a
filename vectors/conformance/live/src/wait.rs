//! Defines a conformance `Case`, which is a named test function, and the polling loop in which a
//! case waits for a frame or a line from the implementation under test.
//!
//! Each wait has a `Timeout`, so a silent implementation fails the case with a message that names
//! what was expected. `SetupError` says why a case could not begin at all.

use std::time::{Duration, Instant};

use tidings_common::files::FileError;

pub use crate::checked::Checked;
pub(crate) use crate::checked::{NoRoom, NotApplicable};
use crate::rules::Blame;

/// Why a case cannot begin. The text names the next step.
#[derive(Debug)]
#[allow(clippy::exhaustive_enums, reason = "only the command uses it")]
pub enum SetupError {
    Usage(String),
    Unreachable(String),
}

impl From<FileError> for SetupError {
    fn from(error: FileError) -> Self {
        Self::Usage(error.to_string())
    }
}

/// How long a case waits for each expected line or frame.
#[derive(Clone, Copy, Debug)]
pub struct Timeout {
    pub limit: Duration,
    /// Ends every wait early once it returns true.
    pub is_interrupted: fn() -> bool,
}

impl Timeout {
    pub(crate) fn with_limit(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    pub(crate) fn saturating_add(self, more: Duration) -> Self {
        self.with_limit(self.limit.saturating_add(more))
    }

    pub(crate) fn has_passed(self, start: Instant) -> bool {
        start.elapsed() > self.limit || (self.is_interrupted)()
    }
}

/// A named test that runs on a rig of type `R`.
pub type Case<R> = (&'static str, fn(&mut R) -> Checked);

/// The time between two polls.
pub(crate) const PAUSE: Duration = Duration::from_millis(1);
/// A long wait polls less often, because dozens of cases may wait side by side.
const LONGEST_PAUSE: Duration = Duration::from_millis(50);

/// Calls `poll` until it returns a value. An error names the `expected` thing.
pub(crate) fn wait_for<T>(
    expected: &str,
    timeout: Timeout,
    mut poll: impl FnMut() -> Checked<Option<T>>,
) -> Checked<T> {
    let start = Instant::now();
    loop {
        match poll().context(format_args!("expected {expected}, but"))? {
            Some(value) => return Ok(value),
            None if timeout.has_passed(start) => {
                return Err(format!("expected {expected} within {:?}", timeout.limit).into());
            }
            None => std::thread::sleep((start.elapsed() / 200).clamp(PAUSE, LONGEST_PAUSE)),
        }
    }
}
