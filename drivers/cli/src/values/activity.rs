//! Why a member is silent, in the words and the JSON fields that `tidings who`, `tidings top` and
//! the page `/members` share.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings::{MemberStatus, WallMs, presence};

use crate::terminal::format;

/// Its times are in Unix milliseconds.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Activity {
    last_fact: Option<u64>,
    /// Stands in for a `last_fact` that the station has not seen.
    no_fact_since: Option<u64>,
    pub(crate) clock_offset_ms: Option<i64>,
    pub(crate) last_refusal: Option<Refusal>,
}

#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Refusal {
    pub(crate) at: u64,
    reason: String,
    /// The member chose this text, so it is printed with escapes.
    topic: Option<String>,
}

impl Activity {
    pub(crate) fn in_view(it: presence::Activity) -> Self {
        let silence = (it.has_published, it.silent_since);
        Self::new(
            silence,
            it.clock_offset_ms,
            it.last_refusal,
            it.refused_topic,
        )
    }

    pub(crate) fn at_station(it: &MemberStatus) -> Self {
        let silence = (it.has_published, it.silent_since);
        let refusal = it.last_refusal.map(|(at, reason)| (at, reason.to_owned()));
        Self::new(
            silence,
            it.clock_offset_ms,
            refusal,
            it.refused_topic.clone(),
        )
    }

    fn new(
        (has_published, since): (bool, WallMs),
        clock_offset_ms: Option<i64>,
        refusal: Option<(WallMs, String)>,
        topic: Option<String>,
    ) -> Self {
        Self {
            last_fact: has_published.then_some(since.as_millis()),
            no_fact_since: (!has_published).then_some(since.as_millis()),
            clock_offset_ms,
            last_refusal: refusal.map(|(at, reason)| Refusal {
                at: at.as_millis(),
                reason,
                topic,
            }),
        }
    }
}

/// The causes come first, so that a narrow screen does not cut them off.
impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let now = format::now();
        let age = |at| format::duration(Duration::from_millis(now.saturating_sub(at)));
        let parts = [
            (self.clock_offset_ms)
                .map(|ms| format!("clock was {} the station", format::clock_offset(ms))),
            self.last_refusal.as_ref().map(|it| match &it.topic {
                Some(topic) => format!("{} on {topic:?} {} ago", it.reason, age(it.at)),
                None => format!("{} {} ago", it.reason, age(it.at)),
            }),
            (self.last_fact).map(|at| format!("last fact {} ago", age(at))),
            (self.no_fact_since).map(|at| format!("no fact since {}", format::clock(at, now))),
        ];
        f.write_str(&Vec::from_iter(parts.into_iter().flatten()).join(", "))
    }
}
