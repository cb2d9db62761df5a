//! `tidings station`: runs one station until a signal stops it.

mod args;
mod dead_letters;
#[cfg(unix)]
mod open_files;
mod peers;

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::json;
use tidings::code::DiagnosticCode;
use tidings::diagnostic::Diagnostic;
use tidings_nats::Health;
use tidings_tokio::{StationServer, TlsFaults};
use tracing::Level;

use super::monitor::Monitor;
use super::monitor::snapshot::{Observed, rejected_connections};
use crate::files::keyfile;
use crate::settings::station::DEFAULT_LISTEN;
use crate::startup::node::counter;
use crate::startup::station::{key_file, start};
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::format::count;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::{log, log_event};
pub(crate) use args::StationArgs;
use dead_letters::DeadLetterLog;
use peers::PeerLog;

/// How often the station is checked for changes to log.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// Runs `tidings station`.
pub(crate) async fn run(args: StationArgs) -> Result<Exit, Failure> {
    let settings = args.into_settings()?;
    let key_file = key_file(&settings)?;
    let key_file = key_file.as_deref();
    let key = keyfile::load_or_generate(key_file)?;
    let monitor = settings.metrics.map(Monitor::bind).transpose()?;
    let mut builder = StationServer::builder(key)
        .listen(settings.listen.as_deref().unwrap_or(DEFAULT_LISTEN))
        .map_err(|error| {
            Failure::usage(format!(
                "cannot listen: {error}. the default is {DEFAULT_LISTEN}"
            ))
        })?;
    for peer in &settings.peers {
        builder = builder
            .peer(peer)
            .map_err(|error| Failure::usage(format!("cannot add a peer: {error}")))?;
    }
    if !settings.peers.is_empty() && key_file.is_none() {
        return Err(Failure::usage(
            "cannot join a mesh without --key: peers need a node id that does not change. create a key with tidings keygen FILE",
        ));
    }
    let (builder, backbone) = (builder.on_report(log_report), Health::default());
    let Some((station, records)) = start(&settings, builder, backbone.clone()).await? else {
        return Ok(Exit::Done);
    };
    let station = Arc::new(station);
    let address = address(&station);
    let program = format::program();
    keyfile::log_identity(station.id(), key_file);
    #[cfg(unix)]
    open_files::raise_limit(settings.limits.links);
    let peer_ring_items = settings.limits.peer_ring_items as u64;
    if let Some(monitor) = monitor {
        let observed = Observed {
            station: Arc::clone(&station),
            started: Instant::now(),
            records: records.clone(),
            backbone,
            peer_ring_items,
        };
        monitor.start(observed);
    }
    // The station keeps running if standard output is closed.
    print(&format!(
        "station {}\nlistening on {}\nCtrl-C stops it. in other terminals:\n\n  \
         {program} sub 'demo/**' --from open --station {address}\n\n  \
         date | {program} pub demo/hello --station {address}\n\n",
        station.id(),
        station.address().replace(&format!("{}@", station.id()), ""),
    ))?;
    let mut ticks = tokio::time::interval(LOG_INTERVAL);
    let mut logged = TlsFaults::default();
    let mut peers = PeerLog::new(&settings.peers, peer_ring_items);
    let mut dead_letters = DeadLetterLog::default();
    while !Shutdown::is_requested() {
        Shutdown::cancels(ticks.tick()).await;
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
                total - logged.of(fault),
                fault.text(),
            );
        }
        logged = faults;
        if !settings.peers.is_empty() {
            peers.update(&station.status().peers);
        }
        dead_letters.update(&station).await;
    }
    log("closing");
    let totals = totals(&station);
    station.drain().await;
    if records.is_some_and(|records| !records.is_writable()) {
        log(
            "warning: some records are not on disk, so a revoked member may return. run tidings record renew after the next start",
        );
    }
    log(totals);
    Ok(Exit::Done)
}

/// Logs refusals and gaps. The core reports the first of a kind at once, and then a count every
/// 10 s.
fn log_report(report: Diagnostic) {
    // The driver has logged the report already if its target is enabled.
    if tracing::enabled!(target: "tidings::report", Level::WARN) {
        return;
    }
    let what = match report.code {
        DiagnosticCode::HandshakeFailed => "handshake refused or failed",
        DiagnosticCode::RegistrationRefused => "subscription refused",
        DiagnosticCode::DeliveryGap => "gap reported to subscribers",
        DiagnosticCode::DeliveryInterrupted => "service interrupted",
        DiagnosticCode::DeliveryResumed => "service resumed",
        DiagnosticCode::FactsDropped => "publication not admitted",
        DiagnosticCode::RecordRefused => "record refused or not stored",
        DiagnosticCode::NearLimit => "limit nearly reached",
        _ => return,
    };
    log_repeated(report.code, what, report.count, report.reason);
}

fn log_repeated(code: DiagnosticCode, what: &str, times: u64, reason: &str) {
    let message = match times {
        0 => return,
        1 => format!("{what}: {reason}"),
        _ => format!("{what} {} times, most recently: {reason}", count(times)),
    };
    let level = match code {
        DiagnosticCode::DeliveryResumed => Level::INFO,
        _ => Level::WARN,
    };
    let fields = json!({ "code": code.text(), "reason": reason, "count": times });
    log_event(level, message, fields);
}

/// The address for nodes to use. `HOST` replaces an unspecified IP address.
fn address(station: &StationServer) -> String {
    let at = station.local_addr();
    let address = station.address();
    match at.ip().is_unspecified() {
        true => address.replace(&at.to_string(), &format!("HOST:{}", at.port())),
        false => address,
    }
}

/// Counts of failed TLS handshakes and of connections rejected at a limit, by reason.
fn rejections(station: &StationServer) -> String {
    let each: Vec<String> = rejected_connections(station)
        .into_iter()
        .filter(|(_, times)| *times > 0)
        .map(|(why, times)| format!("{} {why}", count(times)))
        .collect();
    clause("turned away", &each)
}

/// Formats counts as a part of the totals. Returns an empty string if there are none.
fn clause(label: &str, counts: &[String]) -> String {
    match counts.is_empty() {
        true => String::new(),
        false => format!("; {label} {}", counts.join(", ")),
    }
}

fn totals(station: &StationServer) -> String {
    let status = station.status();
    let counted = |name| counter(&status.counters, name);
    let faults: u64 = status.faults.iter().map(|(_, number)| number).sum();
    format!(
        "admitted {}, events {}, skipped {}, passed over {}; links {}, subscriptions {}, topics {}{}{}",
        count(counted("admitted")),
        count(counted("events")),
        count(counted("skipped")),
        count(faults),
        count(status.links.len() as u64),
        count(status.subscriptions as u64),
        count(status.topics as u64),
        rejections(station),
        clause("dead letters", &dead_letters::totals(&status)),
    )
}
