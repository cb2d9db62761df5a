//! Formats an embedded node's events for `defmt`, the logger of microcontrollers. A publication's
//! payload stays out of the log.

use defmt::{Debug2Format, Display2Format, Format, Formatter, write};

use super::{Event, Fact, Notice, Refusal, SubscriptionId, Ticket};
use crate::NodeId;
use crate::inbound::continuity::ContinuityEvent;
use crate::inbound::lane::LaneItem;

impl Format for Event<'_> {
    fn format(&self, f: Formatter<'_>) {
        match self {
            Self::ClocksDisagree { ahead_ms } => {
                write!(f, "clocks disagree: {=i64} ms ahead", ahead_ms);
            }
            Self::Close { reason, error } => {
                let error = error.map(|error| error.text());
                write!(f, "close: {=str} {}", reason.text(), error);
            }
            Self::Dial => write!(f, "dial"),
            Self::Discarded(fault) => write!(f, "discarded: {=str}", fault.text()),
            Self::Fact(id, fact) => write!(f, "{}: {}", id, fact),
            Self::KeysWanted(which) => write!(f, "keys wanted: {}", Debug2Format(which)),
            Self::Notice(id, notice) => write!(f, "{}: {}", id, notice),
            Self::Settled {
                ticket,
                outcome,
                refusal,
            } => {
                let refusal = refusal.map(|refusal| refusal.text());
                write!(f, "{}: {=str} {}", ticket, outcome.text(), refusal);
            }
        }
    }
}

impl Format for Fact<'_> {
    fn format(&self, f: Formatter<'_>) {
        let (seq, late) = (self.seq, self.late);
        let of = Sequence(&self.publisher, self.topic);
        write!(f, "fact {=u64} of {}, late: {=bool}", seq, of, late);
    }
}

impl Format for Notice<'_> {
    fn format(&self, f: Formatter<'_>) {
        write!(f, "{=str}", self.code().text());
        match *self {
            Self::Continuity(ContinuityEvent::Gap {
                from, to, reason, ..
            }) => {
                let (from, to, reason) = (from.as_millis(), to.as_millis(), reason.text());
                write!(f, " from {=u64} to {=u64}: {=str}", from, to, reason);
            }
            Self::Continuity(ContinuityEvent::Interrupted { reason, .. }) => {
                write!(f, ": {=str}", reason.text());
            }
            Self::Continuity(ContinuityEvent::Resumed { recovered }) => {
                write!(f, " with {=u64}", recovered);
            }
            Self::Dropped(drops) => write!(f, " {=u64}: {=str}", drops.count, drops.reason.text()),
            Self::Refused(reason) => write!(f, ": {=str}", reason.text()),
            Self::Sequence {
                publisher,
                topic,
                item,
            } => {
                if let LaneItem::Skipped { first, last, .. }
                | LaneItem::Conflict { first, last, .. } = item
                {
                    write!(f, " {=u64} to {=u64}", first, last);
                }
                write!(f, " of {}", Sequence(&publisher, topic));
            }
            Self::Unopened {
                publisher,
                topic,
                seq,
                reason,
                ..
            } => {
                let of = Sequence(&publisher, topic);
                write!(f, " {=u64} of {}: {=str}", seq, of, reason.text());
            }
        }
    }
}

impl Format for Refusal {
    fn format(&self, f: Formatter<'_>) {
        Display2Format(self).format(f);
    }
}

impl Format for SubscriptionId {
    fn format(&self, f: Formatter<'_>) {
        write!(f, "subscription {=u32}", self.0);
    }
}

impl Format for Ticket {
    fn format(&self, f: Formatter<'_>) {
        write!(f, "ticket {=u64}", self.0);
    }
}

/// A publisher and a topic. The topic comes from a peer, so it is escaped.
struct Sequence<'a>(&'a NodeId, &'a str);

impl Format for Sequence<'_> {
    fn format(&self, f: Formatter<'_>) {
        let (publisher, topic) = (Display2Format(self.0), self.1.as_bytes());
        write!(f, "{} on {=[u8]:a}", publisher, topic);
    }
}
