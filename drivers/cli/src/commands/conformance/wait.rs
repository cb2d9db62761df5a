//! The result of a case, and waiting for what a case expects.

use std::error::Error;
use std::fmt;
use std::time::{Duration, Instant};

use crate::terminal::signals::Shutdown;

/// The error says how the subject deviated.
pub(super) type Checked<T = ()> = Result<T, Box<dyn Error>>;

/// Ends a case without failing it, because the subject lacks an optional feature.
#[derive(Debug)]
pub(super) struct NotApplicable(pub(super) &'static str);

impl fmt::Display for NotApplicable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl Error for NotApplicable {}

/// The station has refused a publication with `topics_full`. The case is run again.
#[derive(Debug)]
pub(super) struct NoRoom;

impl fmt::Display for NoRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the station keeps answering topics_full. raise its limit on topics")
    }
}

impl Error for NoRoom {}

/// A named test that runs on a rig of type `R`.
pub(super) type Case<R> = (&'static str, fn(&mut R) -> Checked);

/// The time between two polls.
pub(super) const PAUSE: Duration = Duration::from_millis(1);

/// Calls `poll` until it returns a value. An error names the `expected` thing.
pub(super) fn wait_for<T>(
    expected: &str,
    timeout: Duration,
    mut poll: impl FnMut() -> Checked<Option<T>>,
) -> Checked<T> {
    let start = Instant::now();
    loop {
        match poll().map_err(|why| format!("expected {expected}, but {why}"))? {
            Some(value) => return Ok(value),
            None if start.elapsed() > timeout || Shutdown::is_requested() => {
                return Err(format!("expected {expected} within {timeout:?}").into());
            }
            None => std::thread::sleep(PAUSE),
        }
    }
}
