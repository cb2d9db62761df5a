//! The flags `--complete` and `--complete-from`, with which `tidings sub` and `tidings verify`
//! require a proof that no message is missing. The proof comes from *tallies*, the signed lists of
//! what each publisher has sent.

use clap::Args;
use tidings::tally::Demand;
use tidings::{Start, WallMs};

use crate::terminal::format;
use crate::values::time::parse_since;

#[derive(Debug, Args)]
pub(crate) struct CompleteArgs {
    /// Check the publishers' tallies, so that no fact can be hidden. With =WHEN, each proof must
    /// reach that time: an age such as 1h, or a time such as 2026-12-01T08:00:00Z. verify needs
    /// the time
    #[arg(long, value_name = "WHEN", num_args = 0..=1, require_equals = true, default_missing_value = "start", value_parser = parse_when)]
    complete: Option<Start>,
    /// With --complete, the latest time at which a proof may start. Earlier losses fail nothing
    /// [default: start, which is the beginning of each publisher's tallies]
    #[arg(long, value_name = "WHEN", requires = "complete", value_parser = parse_when)]
    complete_from: Option<Start>,
}

impl CompleteArgs {
    /// `None` without `--complete`.
    pub(crate) fn demand(&self) -> Option<Demand> {
        Some(Demand {
            until: time(self.complete?),
            from: self.complete_from.and_then(time),
        })
    }
}

fn parse_when(text: &str) -> Result<Start, String> {
    parse_since(text, format::now())
}

fn time(start: Start) -> Option<WallMs> {
    match start {
        Start::Time(time) => Some(time),
        _ => None,
    }
}
