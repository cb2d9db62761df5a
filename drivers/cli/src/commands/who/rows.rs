//! Formats the output of `tidings who`, as a table or as JSON. Each member gets a line that says
//! whether it is connected and since when, and a summary counts the members in each state. For the
//! operator, the line also says why the member may be silent.

use std::time::Duration;

use serde_json::{Value, json};
use tidings::NodeId;
use tidings::presence::{Absence, Member, State};

use crate::terminal::format;
use crate::values::activity::Activity;
use crate::values::names::shown;

/// A longer name shifts only its own line.
const MAX_NAME_WIDTH: usize = 32;
/// Fits a date and an age.
const SINCE_WIDTH: usize = 38;

/// One member. Rows sort by name.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Row {
    pub(super) name: Option<String>,
    pub(super) id: NodeId,
    state: &'static str,
    /// In Unix milliseconds. `None` if no station lists the member.
    since: Option<u64>,
    reason: Option<&'static str>,
    pub(super) activity: Option<Activity>,
}

impl Row {
    pub(super) fn of(member: &Member) -> Self {
        Self {
            name: member.name.clone(),
            id: member.id,
            state: member.state.text(),
            since: Some(member.since.as_millis()),
            reason: member.reason.map(Absence::text),
            activity: None,
        }
    }

    pub(super) fn removed(member: &Member) -> Self {
        Self {
            state: "removed",
            since: Some(format::now()),
            reason: None,
            ..Self::of(member)
        }
    }

    pub(super) fn unlisted(id: NodeId, name: Option<String>, reason: &'static str) -> Self {
        Self {
            name,
            id,
            state: State::Offline.text(),
            since: None,
            reason: Some(reason),
            activity: None,
        }
    }

    /// A restart makes a station forget when members left, so an unseen member always counts.
    pub(super) fn may_be_offline_for(&self, time: Duration) -> bool {
        let is_unseen = self.reason == Some(Absence::NotSeen.text());
        let is_old = self.since.is_none_or(|since| age(since) >= time);
        self.state == State::Offline.text() && (is_unseen || is_old)
    }

    fn shown_name(&self) -> String {
        format::printable(&shown(self.name.as_deref().unwrap_or("-")))
    }
}

pub(super) enum Layout {
    Json,
    Table { name_width: usize },
}

impl Layout {
    pub(super) fn new(as_json: bool, rows: &[Row]) -> Self {
        if as_json {
            return Self::Json;
        }
        let widths = rows.iter().map(|row| row.shown_name().chars().count());
        let name_width = widths.max().unwrap_or(0).min(MAX_NAME_WIDTH);
        Self::Table { name_width }
    }

    pub(super) fn line(&self, row: &Row) -> String {
        let (id, state) = (row.id.to_string(), row.state);
        let Self::Table { name_width } = *self else {
            let mut object = json!({
                "name": row.name, "id": id, "state": state, "since": row.since, "reason": row.reason,
            });
            if let (Some(object), Value::Object(more)) =
                (object.as_object_mut(), json!(row.activity))
            {
                object.extend(more);
            }
            return format::printable_json(&object.to_string()) + "\n";
        };
        let (name, reason) = (row.shown_name(), row.reason.unwrap_or("-"));
        let since = match row.since {
            Some(at) => format!("{} ({})", format::utc(at), format::duration(age(at))),
            None => "-".to_owned(),
        };
        let rest = match &row.activity {
            Some(activity) => format!("{since:SINCE_WIDTH$}  {activity}"),
            None => since,
        };
        format!("{name:name_width$}  {id:.8}  {state:7}  {reason:10}  {rest}\n")
    }
}

/// Counts the members in each state.
pub(super) fn summary(rows: &[Row]) -> String {
    let counts = [State::Online, State::Offline, State::Unknown].map(|state| {
        let count = rows.iter().filter(|row| row.state == state.text()).count();
        format!("{state} {}", format::count(count as u64))
    });
    counts.join(", ")
}

fn age(since: u64) -> Duration {
    Duration::from_millis(format::now().saturating_sub(since))
}
