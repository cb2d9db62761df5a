//! Hashes frames, and formats frames and notices as the lines of a trace.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use tidings::Instant;
use tidings::Notice;

use super::frame_log::FrameSummary;

/// The actor of a trace line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Name {
    Run,
    Station(usize),
    Node(usize),
    Sub(usize),
    /// The link between a node and a station.
    Link(usize, usize),
}

impl Name {
    /// Names a host by its index. Stations come first.
    pub(super) fn host(host: usize, stations: usize) -> Self {
        match host.checked_sub(stations) {
            None => Self::Station(host),
            Some(node) => Self::Node(node),
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Run => f.write_str("-"),
            Self::Station(n) => write!(f, "s{n}"),
            Self::Node(n) => write!(f, "n{n}"),
            Self::Sub(n) => write!(f, "q{n}"),
            Self::Link(from, to) => write!(f, "n{from}-s{to}"),
        }
    }
}

/// The lines of a run.
#[derive(Debug, Default)]
pub(super) struct Trace {
    wanted: bool,
    pub(super) lines: Vec<String>,
}

impl Trace {
    pub(super) fn new(wanted: bool) -> Self {
        Self {
            wanted,
            lines: Vec::new(),
        }
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.wanted
    }

    pub(super) fn line(&mut self, at: Instant, who: Name, what: fmt::Arguments<'_>) {
        if self.wanted {
            let (seconds, micros) = (at.as_micros() / 1_000_000, at.as_micros() % 1_000_000);
            let who = alloc::format!("{who}");
            self.lines
                .push(alloc::format!("{seconds:>5}.{micros:06}  {who:<7} {what}"));
        }
    }
}

/// Formats a notice briefly.
pub(super) fn describe_notice(notice: &Notice) -> String {
    match notice {
        Notice::Skipped { of, first, last } => {
            alloc::format!(
                "skipped {first}..{last} of epoch {} on {}",
                of.epoch,
                of.topic
            )
        }
        Notice::Unopened {
            of, seq, reason, ..
        } => {
            alloc::format!(
                "unopened {seq} of epoch {} on {}: {reason}",
                of.epoch,
                of.topic
            )
        }
        Notice::Gap {
            from,
            to,
            reason,
            count,
        } => {
            let (from, to) = (since_start(*from), since_start(*to));
            alloc::format!("gap {reason} from {from} to {to}, count {count:?}")
        }
        Notice::Interrupted { from, reason } => {
            alloc::format!("interrupted from {} ({reason})", since_start(*from))
        }
        Notice::Lagged {
            missed, notices, ..
        } => {
            alloc::format!("lagged, missed {missed}, notices {notices}")
        }
        Notice::Dropped { reason, count, .. } => alloc::format!("dropped {reason} {count}"),
        Notice::Restarted { of, greater } => {
            alloc::format!("restarted epoch {} (greater: {greater})", of.epoch)
        }
        Notice::Conflict {
            of,
            first,
            last,
            count,
        } => {
            alloc::format!("conflict {first}..{last} of epoch {}, {count}", of.epoch)
        }
        other => alloc::format!("{}", other.code()),
    }
}

/// Formats a wall time as seconds since the start of the run.
pub(super) fn since_start(wall: tidings::WallMs) -> String {
    let millis = wall.since(super::clock::START);
    alloc::format!("{}.{:03}", millis / 1000, millis.abs() % 1000)
}

pub(super) fn hash_frame(hash: &mut super::hash::Hash, note: &FrameSummary) {
    let words: [u64; 5] = match *note {
        FrameSummary::Event {
            id, fact, offset, ..
        } => [1, id, fact.number.into(), fact.seq, offset],
        FrameSummary::Goodbye(reason) => [2, reason.number().into(), 0, 0, 0],
        FrameSummary::Handshake => [3, 0, 0, 0, 0],
        FrameSummary::Other(_) => [4, 0, 0, 0, 0],
        FrameSummary::Ping(_) => [5, 0, 0, 0, 0],
        FrameSummary::Pong(_) => [6, 0, 0, 0, 0],
        FrameSummary::Progress {
            id,
            offset,
            behind_ms,
        } => [7, id, offset, behind_ms, 0],
        FrameSummary::Publish { id, fact, .. } => [8, id, fact.number.into(), fact.seq, fact.epoch],
        FrameSummary::Published {
            id,
            outcome,
            subscribers,
            reason,
        } => {
            let reason = reason.map_or(0, |reason| reason.number());
            [9, id, outcome.number().into(), subscribers, reason.into()]
        }
        FrameSummary::Refused { id, reason } => [10, id, reason.number().into(), 0, 0],
        FrameSummary::Skipped {
            id,
            from,
            to,
            count,
            ..
        } => [11, id, from, to, count],
        FrameSummary::Subscribe {
            id, filter, resume, ..
        } => [12, id, filter.into(), resume.into(), 0],
        FrameSummary::Subscribed { id, offset, .. } => [13, id, offset, 0, 0],
        FrameSummary::Unsubscribe { id } => [14, id, 0, 0, 0],
        FrameSummary::Forged => [15, 0, 0, 0, 0],
        FrameSummary::SignSingly { id } => [16, id, 0, 0, 0],
        FrameSummary::CaughtUp { id } => [17, id, 0, 0, 0],
        // The size of a publication depends on the key profile.
        FrameSummary::Credit { id, limits } => [18, id, limits.items, 0, 0],
        FrameSummary::Job { id, step } => [19, id, step as u64, 0, 0],
        FrameSummary::Offer { id, ask, fact } => [20, id, fact.number.into(), fact.seq, ask],
    };
    words.iter().for_each(|word| hash.word(*word));
}

pub(super) fn describe_frame(note: &FrameSummary) -> String {
    match note {
        FrameSummary::Event {
            id, fact, offset, ..
        } => {
            alloc::format!(
                "event {id}: #{} (seq {}) at {offset}",
                fact.number,
                fact.seq
            )
        }
        FrameSummary::Publish { id, fact, .. } => {
            alloc::format!("publish {id}: #{} (seq {})", fact.number, fact.seq)
        }
        FrameSummary::Published {
            id,
            outcome,
            subscribers,
            reason,
        } => match reason {
            Some(reason) => alloc::format!("published {id}: {outcome} {reason}"),
            None => alloc::format!("published {id}: {outcome} to {subscribers}"),
        },
        FrameSummary::Progress {
            id,
            offset,
            behind_ms,
        } => {
            alloc::format!("progress {id}: {offset}, behind {behind_ms} ms")
        }
        FrameSummary::Refused { id, reason } => alloc::format!("refused {id}: {reason}"),
        FrameSummary::Skipped {
            id,
            from,
            to,
            count,
            reason,
        } => {
            alloc::format!("skipped {id}: {count} {reason}, ages {from} to {to} ms")
        }
        FrameSummary::Subscribe {
            id,
            filter,
            resume,
            paced,
            ..
        } => {
            let resume = if *resume { ", resume" } else { "" };
            let paced =
                paced.map(|(pace, limits)| alloc::format!(", paced {pace:?} to {}", limits.items));
            alloc::format!(
                "subscribe {id} filter {filter}{resume}{}",
                paced.unwrap_or_default()
            )
        }
        FrameSummary::CaughtUp { id } => alloc::format!("caught_up {id}"),
        FrameSummary::Credit { id, limits } => {
            alloc::format!(
                "credit {id}: {} items, {} bytes",
                limits.items,
                limits.bytes
            )
        }
        FrameSummary::Subscribed { id, resume, offset } => {
            alloc::format!("subscribed {id} at {offset}, {resume:?}")
        }
        FrameSummary::Unsubscribe { id } => alloc::format!("unsubscribe {id}"),
        FrameSummary::Job { id, step } => alloc::format!("job {id}: {step:?}"),
        FrameSummary::Offer { id, ask, fact } => {
            alloc::format!("job_offer {id}: #{} for request {ask}", fact.number)
        }
        FrameSummary::Goodbye(reason) => alloc::format!("goodbye {reason}"),
        FrameSummary::Other(frame_type) => (*frame_type).into(),
        other => alloc::format!("{other:?}"),
    }
}
