//! The flags with which `tidings sub` asks for stored history, and the display of a long replay's
//! progress.

use std::io::IsTerminal;

use clap::Args;
use tidings::{Start, Subscribe, WallMs};

use crate::terminal::format::{self, clock, count};
use crate::terminal::progress::Throttle;
use crate::terminal::stderr::log;
use crate::values::time::{parse_since, parse_until};

#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Begin with the history of a kept realm: start, an age such as 2h, or a time such as
    /// 2026-12-01T08:00:00Z
    #[arg(long, value_name = "WHEN", group = "origin", value_parser = |text: &str| parse_since(text, format::now()))]
    since: Option<Start>,
    /// Begin with the newest fact of each topic of a kept realm
    #[arg(long, group = "origin", conflicts_with = "since")]
    pub(super) last: bool,
    /// Exit when the history has been printed; needs --since, --last or --resume; fails if no
    /// station serves it for the time of --wait, or if a peer's part is outstanding for that time
    #[arg(long, requires = "origin")]
    until_now: bool,
    /// Print only the history that was published before this age or time, and exit as with
    /// --until-now; begins at --since, or else at the start
    #[arg(long, value_name = "WHEN", conflicts_with_all = ["last", "until_now", "resume", "complete"], value_parser = |text: &str| parse_until(text, format::now()))]
    pub(super) until: Option<WallMs>,
}

impl HistoryArgs {
    /// Asks for the part of the history that the flags name. A saved position wins over its start.
    pub(super) fn apply(&self, request: Subscribe) -> Subscribe {
        let request = match (self.since, self.last) {
            (Some(start), _) => request.history(start),
            (None, true) => request.history(Start::Last),
            (None, false) => request,
        };
        match self.until {
            Some(end) => request.until(end),
            None => request,
        }
    }

    /// Whether the run asks for more of the history than its last values.
    pub(super) fn replays(&self) -> bool {
        self.since.is_some() || self.until.is_some()
    }

    /// Whether the run ends with the history.
    pub(super) fn ends(&self) -> bool {
        self.until_now || self.until.is_some()
    }

    /// Whether any of the flags is given. Only then does `sub` print `caught_up`.
    pub(super) fn is_given(&self) -> bool {
        self.since.is_some() || self.last || self.ends()
    }
}

/// Shows how far a long replay has come.
#[derive(Debug)]
pub(super) struct Progress {
    /// `None` if there is nothing to show, or no terminal for it.
    throttle: Option<Throttle>,
    /// When the latest fact was published.
    pub(super) reached: Option<WallMs>,
}

impl Progress {
    pub(super) fn new(is_replay: bool) -> Self {
        // Facts on a terminal show the progress themselves, and would overwrite the row.
        let shows = is_replay && !std::io::stdout().is_terminal();
        Self {
            throttle: Throttle::if_terminal().filter(|_| shows),
            reached: None,
        }
    }

    pub(super) fn show_if_due(&mut self, delivered: u64) {
        if let Some((reached, throttle)) = self.reached.zip(self.throttle.as_mut()) {
            throttle.show_if_due(|| {
                let reached = clock(reached.as_millis(), format::now());
                format!("replayed {}, up to {reached} UTC", count(delivered))
            });
        }
    }

    pub(super) fn finish(&mut self, delivered: u64) {
        if self.throttle.take().is_some_and(|it| it.has_shown()) {
            log(format_args!("replayed {}", count(delivered)));
        }
    }
}
