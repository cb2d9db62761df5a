//! The flags with which `sub` asks for history, and the progress of its replay.

use std::io::IsTerminal;
use std::time::{Duration, Instant, UNIX_EPOCH};

use clap::Args;
use tidings::{Start, WallMs};
use tidings_tokio::{Node, Read};

use crate::terminal::format::{self, clock, count};
use crate::terminal::stderr::{self, log};
use crate::values::parse;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Begin with the history of a kept realm: start, an age such as 2h, or a time such as
    /// 2026-12-01T08:00:00Z
    #[arg(long, value_name = "WHEN", group = "origin", value_parser = |text: &str| parse_since(text, format::now()))]
    since: Option<Start>,
    /// Begin with the newest fact of each topic of a kept realm
    #[arg(long, group = "origin", conflicts_with = "since")]
    last: bool,
    /// Exit when the history has been printed; needs --since, --last or --resume; fails if no
    /// station serves it for the time of --wait, or if a peer's part is outstanding for that time
    #[arg(long, requires = "origin")]
    pub(super) until_now: bool,
}

impl HistoryArgs {
    /// Starts a reader where the flags say, unless it has a saved position.
    pub(super) fn apply(&self, read: Read<Node>) -> Read<Node> {
        match (self.since, self.last) {
            (Some(start), _) => read.since(start),
            (None, true) => read.last(),
            (None, false) => read,
        }
    }

    /// Whether any of the flags is given. Only then does `sub` print `caught_up`.
    pub(super) fn is_given(&self) -> bool {
        self.since.is_some() || self.last || self.until_now
    }
}

/// `now` is in Unix milliseconds.
fn parse_since(text: &str, now: u64) -> Result<Start, String> {
    let text = text.trim().to_ascii_uppercase();
    if text == "START" {
        return Ok(Start::Oldest);
    }
    let age = parse::long_duration(&text).map(|age| {
        // A start at 0 would not report what the retention has removed.
        now.saturating_sub(age.as_millis().try_into().unwrap_or(u64::MAX))
            .max(1)
    });
    match age.ok().or_else(|| parse_time(&text)) {
        Some(time) if time <= now => Ok(Start::Time(WallMs::new(time))),
        Some(_) => Err("that is in the future. a time without an offset is in UTC".into()),
        None => {
            Err("write start, an age such as 2h, or a time such as 2026-12-01T08:00:00Z".into())
        }
    }
}

/// An RFC 3339 time or date in Unix milliseconds. `humantime` reads no offsets, so this applies
/// them.
fn parse_time(text: &str) -> Option<u64> {
    let millis = |utc: &str| {
        let time = humantime::parse_rfc3339_weak(utc).ok()?;
        u64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()
    };
    let (date, time) = text.split_once(['T', ' ']).unwrap_or((text, "00:00:00"));
    let (local, offset) = time.split_once(['+', '-']).unwrap_or((time, "00:00"));
    let local = millis(&format!("{date}T{local}"))?;
    let offset = millis(&format!("1970-01-01T{offset}:00"))?;
    match time.contains('-') {
        true => local.checked_add(offset),
        false => Some(local.saturating_sub(offset)),
    }
}

/// Shows how far a long replay has come.
#[derive(Debug)]
pub(super) struct Progress {
    /// `None` if there is nothing to show, or no terminal for it.
    next_row: Option<Instant>,
    has_shown: bool,
    /// When the latest fact was published.
    pub(super) reached: Option<WallMs>,
}

impl Progress {
    pub(super) fn new(is_replay: bool) -> Self {
        // Facts on a terminal show the progress themselves, and would overwrite the row.
        let shows = is_replay && format::stderr_is_terminal() && !std::io::stdout().is_terminal();
        Self {
            next_row: shows.then(|| Instant::now() + PROGRESS_INTERVAL),
            has_shown: false,
            reached: None,
        }
    }

    pub(super) fn show_if_due(&mut self, delivered: u64) {
        let now = Instant::now();
        if let Some(reached) = self.reached
            && self.next_row.is_some_and(|at| at <= now)
        {
            let (delivered, reached) =
                (count(delivered), clock(reached.as_millis(), format::now()));
            stderr::progress(format_args!("replayed {delivered}, up to {reached} UTC"));
            (self.next_row, self.has_shown) = (Some(now + PROGRESS_INTERVAL), true);
        }
    }

    pub(super) fn finish(&mut self, delivered: u64) {
        if self.next_row.take().is_some() && self.has_shown {
            log(format_args!("replayed {}", count(delivered)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-11-30T12:00:00Z.
    const NOON: u64 = 1_796_040_000_000;

    #[test]
    fn since_takes_ages_dates_and_times_with_offsets() {
        assert_eq!(parse_since("Start", NOON), Ok(Start::Oldest));
        for (text, minutes_ago) in [
            ("2h", 120),
            ("90 min", 90),
            ("2y", 1_051_920),
            ("2026-11-30", 720),
            ("2026-11-30T11:00:00Z", 60),
            ("2026-11-30t11:00:00.000z", 60),
            ("2026-11-30 11:00:00", 60),
            ("2026-11-30T12:00:00+05:30", 330),
            ("2026-11-30T03:00:00-08:00", 60),
        ] {
            let time = WallMs::new(NOON - minutes_ago * 60_000);
            assert_eq!(parse_since(text, NOON), Ok(Start::Time(time)), "{text}");
        }
    }

    #[test]
    fn since_refuses_the_future_and_malformed_times() {
        for text in [
            "",
            "é",
            "-2h",
            "2026-02-30",
            "2026-11-30T12:00:01Z",
            "2026-11-30T01:00:00+1",
        ] {
            assert!(parse_since(text, NOON).is_err(), "{text}");
        }
    }
}
