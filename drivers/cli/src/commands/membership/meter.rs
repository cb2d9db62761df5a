//! Prints progress lines, such as `sent 1,024 of 5,000 records`, while a membership command works
//! on many members.

use std::time::{Duration, Instant};

use crate::terminal::format::{count, stderr_is_terminal};
use crate::terminal::stderr::{log, progress};

/// How often a terminal's row is redrawn.
const ROW_INTERVAL: Duration = Duration::from_millis(200);
/// How often a log gets a line.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// Writes messages such as `sent 1,024 of 5,000 records`. Short work shows nothing.
pub(crate) struct Meter {
    verb: &'static str,
    noun: &'static str,
    done: usize,
    total: usize,
    is_terminal: bool,
    has_shown: bool,
    shown_at: Instant,
}

impl Meter {
    pub(crate) fn new(verb: &'static str, total: usize, noun: &'static str) -> Self {
        Self {
            verb,
            noun,
            done: 0,
            total,
            is_terminal: stderr_is_terminal(),
            has_shown: false,
            shown_at: Instant::now(),
        }
    }

    pub(crate) fn advance(&mut self, items: usize) {
        self.done += items;
        let interval = if self.is_terminal {
            ROW_INTERVAL
        } else {
            LINE_INTERVAL
        };
        if self.done < self.total && self.shown_at.elapsed() >= interval {
            (self.has_shown, self.shown_at) = (true, Instant::now());
            let (done, total) = (count(self.done as u64), count(self.total as u64));
            let text = format!("{} {done} of {total} {}", self.verb, self.noun);
            match self.is_terminal {
                true => progress(text),
                false => log(text),
            }
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        // An empty row erases the last one, which would otherwise precede the next output.
        if self.is_terminal && self.has_shown {
            progress("");
        }
    }
}
