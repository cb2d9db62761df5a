//! Writes a station's diagnostics and rejected connections to the operator's log.
//!
//! It logs the first event of each kind at once and then only counts, so that a fault cannot flood
//! the log.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bytesize::ByteSize;
use serde_json::{Value, json};
use tidings::code::{DiagnosticCode, SubscribeRefusal};
use tidings::diagnostic::Diagnostic;
use tidings::store::Retention;
use tidings::tls::TlsFaults;
use tidings::{NodeId, RefusedRequest, Station};
use tidings_text::grouped as count;
use tracing::Level;

use super::Output;
use crate::RejectedConnections;
use crate::formats::names::{shown, some_of};
use crate::formats::times::clock_offset;
use crate::station::settings::keep::age_text;

const CLOCK_WARNING: &str =
    "check the clock. until it has held for an hour, only a full log removes entries by it";

/// How often the log sums up the members that keep trying although they are not admitted.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(3600);

/// Logs the core's diagnostics: the first of a kind at once, and then a count every 10 s.
#[derive(Debug, Default)]
pub(super) struct ReportLog {
    shut_out: ShutOut,
    logged_faults: TlsFaults,
}

/// The former members whose requests are refused. The table of names limits their number.
#[derive(Debug, Default)]
struct ShutOut {
    logged: BTreeSet<NodeId>,
    /// Those that have tried again since the last summary.
    repeating: BTreeSet<NodeId>,
    summed_up_at: Option<Instant>,
}

impl ReportLog {
    /// Returns whether a former member's refusal is left to the summary, and logs a due summary.
    fn sums_up(&mut self, node: NodeId, out: &Output) -> bool {
        let shut_out = &mut self.shut_out;
        if out.names.get(node).is_none() || shut_out.logged.insert(node) {
            return false;
        }
        shut_out.repeating.insert(node);
        if shut_out
            .summed_up_at
            .is_none_or(|at| at.elapsed() >= SUMMARY_INTERVAL)
        {
            shut_out.summed_up_at = Some(Instant::now());
            let nodes = std::mem::take(&mut shut_out.repeating).into_iter();
            let message = format!(
                "former members keep trying, such as {}. tidings top marks their links, and tidings invite --list shows why",
                some_of(nodes.map(|node| out.names.show(node))),
            );
            out.event(Level::WARN, message, json!({ "code": "not_admitted" }));
        }
        true
    }

    /// `station` knows the request behind the report. If `is_traced`, the same log has the driver's
    /// line about the report, which lacks only that request.
    pub(super) fn log(
        &mut self,
        report: Diagnostic,
        station: Option<&Station>,
        is_traced: bool,
        out: &Output,
    ) {
        let what = match report.code {
            DiagnosticCode::HandshakeFailed => "handshake refused or failed",
            DiagnosticCode::RegistrationRefused => "subscription refused",
            DiagnosticCode::DeliveryGap => "gap reported to subscribers",
            DiagnosticCode::DeliveryInterrupted => "service interrupted",
            DiagnosticCode::DeliveryResumed => "service resumed",
            DiagnosticCode::FactsDropped => "publication not admitted",
            DiagnosticCode::RecordRefused => "record refused or not stored",
            DiagnosticCode::NearLimit if report.reason == "slow_responder" => {
                "calls wait for an overloaded node"
            }
            DiagnosticCode::NearLimit if report.reason == "slow_subscriber" => {
                "publishers wait for a subscriber"
            }
            DiagnosticCode::NearLimit if report.reason == "quota_used" => {
                "a publisher is refused until midnight UTC"
            }
            DiagnosticCode::NearLimit if report.reason == "many_subscriptions" => {
                "one user has 1,000 or more subscriptions to one topic"
            }
            DiagnosticCode::NearLimit if report.reason == "kept_values" => {
                "the values of --keep-last have nearly filled their share of --keep-bytes"
            }
            DiagnosticCode::NearLimit if report.reason == "kept_values_full" => {
                "a value of --keep-last is refused until you clear others or raise --keep-bytes"
            }
            DiagnosticCode::NearLimit if report.reason == "many_calls" => {
                "one node has over 900 calls open"
            }
            DiagnosticCode::NearLimit if report.reason == "log_too_small" => {
                "a log will reach its size before its age"
            }
            DiagnosticCode::NearLimit => "limit nearly reached",
            DiagnosticCode::OnlyReaders => {
                "an anycast reached nobody, because no reader of its topic has --worker"
            }
            DiagnosticCode::NodeClock => "a node connected whose clock differs",
            DiagnosticCode::ClockJumped if !report.reason.is_empty() => CLOCK_WARNING,
            _ => return,
        };
        if let ("log_too_small" | "log_evicting" | "log_full" | "backbone_full", Some(station)) =
            (report.reason, station)
        {
            let (heaviest, need) = (station.reported_publishers(), largest_need(station));
            return log_usage(report, what, heaviest, need, out);
        }
        let request = station.and_then(|station| station.reported_refusal(report.code).cloned());
        let node = request.as_ref().map(|request| request.node);
        let is_shut_out = report.reason == SubscribeRefusal::NotAllowed.text();
        if is_shut_out && node.is_some_and(|node| self.sums_up(node, out)) {
            return;
        }
        if request.is_some() || !is_traced {
            log_repeated(report.code, what, report.count, report.reason, request, out);
        }
    }

    /// Logs the TLS handshakes that have failed since the last call.
    pub(super) fn log_faults(&mut self, faults: TlsFaults, out: &Output) {
        let (code, what) = (
            DiagnosticCode::HandshakeFailed,
            "TLS handshake refused or failed",
        );
        for (fault, total) in faults.iter() {
            let times = total.saturating_sub(self.logged_faults.of(fault));
            log_repeated(code, what, times, fault.text(), None, out);
        }
        self.logged_faults = faults;
    }
}

/// The size that a log needs beyond its limits, and those limits. One setting gives the size of
/// every log, so the largest need decides.
fn largest_need(station: &Station) -> Option<(u64, Retention)> {
    let logs = station.status().kept.into_iter();
    logs.filter_map(|log| Some((station.needed_bytes(log.realm)?, log.retention)))
        .filter(|(needed, retention)| *needed > retention.bytes)
        .max_by_key(|(needed, _)| *needed)
}

/// Logs that a log reaches its size, who fills it, and which size it needs.
fn log_usage(
    report: Diagnostic,
    what: &str,
    heaviest: &[(NodeId, u64)],
    need: Option<(u64, Retention)>,
    out: &Output,
) {
    let (mut message, mut fields) = describe(report.code, what, report.count, report.reason);
    if !heaviest.is_empty() {
        let shown = heaviest
            .iter()
            .map(|&(node, bytes)| format!("{} with {}", out.names.show(node), ByteSize(bytes)));
        message += &format!("; heaviest publishers since the start: {}", some_of(shown));
    }
    let publishers = heaviest.iter().map(|&(node, bytes)| {
            json!({ "node": node.to_string(), "name": out.names.get(node), "bytes": bytes })
        });
    fields["publishers"] = publishers.collect();
    if let Some((needed, retention)) = need {
        let time = match retention.age {
            Duration::MAX => "30 more days".to_owned(),
            age => age_text(age),
        };
        message += &format!(
            ". at its present rate, it needs {} for {time}, but may use {}. raise --keep-bytes",
            ByteSize(needed),
            ByteSize(retention.bytes)
        );
        fields["needed_bytes"] = needed.into();
    }
    out.event(Level::WARN, message, fields);
}

/// Logs connections that a limit has rejected.
pub(super) fn log_rejected(rejected: RejectedConnections, out: &Output) {
    let fields = json!({
        "code": "connection_rejected",
        "reason": rejected.limit.text(),
        "count": rejected.count,
        "address": rejected.last.to_string(),
    });
    out.event(Level::WARN, rejected, fields);
}

fn log_repeated(
    code: DiagnosticCode,
    what: &str,
    times: u64,
    reason: &str,
    request: Option<RefusedRequest>,
    out: &Output,
) {
    if times == 0 {
        return;
    }
    let (mut message, mut fields) = describe(code, what, times, reason);
    if let Some(remedy) = remedy(code, reason) {
        message += &format!(". {remedy}");
    }
    let level = match code {
        DiagnosticCode::DeliveryResumed => Level::INFO,
        _ => Level::WARN,
    };
    if let Some(request) = request {
        let names = &out.names;
        message += &format!("; node {}", names.show(request.node));
        if let Some(name) = names.get(request.node) {
            fields["name"] = name.into();
        }
        fields["node"] = request.node.to_string().into();
        if let Some(name) = request.pass_name {
            message += &format!(" with the pass of {name:?}");
            fields["pass_name"] = name.into();
        }
        if let Some(address) = request.address {
            message += &format!(" at {address}");
            fields["address"] = address.to_string().into();
        }
        if let Some(topic) = request.topic {
            message += &format!(", topic {topic:?}");
            fields["topic"] = topic.into();
        }
        if let Some((name, holders)) = request.namesakes {
            let ids = Vec::from_iter(holders.iter().map(NodeId::to_string));
            message += &format!(
                ". several members have the name {}, so no rule by name allows any of them: {}. revoke all but one by their ids",
                shown(&name),
                ids.join(", ")
            );
            (fields["name"], fields["namesakes"]) = (name.into(), ids.into());
        }
        if let Some(offset) = request.clock_offset_ms {
            message += &format!(
                " is {} this station, so its keys and facts may be refused. set the clock that is wrong",
                clock_offset(offset)
            );
            fields["clock_offset_ms"] = offset.into();
        }
    }
    out.event(level, message, fields);
}

/// The next step after the warning about a limit that a growing fleet meets.
fn remedy(code: DiagnosticCode, reason: &str) -> Option<String> {
    let also = match reason {
        "links" => ", and check the limit on open files",
        "claims_per_peer"
        | "record_bytes"
        | "subscribed_realms"
        | "subscribers_per_topic"
        | "topics" => "",
        _ => return None,
    };
    (code == DiagnosticCode::NearLimit).then(|| format!("raise station.limits.{reason}{also}"))
}

fn describe(code: DiagnosticCode, what: &str, times: u64, reason: &str) -> (String, Value) {
    let message = match times {
        1 => format!("{what}: {reason}"),
        _ => format!("{what} {} times, most recently: {reason}", count(times)),
    };
    let fields = json!({ "code": code.text(), "reason": reason, "count": times });
    (message, fields)
}
