//! Limits how often a subcommand shows its progress. A terminal gets a row that the next message
//! replaces, and a log gets a line. Short work shows nothing.

use std::fmt::Display;
use std::time::{Duration, Instant};

use super::format::stderr_is_terminal;
use super::stderr;

const ROW_INTERVAL: Duration = Duration::from_secs(1);
const LINE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct Throttle {
    is_terminal: bool,
    /// When the last interval ended.
    since: Instant,
    has_shown: bool,
}

impl Throttle {
    pub(crate) fn new() -> Self {
        Self {
            is_terminal: stderr_is_terminal(),
            since: Instant::now(),
            has_shown: false,
        }
    }

    /// For progress that does not belong in a log.
    pub(crate) fn if_terminal() -> Option<Self> {
        Some(Self::new()).filter(Self::is_terminal)
    }

    pub(crate) fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    pub(crate) fn has_shown(&self) -> bool {
        self.has_shown
    }

    /// Shows the text if an interval has ended.
    pub(crate) fn show_if_due<T: Display>(&mut self, text: impl FnOnce() -> T) {
        if self.since.elapsed() >= self.interval() {
            self.since = Instant::now();
            self.show(text());
        }
    }

    /// Waits for the end of the interval, after which the caller may [`show`](Self::show) a text.
    pub(crate) async fn due(&mut self) {
        tokio::time::sleep_until((self.since + self.interval()).into()).await;
        self.since = Instant::now();
    }

    pub(crate) fn show(&mut self, text: impl Display) {
        self.has_shown = true;
        match self.is_terminal {
            true => stderr::progress(text),
            false => stderr::log(text),
        }
    }

    /// Erases the row, which would otherwise precede the next output.
    pub(crate) fn erase(&self) {
        if self.is_terminal && self.has_shown {
            stderr::progress("");
        }
    }

    fn interval(&self) -> Duration {
        match self.is_terminal {
            true => ROW_INTERVAL,
            false => LINE_INTERVAL,
        }
    }
}
