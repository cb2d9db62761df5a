//! Logs each member that connects or disconnects, with its name and the reason.
//!
//! A whole fleet connects at once after an outage, which must not flood the log. So only
//! `MAX_LINES` changes in each `WINDOW` get a line of their own, and a summary counts the others.
//! While the windows stay that busy, the log has only their summaries.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::json;
use tidings::presence::Absence;
use tidings::{MemberConnection, MemberConnections};
use tidings_text::grouped as count;
use tracing::Level;

use super::Output;
use crate::formats::names::shown;

const MAX_LINES: u64 = 60;
const WINDOW: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct MemberLog {
    began: Instant,
    /// The changes in this window.
    changes: u64,
    was_busy: bool,
    /// The changes that await the summary, by the reason for their end. `None` counts connections.
    omitted: BTreeMap<Option<&'static str>, u64>,
}

impl MemberLog {
    pub(super) fn new() -> Self {
        Self {
            began: Instant::now(),
            changes: 0,
            was_busy: false,
            omitted: BTreeMap::new(),
        }
    }

    pub(super) fn update(&mut self, changes: MemberConnections, out: &Output) {
        for change in changes.listed {
            match self.was_busy || self.changes >= MAX_LINES {
                true => self.omit(change.end, 1),
                false => self.log(change, out),
            }
        }
        for (end, number) in changes.unlisted {
            self.omit(end, number);
        }
        if self.began.elapsed() >= WINDOW {
            self.sum_up(out);
        }
    }

    /// Logs what this window has omitted, and begins the next one.
    pub(super) fn sum_up(&mut self, out: &Output) {
        for (reason, number) in std::mem::take(&mut self.omitted) {
            let (verb, detail) = words(reason);
            let fields =
                json!({ "code": format!("member_{verb}"), "reason": reason, "count": number });
            let message = format!(
                "{} more {verb}{detail}. tidings who lists the members",
                count(number)
            );
            out.event(Level::INFO, message, fields);
        }
        (self.began, self.was_busy) = (Instant::now(), self.changes > MAX_LINES);
        self.changes = 0;
    }

    fn omit(&mut self, end: Option<Absence>, number: u64) {
        self.changes += number;
        *self.omitted.entry(end.map(Absence::text)).or_default() += number;
    }

    fn log(&mut self, change: MemberConnection, out: &Output) {
        self.changes += 1;
        let (id, reason) = (change.id, change.end.map(Absence::text));
        let (name, (verb, detail)) = (change.name.or_else(|| out.names.get(id)), words(reason));
        let mut who = match &name {
            Some(name) => format!("{} ({id})", shown(name)),
            None => id.to_string(),
        };
        who.extend(change.address.map(|address| format!(" at {address}")));
        let fields = json!({
            "code": format!("member_{verb}"), "node": id.to_string(), "name": name,
            "address": change.address, "reason": reason, "count": 1,
        });
        out.event(Level::INFO, format_args!("{who} {verb}{detail}"), fields);
    }
}

/// The verb for a change with this reason, and what follows the verb.
fn words(reason: Option<&str>) -> (&'static str, String) {
    match reason {
        None => ("connected", String::new()),
        Some(reason) => ("disconnected", format!(": {reason}")),
    }
}
