//! Tells the operator about refusals, gaps and rejected connections.

use std::sync::{Arc, OnceLock, Weak};

use serde_json::json;
use tidings::RefusedRequest;
use tidings::code::DiagnosticCode;
use tidings::diagnostic::Diagnostic;
use tidings_tokio::{StationServer, TlsFaults};
use tracing::Level;

use crate::terminal::format::count;
use crate::terminal::stderr::log_event;

const CLOCK_WARNING: &str = "check the clock. nothing expires by it until it has held for an hour";

/// Logs the core's diagnostics: the first of a kind at once, and then a count every 10 s.
#[derive(Clone, Default)]
pub(super) struct ReportLog(Arc<OnceLock<Weak<StationServer>>>);

impl ReportLog {
    /// Names the station that knows the request behind a refusal.
    pub(super) fn attach(&self, station: &Arc<StationServer>) {
        self.0.get_or_init(|| Arc::downgrade(station));
    }

    pub(super) fn log(&self, report: Diagnostic) {
        let what = match report.code {
            DiagnosticCode::HandshakeFailed => "handshake refused or failed",
            DiagnosticCode::RegistrationRefused => "subscription refused",
            DiagnosticCode::DeliveryGap => "gap reported to subscribers",
            DiagnosticCode::DeliveryInterrupted => "service interrupted",
            DiagnosticCode::DeliveryResumed => "service resumed",
            DiagnosticCode::FactsDropped => "publication not admitted",
            DiagnosticCode::RecordRefused => "record refused or not stored",
            DiagnosticCode::NearLimit if report.reason == "slow_subscriber" => {
                "publishers wait for a subscriber"
            }
            DiagnosticCode::NearLimit => "limit nearly reached",
            DiagnosticCode::ClockJumped if !report.reason.is_empty() => CLOCK_WARNING,
            _ => return,
        };
        let station = self.0.get().and_then(Weak::upgrade);
        let request = station.and_then(|station| {
            let handle = station.handle();
            handle.with(|station, _| station.reported_refusal(report.code).cloned())
        });
        // If its target is enabled, the driver has logged the report, but not the request.
        if request.is_some() || !tracing::enabled!(target: "tidings::report", Level::WARN) {
            log_repeated(report.code, what, report.count, report.reason, request);
        }
    }
}

/// Logs the connections that never became links.
#[derive(Default)]
pub(super) struct ConnectionLog {
    logged: TlsFaults,
}

impl ConnectionLog {
    pub(super) fn update(&mut self, station: &StationServer) {
        for rejected in std::iter::from_fn(|| station.rejected_connections()) {
            let fields = json!({
                "code": "connection_rejected",
                "reason": rejected.limit.text(),
                "count": rejected.count,
                "address": rejected.last.to_string(),
            });
            log_event(Level::WARN, rejected, fields);
        }
        let faults = station.tls_faults();
        for (fault, total) in faults.iter() {
            log_repeated(
                DiagnosticCode::HandshakeFailed,
                "TLS handshake refused or failed",
                total - self.logged.of(fault),
                fault.text(),
                None,
            );
        }
        self.logged = faults;
    }
}

fn log_repeated(
    code: DiagnosticCode,
    what: &str,
    times: u64,
    reason: &str,
    request: Option<RefusedRequest>,
) {
    let mut message = match times {
        0 => return,
        1 => format!("{what}: {reason}"),
        _ => format!("{what} {} times, most recently: {reason}", count(times)),
    };
    let level = match code {
        DiagnosticCode::DeliveryResumed => Level::INFO,
        _ => Level::WARN,
    };
    let mut fields = json!({ "code": code.text(), "reason": reason, "count": times });
    if let Some(request) = request {
        message += &format!("; node {}", request.node);
        fields["node"] = request.node.to_string().into();
        if let Some(address) = request.address {
            message += &format!(" at {address}");
            fields["address"] = address.to_string().into();
        }
        if let Some(topic) = request.topic {
            message += &format!(", topic {topic:?}");
            fields["topic"] = topic.into();
        }
    }
    log_event(level, message, fields);
}
