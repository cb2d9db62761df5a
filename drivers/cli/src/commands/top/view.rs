//! Draws the screen of `tidings top`. It computes rates from the last two snapshots of a station,
//! and lays them out as tables.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use bytesize::ByteSize;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout};
use ratatui::style::Stylize;
use ratatui::text::{Line, Text};
use ratatui::widgets::{Block, Borders, Row, Table};

use super::members::Selection;
use crate::commands::monitor::snapshot::Snapshot;
use crate::terminal::exit::Failure;
use crate::terminal::format::{self, count, printable};
use crate::values::names::shown;

/// The width of every column except the last, which holds a name.
const COLUMN: u16 = 11;

pub(super) struct View {
    now: Snapshot,
    /// The previous snapshot, unless the station has restarted since.
    before: Option<Snapshot>,
    /// Why the last refresh failed.
    failure: Option<Failure>,
    pub(super) members: Selection,
}

impl View {
    pub(super) fn new(now: Snapshot) -> Self {
        Self {
            now,
            before: None,
            failure: None,
            members: Selection::default(),
        }
    }

    pub(super) fn update(&mut self, snapshot: Result<Snapshot, Failure>) {
        match snapshot {
            Ok(now) => {
                let before = std::mem::replace(&mut self.now, now);
                self.failure = None;
                self.before = (before.uptime_ms < self.now.uptime_ms).then_some(before);
            }
            Err(failure) => (self.before, self.failure) = (None, Some(failure)),
        }
    }

    pub(super) fn draw(&self, frame: &mut Frame<'_>) {
        let sections = self.sections();
        let [head, body, foot] = frame.area().layout(&Layout::vertical([
            Constraint::Length(3),
            Constraint::Fill(1),
            Constraint::Length(1),
        ]));
        frame.render_widget(Text::from_iter(self.summary()), head);
        let shares = sections
            .iter()
            .map(|section| Constraint::Fill(section.rows.len().clamp(3, 8) as u16));
        for (section, area) in sections.iter().zip(&*Layout::vertical(shares).split(body)) {
            frame.render_widget(section.table(), *area);
        }
        let hint = match &self.failure {
            Some(failure) => printable(&format!("retrying: {failure}")).reversed(),
            None => "q quits".dim(),
        };
        frame.render_widget(hint, foot);
    }

    pub(super) fn to_text(&self) -> String {
        let sections: String = self.sections().iter().map(Section::to_text).collect();
        self.summary().join("\n") + "\n" + &sections
    }

    /// The growth per second from the previous snapshot's `before` to `now`.
    fn rate(&self, before: u64, now: u64) -> u64 {
        self.before.as_ref().map_or(0, |earlier| {
            now.saturating_sub(before).saturating_mul(1000)
                / (self.now.uptime_ms - earlier.uptime_ms)
        })
    }

    fn summary(&self) -> [String; 3] {
        let now = &self.now;
        let total = |of: &Snapshot, name| of.counters.get(name).copied().unwrap_or(0);
        let rate = |name| {
            self.rate(
                total(self.before.as_ref().unwrap_or(now), name),
                total(now, name),
            )
        };
        let memory = now
            .tables
            .values()
            .map(|table| table.bytes)
            .fold(0, u64::saturating_add);
        let state = if now.accepting { "up" } else { "DRAINING, up" };
        [
            format!(
                "station {:.8}, {state} {}, tables {}",
                printable(&now.id),
                millis(now.uptime_ms),
                ByteSize(memory)
            ),
            format!(
                "in {}/s ({}/s), out {}/s ({}/s)",
                count(rate("admitted")),
                ByteSize(rate("received_bytes")),
                count(rate("events")),
                ByteSize(rate("sent_bytes")),
            ),
            format!(
                "admitted {}, refused {}, skipped {}",
                count(total(now, "admitted")),
                count(total(now, "publications_refused")),
                count(total(now, "skipped")),
            ),
        ]
    }

    fn sections(&self) -> Vec<Section> {
        let mut sections = vec![self.topics(), self.links()];
        if !self.members.rows.is_empty() {
            sections.push(self.members());
        }
        if !self.now.peers.is_empty() {
            sections.push(self.peers());
        }
        if !self.now.kept.is_empty() {
            sections.push(self.kept());
        }
        sections
    }

    fn topics(&self) -> Section {
        let before = self.before.as_ref().unwrap_or(&self.now);
        let earlier: BTreeMap<_, _> = before
            .topics
            .iter()
            .map(|topic| ((&topic.realm, &topic.name), topic.published))
            .collect();
        let rated = self.now.topics.iter().map(|topic| {
            // A topic that was not listed before may be old, so it has no rate yet.
            let before = earlier.get(&(&topic.realm, &topic.name));
            (
                topic,
                before.map_or(0, |before| self.rate(*before, topic.published)),
            )
        });
        let mut topics: Vec<_> = rated.collect();
        topics.sort_by_key(|(topic, rate)| Reverse((topic.lag, *rate)));
        let rows = topics.into_iter().map(|(topic, rate)| {
            [
                count(rate),
                count(topic.lag),
                count(topic.retained),
                count(topic.subscribers),
                topic.name.clone(),
            ]
        });
        let header = [
            "per second",
            "lag",
            "retained",
            "subscribers",
            "topic or filter",
        ];
        Section::new("topics", self.now.topics_omitted, header, rows)
    }

    fn links(&self) -> Section {
        let rows = self.now.links.iter().map(|link| {
            let mut who = match (&link.role, &link.id) {
                (Some(_), Some(id)) if link.not_admitted => format!("not admitted: {id:.16}"),
                (Some(role), Some(id)) => format!("{role} {id:.16}"),
                _ => "in handshake".to_owned(),
            };
            // The id comes first, so that a long name cannot push it off the screen.
            let names = link.name.iter().chain(&link.pass_name);
            who.extend(names.map(|name| format!(" {}", shown(name))));
            let round_trip = link.round_trip_ms.map_or_else(|| "-".into(), millis);
            [
                millis(link.age_ms),
                round_trip,
                count(link.subscriptions),
                count(link.unanswered),
                who,
            ]
        });
        let header = ["age", "round trip", "filters", "unanswered", "id"];
        Section::new("links", self.now.links_omitted, header, rows)
    }

    fn members(&self) -> Section {
        let age = |time: u64| millis(format::now().saturating_sub(time));
        let rows = self.members.rows.iter().map(|member| {
            let mut who = match &member.name {
                Some(name) => shown(name).into_owned(),
                None => format!("{:.16}", member.id),
            };
            who.extend(member.address.map(|address| format!(" {}", address.ip())));
            let activity = member.activity.to_string();
            if !activity.is_empty() {
                who += &format!(", {activity}");
            }
            let stored = member.stored_today.map(|bytes| ByteSize(bytes).to_string());
            [
                member.reason.as_deref().unwrap_or("online").to_owned(),
                age(member.since),
                stored.unwrap_or_else(|| "-".into()),
                count(member.lag),
                who,
            ]
        });
        let header = [
            "state",
            "for",
            "kept today",
            "lag",
            "name, address, activity",
        ];
        Section::new("members", self.members.omitted, header, rows)
    }

    fn peers(&self) -> Section {
        let rows = self.now.peers.iter().map(|peer| {
            let state = match peer.connected {
                true => "connected",
                false => peer.last_error.as_deref().unwrap_or("connecting"),
            };
            [
                format!("{:.8}", peer.id),
                count(peer.backlog),
                state.to_owned(),
            ]
        });
        Section::new("peers", 0, ["id", "backlog", "state"], rows)
    }

    fn kept(&self) -> Section {
        let rows = self.now.kept.iter().map(|kept| {
            let commit = kept.commit_time_us.checked_div(kept.commits);
            [
                format!("{:.8}", kept.realm),
                bytesize::ByteSize(kept.bytes).to_string(),
                kept.oldest_ms.map(millis).unwrap_or_default(),
                commit
                    .map(|us| format!("{:.1} ms", us as f64 / 1000.0))
                    .unwrap_or_default(),
                if kept.writable { "ok" } else { "not writable" }.to_owned(),
            ]
        });
        let header = ["realm", "size", "oldest", "commit", "state"];
        Section::new("kept realms", 0, header, rows)
    }
}

fn millis(millis: u64) -> String {
    format::duration(Duration::from_millis(millis))
}

/// A table whose cells are escaped and padded.
struct Section {
    title: String,
    header: Vec<String>,
    rows: Vec<Vec<String>>,
}

impl Section {
    fn new<const N: usize>(
        name: &str,
        omitted: usize,
        header: [&str; N],
        rows: impl Iterator<Item = [String; N]>,
    ) -> Self {
        let pad = |(column, cell): (usize, String)| {
            let width = if column + 1 < N { COLUMN.into() } else { 0 };
            format!("{:>width$}", printable(&cell))
        };
        let cells = |row: [String; N]| row.into_iter().enumerate().map(pad).collect();
        let rows: Vec<_> = rows.map(cells).collect();
        Self {
            title: format!(
                "{name}: {}",
                count(rows.len().saturating_add(omitted) as u64)
            ),
            header: cells(header.map(String::from)),
            rows,
        }
    }

    fn table(&self) -> Table<'_> {
        let figures = std::iter::repeat_n(Constraint::Length(COLUMN), self.header.len() - 1);
        let title = Line::from(format!("{} ", self.title)).bold();
        Table::new(
            self.rows.iter().cloned().map(Row::new),
            figures.chain([Constraint::Fill(1)]),
        )
        .header(Row::new(self.header.clone()).dim())
        .column_spacing(2)
        .block(Block::new().borders(Borders::TOP).title(title))
    }

    fn to_text(&self) -> String {
        let rows = std::iter::once(&self.header).chain(&self.rows);
        let lines: String = rows.map(|row| row.join("  ") + "\n").collect();
        format!("\n{}\n{lines}", self.title)
    }
}

#[cfg(test)]
mod tests {
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;
    use crate::commands::monitor::snapshot::{Link, Topic};

    fn snapshot(uptime_ms: u64, published: u64) -> Snapshot {
        let name = "demo/\x1b[2J".to_owned();
        Snapshot {
            uptime_ms,
            counters: [("admitted".to_owned(), published)].into(),
            topics: vec![Topic {
                name,
                published,
                ..Topic::default()
            }],
            links: vec![Link {
                id: Some("4d3e".into()),
                name: Some("al\x1b[2Jice".into()),
                role: Some("node".into()),
                ..Link::default()
            }],
            ..Snapshot::default()
        }
    }

    fn screen(view: &View, width: u16, height: u16) -> String {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| view.draw(frame)).unwrap();
        let cells = terminal.backend().buffer().content().iter();
        cells.map(|cell| cell.symbol()).collect()
    }

    #[test]
    fn rates_follow_the_stations_clock_and_reset_at_a_restart() {
        let mut view = View::new(snapshot(1000, 100));
        view.update(Ok(snapshot(3000, 5100)));
        assert_eq!(screen(&view, 80, 24).matches("2,500").count(), 2);
        view.update(Ok(snapshot(500, 9000)));
        assert!(view.to_text().contains("in 0/s"));
    }

    #[test]
    fn names_are_escaped_on_screens_of_any_size() {
        let view = View::new(snapshot(0, 0));
        assert!(screen(&view, 80, 24).contains("demo/\\u{1b}[2J"));
        assert!(screen(&view, 80, 24).contains("node 4d3e al\\u{1b}[2Jice"));
        for size in [0, 1, 5, 300] {
            assert!(!screen(&view, size, size).contains('\x1b'));
        }
    }
}
