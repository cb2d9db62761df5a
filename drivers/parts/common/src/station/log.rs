//! `StationLog`, which turns a station's diagnostics and changes into lines for its operator.
//!
//! Each part watches one subject and limits its own lines, so that a fault cannot flood the log.
//! The log's lock is taken inside the station's, and never the other way round.

mod dead_letters;
mod members;
mod names;
mod peers;
mod reasons;
mod reports;

use std::fmt::{self, Display};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidings::diagnostic::Diagnostic;
use tidings::station_endpoint::Report;
use tidings::tls::TlsFaults;
use tidings::{Station, StationEndpoint};
use tracing::Level;

use self::dead_letters::DeadLetterLog;
pub use self::dead_letters::totals as dead_letter_totals;
use self::members::MemberLog;
pub use self::names::Names;
use self::peers::PeerLog;
pub use self::reasons::MESH;
use self::reports::{ReportLog, log_rejected};
use super::settings::StationTable;
use crate::RejectedConnections;
use crate::formats::names::printable;
use crate::report::contain_panic;

/// The operator's log of one station, with the lines that `tidings station` writes.
///
/// It says when a peer fails or returns, when a member connects or leaves, whose request was
/// refused and why, and who fills a log. It reports the first event of a kind, and then counts. It
/// takes the station's dead letters and member connections, so do not read those yourself.
///
/// A line names a setting by the command's flag, so `--keep-bytes` stands for the key `keep_bytes`.
/// Clones share one log.
#[derive(Clone, Debug)]
pub struct StationLog {
    out: Output,
    parts: Arc<Mutex<Parts>>,
}

#[derive(Debug)]
struct Parts {
    reports: ReportLog,
    peers: PeerLog,
    members: MemberLog,
    dead_letters: DeadLetterLog,
    /// The diagnostics that wait for the next update, at most one for each code.
    deferred: Vec<Diagnostic>,
    updated_at: Option<Instant>,
}

impl StationLog {
    /// How often a log should be updated.
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// A log that passes each entry to `write`. That function may run under the station's lock, so
    /// it should not block, and must call neither the station nor this log.
    pub fn new(write: impl Fn(LogEntry) + Send + Sync + 'static) -> Self {
        let parts = Parts {
            reports: ReportLog::default(),
            peers: PeerLog::new(),
            members: MemberLog::new(),
            dead_letters: DeadLetterLog::default(),
            deferred: Vec::new(),
            updated_at: None,
        };
        let (write, names) = (Arc::new(write), Names::default());
        Self {
            out: Output { write, names },
            parts: Arc::new(Mutex::new(parts)),
        }
    }

    /// Logs an endpoint's `Step::Report`, with the node and the topic behind it.
    pub fn report(&self, station: &StationEndpoint, report: Report) {
        let (code, address) = match report {
            Report::Diagnostic(it) => return self.diagnose(it, Some(station.station()), false),
            Report::Rejected(rejected) => return log_rejected(rejected, &self.out),
            Report::CrowdedAddress(address) => ("near_limit", Some(address)),
            Report::NotLoopback(address) => ("connection_rejected", Some(address)),
            _ => ("", None),
        };
        let fields = json!({ "code": code, "address": address });
        self.out.event(Level::WARN, report, fields);
    }

    /// Logs what has changed at an endpoint's peers, members and connections. Call it before each
    /// wait, and wait no longer than the result. It does its work at most once a second.
    pub fn update(&self, station: &mut StationEndpoint) -> Duration {
        let age = self.parts().updated_at.map(|at| at.elapsed());
        if let Some(age) = age.filter(|age| *age < Self::INTERVAL) {
            return Self::INTERVAL - age;
        }
        let faults = station.tls_faults();
        self.update_station(station.station_mut(), faults, Vec::new());
        Self::INTERVAL
    }

    /// Logs the count of the members' changes that have had no line yet. Call it before you stop.
    pub fn flush(&self) {
        self.parts().members.sum_up(&self.out);
    }

    /// Keeps a diagnostic for a server's next `update_log`, which adds the node and the topic. Call
    /// it from [`on_report`](crate::StationSettings::on_report), unless your settings come from a
    /// [`StationFile`](super::StationFile), which does that.
    pub fn defer(&self, mut report: Diagnostic) {
        let deferred = &mut self.parts().deferred;
        if let Some(index) = deferred.iter().position(|old| old.code == report.code) {
            report.count += deferred.remove(index).count;
        }
        deferred.push(report);
    }

    fn parts(&self) -> MutexGuard<'_, Parts> {
        self.parts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The calls of our drivers, of the command and of `StationFile`.
#[doc(hidden)]
impl StationLog {
    #[must_use]
    pub fn with_names(mut self, names: Names) -> Self {
        self.out.names = names;
        self
    }

    /// Takes over the peers' addresses and the rules in force.
    pub fn follow(&self, peers: &[String], settings: &StationTable) {
        let is_restrictive = settings.admission.is_restrictive();
        self.parts().peers.follow(peers, is_restrictive);
    }

    /// If `is_traced`, the same log has the driver's line about the report.
    pub fn diagnose(&self, report: Diagnostic, station: Option<&Station>, is_traced: bool) {
        let parts = &mut *self.parts();
        // The next update logs the state of that peer.
        parts.peers.may_have_more |= report.station.is_some();
        parts.reports.log(report, station, is_traced, &self.out);
    }

    pub fn update_station(
        &self,
        station: &mut Station,
        faults: TlsFaults,
        rejected: Vec<RejectedConnections>,
    ) {
        let (out, deferred) = (&self.out, std::mem::take(&mut self.parts().deferred));
        for report in deferred {
            self.diagnose(report, Some(station), false);
        }
        rejected.into_iter().for_each(|it| log_rejected(it, out));
        let parts = &mut *self.parts();
        parts.reports.log_faults(faults, out);
        parts.peers.update(station, out);
        parts.members.update(station.take_member_connections(), out);
        parts.dead_letters.update(station, out);
        parts.updated_at = Some(Instant::now());
    }

    /// Logs a line of the start, which has no fields.
    pub(super) fn note(&self, line: impl Display) {
        let line = line.to_string();
        let level = match line.starts_with("warning: ") {
            true => Level::WARN,
            false => Level::INFO,
        };
        self.out.event(level, line, Value::Null);
    }

    pub(super) fn reloaded(&self, withdrawn: usize) {
        let message = format!("reloaded: subscriptions withdrawn {withdrawn}");
        let fields = json!({ "code": "reloaded", "withdrawn": withdrawn });
        self.out.event(Level::INFO, message, fields);
    }

    pub fn restart_needed(&self, keys: &[String]) {
        if !keys.is_empty() {
            let message = format!("restart the station to apply {}", keys.join(", "));
            let fields = json!({ "code": "restart_needed", "settings": keys });
            self.out.event(Level::WARN, message, fields);
        }
    }

    pub fn reload_failed(&self, why: impl Display) {
        let message = format!("reload failed, and nothing has changed: {why}");
        (self.out).event(Level::ERROR, message, json!({ "code": "reload_failed" }));
    }
}

/// Where the parts write their lines, and the names by which they call nodes.
#[derive(Clone)]
struct Output {
    write: Arc<dyn Fn(LogEntry) + Send + Sync>,
    names: Names,
}

impl Output {
    fn event(&self, level: Level, message: impl Display, fields: Value) {
        let message = message.to_string();
        contain_panic("log", || {
            (self.write)(LogEntry {
                level,
                message,
                fields,
            })
        });
    }
}

impl fmt::Debug for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Output").finish_non_exhaustive()
    }
}

/// One line of a [`StationLog`]. It displays as that line, with its control characters escaped.
#[derive(Clone, Debug)]
pub struct LogEntry {
    level: Level,
    message: String,
    fields: Value,
}

impl LogEntry {
    /// Whether the operator should act or look.
    pub fn is_warning(&self) -> bool {
        self.level != Level::INFO
    }

    /// A field that `tidings station --log-format json` gives this event, such as `code`, `reason`,
    /// `node`, `address` or `topic`. The lines of a start have none. Escape it before printing.
    pub fn field(&self, name: &str) -> Option<String> {
        match self.fields.get(name)? {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            other => Some(other.to_string()),
        }
    }

    #[doc(hidden)]
    pub fn into_parts(self) -> (Level, String, Value) {
        (self.level, self.message, self.fields)
    }
}

impl Display for LogEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&printable(&self.message))
    }
}
