//! The result of a case, and waiting for what a case expects.

use std::error::Error;
use std::fmt;
use std::time::{Duration, Instant};

use tidings_common::files::FileError;

use crate::rules::Blame;

/// The error says how the subject deviated.
pub type Checked<T = ()> = Result<T, Box<dyn Error>>;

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

/// Ends a case without failing it, because the subject lacks an optional feature.
#[derive(Debug)]
pub(crate) struct NotApplicable(pub(crate) &'static str);

impl fmt::Display for NotApplicable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl Error for NotApplicable {}

/// The station has refused a publication with `topics_full`. The case is run again.
#[derive(Debug)]
pub(crate) struct NoRoom;

impl fmt::Display for NoRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the station keeps answering topics_full. raise its limit on topics")
    }
}

impl Error for NoRoom {}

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
