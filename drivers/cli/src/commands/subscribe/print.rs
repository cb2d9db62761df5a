//! Formats what `tidings sub` prints, as text or JSON: the *facts* (verified messages), and the
//! *notices* of a possible loss or a change of state. Times are shown in UTC.
//!
//! Control characters are escaped on a terminal. In a pipe, a text with line breaks spans several
//! lines, unless the output is JSON or names the publisher.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings::code::{GapReason, UnopenedReason};
use tidings::tally::Proof;
use tidings::{Delivery, NodeId, Notice, SequenceId, WallMs};
use tidings_common::json;

use super::args::{Source, SubArgs};
use super::template::Template;
use crate::commands::explain;
use crate::terminal::format::{self, clock, count};
use crate::terminal::proofs;
use crate::terminal::stderr::log;
use crate::values::names::shown;
use crate::values::payload;

/// A reader tracks the proofs of this many publishers.
const MAX_NAMES: usize = 65_536;

/// Prints items in the format that the command line selects.
#[derive(Debug)]
pub(crate) struct Printer {
    json: bool,
    /// Present with `--signed`.
    signed: Option<json::SignedWriter>,
    raw: bool,
    terminal: bool,
    template: Template,
    stations: Vec<String>,
    filter: String,
    /// The latest proof of each publisher, until a replay ends. It would log one for every tally.
    held_proofs: Option<BTreeMap<NodeId, Proof>>,
    /// With `--complete`, the names that publishers' facts have had, for the notices of a failure.
    names: Option<BTreeMap<NodeId, String>>,
    /// The start of the current interruption.
    interrupted: Option<WallMs>,
    /// When this run began. An interruption can reach further back after a replay, a resume or a
    /// step of the clock. Its start is then not the time of the outage.
    began: WallMs,
    /// Whether last values are still to come, and notices are printed as text.
    loads_values: bool,
    /// The end of a loss that may have replaced last values, until one of them has been named.
    doubted_until: Option<WallMs>,
    /// Reasons whose advice has already been printed.
    advised: BTreeSet<&'static str>,
}

impl Printer {
    pub(crate) fn new(args: &SubArgs, terminal: bool) -> Self {
        let with_topic = terminal && args.filter.contains('*');
        let with_name = terminal && matches!(args.from[..], [Source::Invited]);
        Self {
            json: args.json,
            signed: args.signed.then(json::SignedWriter::new),
            raw: args.raw,
            terminal,
            template: args
                .format
                .clone()
                .unwrap_or_else(|| Template::plain(with_name, with_topic)),
            stations: args.node.stations.clone(),
            filter: args.filter.clone(),
            held_proofs: (args.complete.demand().is_some() && !args.json).then(BTreeMap::new),
            names: (args.complete.demand().is_some() && !args.json).then(BTreeMap::new),
            interrupted: None,
            began: WallMs::new(format::now()),
            loads_values: args.history.last && !args.json,
            doubted_until: None,
            advised: BTreeSet::new(),
        }
    }

    /// Appends a fact. With `--signed`, a line with its publisher's term may come first.
    pub(crate) fn fact(&mut self, out: &mut Vec<u8>, fact: &Delivery) {
        if let Some((names, name)) = self.names.as_mut().zip(fact.name())
            && names.len() < MAX_NAMES
        {
            names.entry(fact.publisher()).or_insert_with(|| name.into());
        }
        // A gap has no topic, but the station sends it before the first value that it concerns.
        let is_older = |until: &mut WallMs| fact.published_at() <= *until;
        if self.doubted_until.take_if(is_older).is_some() {
            log(format!(
                "the value of {:?} may be outdated, like any other from before that gap's end. publish them again",
                fact.topic()
            ));
        }
        let start = out.len();
        if self.raw {
            payload::write_raw(out, fact.payload());
        } else if self.json {
            match &mut self.signed {
                Some(writer) => writer.write_fact(out, fact),
                None => json::write_fact(out, fact),
            }
            self.escape_json(out, start);
        } else {
            self.template.write(out, fact, self.terminal);
        }
    }

    /// Appends a notice with `--json`, and otherwise logs it to standard error.
    pub(crate) fn notice(&mut self, out: &mut Vec<u8>, notice: &Notice) {
        match *notice {
            Notice::Gap {
                reason: GapReason::Restored | GapReason::PeerInterrupted,
                to,
                ..
            } if self.loads_values => self.doubted_until = Some(to),
            Notice::CaughtUp => (self.loads_values, self.doubted_until) = (false, None),
            _ => {}
        }
        if self.json {
            let start = out.len();
            json::write_notice(out, notice, &self.stations);
            self.escape_json(out, start);
        } else if let (Notice::Tally { proof }, Some(held)) = (notice, &mut self.held_proofs) {
            held.insert(proof.publisher, *proof);
        } else {
            log(self.notice_line(notice, format::now()));
        }
    }

    /// On a terminal, escapes the controls that JSON allows in the lines from `start` on.
    fn escape_json(&self, out: &mut Vec<u8>, start: usize) {
        if self.terminal {
            for line in String::from_utf8_lossy(&out.split_off(start)).lines() {
                out.extend(format::printable_json(line).bytes().chain(*b"\n"));
            }
        }
    }

    /// Logs the proofs that a replay has reached.
    pub(crate) fn log_proofs(&mut self) {
        for proof in self
            .held_proofs
            .take()
            .into_iter()
            .flat_map(BTreeMap::into_values)
        {
            log(self.notice_line(&Notice::Tally { proof }, format::now()));
        }
    }

    /// Describes a notice. The line starts with a code that `tidings explain` accepts. `now` is in
    /// Unix milliseconds.
    fn notice_line(&mut self, notice: &Notice, now: u64) -> String {
        let code = notice.code();
        match notice {
            Notice::CaughtUp | Notice::LastRefused { .. } | Notice::SourceRefused { .. } => {
                notice.to_string()
            }
            Notice::Conflict {
                of,
                first,
                last,
                count: total,
            } => {
                let (total, of) = (count(*total), sequence(of));
                format!(
                    "{code}: {total} not delivered, numbers {first} to {last} were used twice on {of}"
                )
            }
            Notice::Dropped {
                reason,
                count: total,
                publishers,
                from,
                to,
            } => {
                let (total, window) = (count(*total), window(*from, *to, now));
                let why = means(reason.text(), reason.explain().means);
                format!("{code} {window}: {total} from {publishers} publishers ({why})")
            }
            Notice::Ended { reason } => {
                format!("{code} ({})", means(reason.text(), reason.explain().means))
            }
            Notice::Unopened {
                of, seq, reason, ..
            } => {
                let explained = reason.explain();
                let why = means(reason.text(), explained.means);
                let advice = match self.advised.insert(reason.text()) {
                    true => format!(". {}", advice(*reason, explained.advice)),
                    false => String::new(),
                };
                let (seq, of) = (count(*seq), sequence(of));
                format!("{code}: {seq} of {of} ({why}){advice}")
            }
            Notice::Gap {
                from,
                to,
                reason,
                count: total,
            } => {
                self.interrupted = None;
                let total = total.map_or_else(
                    || "some".to_owned(),
                    |total| format!("up to {}", count(total)),
                );
                let window = window(*from, *to, now);
                let why = means(reason.text(), reason.explain().means);
                format!("{code} {window}: {total} may be missing ({why})")
            }
            Notice::Interrupted { from, reason } => {
                let why = means(reason.text(), reason.explain().means);
                if *from < self.began {
                    self.interrupted = Some(WallMs::new(now));
                    return match from.as_millis() {
                        0 => format!("{code} before it had caught up ({why})"),
                        _ => format!("{code} ({why})"),
                    };
                }
                self.interrupted = Some(*from);
                format!("{code} at {} UTC ({why})", clock(from.as_millis(), now))
            }
            Notice::Lagged {
                missed,
                notices,
                from,
                to,
                ..
            } => {
                let (missed, notices) = (count(*missed), count(*notices));
                let window = window(*from, *to, now);
                format!("{code} {window}: {missed} facts and {notices} notices discarded")
            }
            Notice::Outstanding { peer, .. } => {
                format!(
                    "{code}: station {peer} may have more facts. they follow when it is reached"
                )
            }
            Notice::Overdue { proof } => {
                let described = proofs::describe(proof, &self.filter);
                format!("{code}: {}: {described}", self.named(proof.publisher))
            }
            Notice::Tally { proof } => {
                let described = proofs::describe(proof, &self.filter);
                format!("{code}: {}: {described}", proof.publisher)
            }
            Notice::Unproven {
                publisher,
                reason,
                proof,
            } => {
                let why = proofs::unproven(*reason, proof.as_ref(), &self.filter);
                format!("{code}: {}: {why}", self.named(*publisher))
            }
            Notice::Restarted { of, greater } => {
                let which = if *greater {
                    "a new numbering"
                } else {
                    "an older numbering"
                };
                format!("{code}: {which}, {}", sequence(of))
            }
            Notice::Resumed { recovered } => {
                let after = self.interrupted.take().map_or_else(String::new, |from| {
                    let lasted = now.saturating_sub(from.as_millis());
                    format!(" after {}", format::duration(Duration::from_millis(lasted)))
                });
                match recovered {
                    // Publishers may still resend what the station has missed.
                    0 => format!("{code}{after}: a station carries the subscription again"),
                    _ => format!("{code}{after}: recovering {}", count(*recovered)),
                }
            }
            Notice::Resynced { of } => {
                format!("{code}: earlier numbers unknown, {}", sequence(of))
            }
            Notice::Skipped { of, first, last } if first == last => {
                let of = sequence(of);
                format!("{code}: number {first} did not arrive in time, {of}")
            }
            Notice::Skipped { of, first, last } => {
                let of = sequence(of);
                format!("{code}: numbers {first} to {last} did not arrive in time, {of}")
            }
            Notice::SubscriptionRefused {
                station,
                reason,
                limit,
            } => {
                let why = means(reason.text(), reason.explain().means);
                let why = match *limit {
                    Some(limit) => why.replace("(`limit`)", &format!("(limit {})", count(limit))),
                    None => why,
                };
                let station = json::station_name(*station, &self.stations);
                format!("{code} by {station} ({why})")
            }
            Notice::TwoCounters { of } => {
                let of = sequence(of);
                format!("{code}: two processes publish with one key, {of}")
            }
            Notice::Warning { table, fill } => format!("{code}: {table} is {fill} % full"),
            _ => format!("{code}: see tidings explain"),
        }
    }

    /// Names can be reused, so the id stays.
    fn named(&self, publisher: NodeId) -> String {
        match self.names.as_ref().and_then(|names| names.get(&publisher)) {
            Some(name) => format!("{} ({publisher})", shown(name)),
            None => publisher.to_string(),
        }
    }
}

/// Advice for an unopened fact, in terms of this command's flags.
fn advice(reason: UnopenedReason, otherwise: &'static str) -> &'static str {
    match reason {
        UnopenedReason::NoGroup => {
            "narrow the filter to the topics of your group, or name its keys with --keys FILE"
        }
        UnopenedReason::UnknownPeriod => {
            "check that its publisher has the same keys file and the same time"
        }
        _ => otherwise,
    }
}

fn sequence(of: &SequenceId) -> String {
    format!("{} from {}", of.topic, of.publisher)
}

/// A code and the first clause of its meaning.
fn means(text: &str, means: &str) -> String {
    let short = explain::plain(means).split(';').next().unwrap_or_default();
    format!("{text}: {short}")
}

/// Formats `03:12:07–03:12:48 UTC, 41.2 s`, or `until 03:12:48 UTC` if the start is unknown.
fn window(from: WallMs, to: WallMs, now: u64) -> String {
    let (from, to) = (from.as_millis(), to.as_millis());
    if from == 0 {
        return format!("until {} UTC", clock(to, now));
    }
    let lasted = format::duration(Duration::from_millis(to.saturating_sub(from)));
    format!("{}–{} UTC, {lasted}", clock(from, now), clock(to, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidings::code::{CloseReason, GapReason};

    const NOON: u64 = 1_796_040_000_000;

    fn printer() -> Printer {
        Printer {
            json: false,
            signed: None,
            raw: false,
            terminal: false,
            template: Template::plain(false, false),
            stations: Vec::new(),
            filter: String::new(),
            held_proofs: None,
            names: None,
            interrupted: None,
            began: WallMs::new(NOON),
            loads_values: false,
            doubted_until: None,
            advised: BTreeSet::new(),
        }
    }

    #[test]
    fn a_meaning_is_cut_at_its_first_remark() {
        assert_eq!(means("io", "it failed; local only"), "io: it failed");
    }

    #[test]
    fn a_replay_that_is_cut_before_its_first_fact_names_no_false_time() {
        let mut printer = printer();
        let (from, reason) = (WallMs::new(0), CloseReason::Io);
        let line = printer.notice_line(&Notice::Interrupted { from, reason }, NOON);
        assert!(
            line.starts_with("interrupted before it had caught up (io"),
            "{line}"
        );
        let line = printer.notice_line(&Notice::Resumed { recovered: 11 }, NOON + 2000);
        assert_eq!(line, "resumed after 2.0 s: recovering 11");
    }

    #[test]
    fn an_interruption_that_reaches_into_an_earlier_run_claims_no_replay() {
        let (from, reason) = (WallMs::new(NOON - 1000), CloseReason::Io);
        let line = printer().notice_line(&Notice::Interrupted { from, reason }, NOON);
        assert!(line.starts_with("interrupted (io"), "{line}");
    }

    #[test]
    fn an_interruption_and_its_end_show_their_times() {
        let mut printer = printer();
        let interrupted = Notice::Interrupted {
            from: WallMs::new(NOON),
            reason: CloseReason::Io,
        };
        assert_eq!(
            printer.notice_line(&interrupted, NOON + 3000),
            format!(
                "interrupted at 12:00:00 UTC ({})",
                means("io", CloseReason::Io.explain().means)
            )
        );
        let resumed = Notice::Resumed { recovered: 20_512 };
        assert_eq!(
            printer.notice_line(&resumed, NOON + 41_000),
            "resumed after 41.0 s: recovering 20,512"
        );
        // The interruption began in an earlier run, so its length is unknown.
        assert_eq!(
            printer.notice_line(&resumed, NOON + 41_000),
            "resumed: recovering 20,512"
        );
        assert_eq!(
            printer.notice_line(&Notice::Resumed { recovered: 0 }, NOON),
            "resumed: a station carries the subscription again"
        );
    }

    #[test]
    fn a_gap_shows_its_window_and_bound() {
        let gap = |count| Notice::Gap {
            from: WallMs::new(NOON),
            to: WallMs::new(NOON + 41_200),
            reason: GapReason::Expired,
            count,
        };
        let why = format!("({})", means("expired", GapReason::Expired.explain().means));
        assert_eq!(
            printer().notice_line(&gap(Some(20_512)), NOON + 50_000),
            format!("gap 12:00:00–12:00:41 UTC, 41.2 s: up to 20,512 may be missing {why}")
        );
        assert_eq!(
            printer().notice_line(&gap(None), NOON + 50_000),
            format!("gap 12:00:00–12:00:41 UTC, 41.2 s: some may be missing {why}")
        );
        // Read on another day, after a weekend.
        assert!(
            printer()
                .notice_line(&gap(None), NOON + 3 * 86_400_000)
                .contains("2026-11-30 12:00:00–2026-11-30 12:00:41 UTC")
        );
    }

    #[test]
    fn a_window_with_an_unknown_start_shows_only_its_end() {
        let dropped = Notice::Dropped {
            reason: tidings::code::DropReason::BytesFull,
            count: 3,
            publishers: 1,
            from: WallMs::new(0),
            to: WallMs::new(NOON),
        };
        let line = printer().notice_line(&dropped, NOON + 3000);
        assert!(
            line.starts_with("dropped until 12:00:00 UTC: 3 from"),
            "{line}"
        );
    }
}
