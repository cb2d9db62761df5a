//! Starts the node of a subcommand from its flags, waits for its stations, and closes it at the end
//! of the run.

use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tidings::LinkState;
use tidings::code::DiagnosticCode;
use tidings_common::NodeSettings;
use tidings_common::files::NodeConfig;
use tidings_common::internal::{Extras, first_link_while_advancing, plus_round_trips, target_with};
use tidings_common::node::{Log, Subject};
use tidings_tokio::{Node, NodeBuilder, WaitError};

use super::failure::start_failure;
use super::unreachable::{OutageLog, explain_silence, failure_cause};
use crate::settings::node_args::NodeArgs;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::logging;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// The default of `--wait` for each stage of the first connection.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The default of `--wait` for resending, and for a run that has lost all stations.
const OUTAGE_TIMEOUT: Duration = NodeConfig::RESEND_FOR;
/// How long to wait for the links to close after a signal.
pub(crate) const CLOSE_AFTER_SIGNAL: Duration = Duration::from_millis(300);

pub(crate) const SYSTEM_TOPIC: &str =
    "topics that begin with _ belong to the system. choose another";

/// Starts a node that publishes. It resends for the time of `--wait`, and with a key file it fails
/// at once if it cannot record its epochs.
pub(crate) fn start_publisher(
    args: &NodeArgs,
    config: NodeConfig,
    mut extras: Extras,
) -> Result<Node, Failure> {
    let missing = args.epoch_file().filter(|file| !file.exists());
    // With an outbox, `--wait` only limits the drain at the end.
    let resend_for = args.wait.filter(|_| config.outbox.is_none());
    extras.claims_epochs = true;
    let settings = settings(config, extras)?;
    if let Some(file) = missing {
        log(format_args!("created epoch file {}", file.display()));
    }
    start_with(settings.resend_for(resend_for.unwrap_or(OUTAGE_TIMEOUT)))
}

/// Starts a node that only reads, so that `--epochs` does not concern it.
pub(crate) fn start_reader(mut config: NodeConfig, extras: Extras) -> Result<Node, Failure> {
    config.epochs = None;
    start_with(settings(config, extras)?)
}

fn settings(config: NodeConfig, extras: Extras) -> Result<NodeSettings, Failure> {
    let settings = target_with(config, extras).settings();
    settings.map_err(|error| Failure::usage(error.to_string()))
}

/// Starts a node that fetches no group keys and writes no file.
pub(crate) fn start(args: &NodeArgs) -> Result<Node, Failure> {
    start_with(args.merged().subscriber()?)
}

/// Sends a node's warnings to the command's log, and its frames if the log shows them.
pub(crate) fn with_logs(settings: NodeSettings) -> NodeSettings {
    settings
        .log_with(log_sink())
        .configure(logging::node_frames)
}

/// The subcommands report outages and outcomes in their own words.
fn log_sink() -> Log {
    Log::to(|subject, text| {
        if matches!(
            subject,
            Subject::Grant | Subject::Keys | Subject::Outbox | Subject::Refusals
        ) {
            log(text);
        }
    })
}

pub(crate) fn start_with(settings: NodeSettings) -> Result<Node, Failure> {
    let builder = NodeBuilder::from(with_logs(settings));
    // Only a distributor gives that diagnostic a reason.
    let builder = builder.on_report(|report| {
        if report.code == DiagnosticCode::ClockJumped && !report.reason.is_empty() {
            log(format_args!(
                "warning: check the clock. no group key is erased by it until it has held for an \
                 hour: {}",
                report.reason
            ));
        } else if report.code == DiagnosticCode::NearLimit && report.reason == "kept_keys" {
            log("warning: the distributor has too many keys, and erases the oldest. shorten keep_keys");
        }
    });
    builder.start().map_err(|error| start_failure(&error))
}

/// Closes the node. A signal shortens the wait for its links.
pub(crate) async fn close(node: &Node) {
    if Shutdown::cancels(node.abort()).await.is_none() {
        tokio::time::timeout(CLOSE_AFTER_SIGNAL, node.abort())
            .await
            .ok();
    }
}

/// The result of `future`, if it is available without waiting.
pub(crate) fn ready<T>(future: impl Future<Output = T>) -> Option<T> {
    // An exhausted task budget would hide a result that is available.
    let future = std::pin::pin!(tokio::task::unconstrained(future));
    match future.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => None,
    }
}

/// The value of a named counter in a status.
pub(crate) fn counter(counters: &[(&str, u64)], name: &str) -> u64 {
    let found = counters.iter().find(|(known, _)| *known == name);
    found.map_or(0, |(_, value)| *value)
}

/// Explains why publications are out of date, and names the clock to check.
pub(crate) fn clock_advice(node: &Node, args: &NodeArgs) -> String {
    let offsets = node.status().links.into_iter().filter_map(|link| {
        Some((
            link.clock_offset_ms?,
            args.stations.get(usize::from(link.station.0))?,
        ))
    });
    let largest = offsets.max_by_key(|(offset, _)| offset.unsigned_abs());
    let now = format::utc(format::now());
    match largest.filter(|(offset, _)| offset.unsigned_abs() >= 30_000) {
        Some((offset, station)) => format!(
            "a clock is wrong: this host's clock is {} that of {station}. if it is not {now} now, set this host's clock; otherwise set the station's",
            format::clock_offset(offset.saturating_neg()),
        ),
        None => format!(
            "publications were out of date. check this host's clock, which shows {now}, and the publisher's clock and --ttl"
        ),
    }
}

/// Waits for the first station, then up to a second and two round trips for those whose dial has
/// not failed.
pub(crate) async fn connected(node: &Node, args: &NodeArgs) -> Result<(), Failure> {
    connected_within(node, args, Duration::from_secs(1)).await
}

/// Like [`connected`], with another time for the further stations.
pub(crate) async fn connected_within(
    node: &Node,
    args: &NodeArgs,
    for_others: Duration,
) -> Result<(), Failure> {
    let all = args.stations.len();
    wait_for_station(node, args, args.wait).await?;
    if all > 1 {
        let patience = plus_round_trips(node, for_others, 2);
        let deadline = tokio::time::Instant::now() + patience;
        let reached = loop {
            let links = node.status().links;
            let up = links.iter().filter(|link| link.state == LinkState::Up);
            let failed = links.iter().filter(|link| link.dial_failure.is_some());
            let up = up.count();
            if up + failed.count() >= all || deadline <= tokio::time::Instant::now() {
                break up;
            }
            // A failed dial does not end this wait.
            node.connected(up + 1, Duration::from_millis(20)).await.ok();
        };
        log_connected(reached, all);
    }
    Ok(())
}

/// Logs the count unless it repeats the last one, because a command such as `up` has several nodes.
fn log_connected(reached: usize, all: usize) {
    static LOGGED: Mutex<(usize, usize)> = Mutex::new((0, 0));
    let mut logged = LOGGED.lock().unwrap_or_else(PoisonError::into_inner);
    if std::mem::replace(&mut *logged, (reached, all)) != (reached, all) {
        log(format_args!("connected to {reached} of {all} stations"));
    }
}

/// How long a publisher resends, and waits through an outage.
pub(crate) fn outage_timeout(args: &NodeArgs) -> Duration {
    args.wait.unwrap_or(OUTAGE_TIMEOUT)
}

pub(crate) fn is_connected(node: &Node) -> bool {
    let links = node.status().links;
    links.iter().any(|link| link.state == LinkState::Up)
}

/// Waits through an outage of all stations, if there is one, and logs its start and end.
pub(crate) async fn reconnected(node: &Node, args: &NodeArgs) -> Result<(), Failure> {
    if is_connected(node) {
        return Ok(());
    }
    let (start, timeout) = (tokio::time::Instant::now(), outage_timeout(args));
    log(format_args!(
        "no station is connected. waiting up to {} for one",
        format::duration(timeout)
    ));
    tokio::select! {
        reached = wait_for_station(node, args, Some(timeout)) => reached?,
        never = OutageLog::follow(node, args) => match never {},
    }
    log(format_args!(
        "reconnected after {}",
        format::duration(start.elapsed())
    ));
    Ok(())
}

/// Whether any link has completed its handshake in this run.
pub(crate) fn has_connected(node: &Node) -> bool {
    node.status().links.iter().any(|link| link.links > 0)
}

/// Waits for a link. Without a `timeout`, it waits while connecting advances.
pub(crate) async fn wait_for_station(
    node: &Node,
    args: &NodeArgs,
    timeout: Option<Duration>,
) -> Result<(), Failure> {
    let start = tokio::time::Instant::now();
    if timeout.is_none() {
        node.until(first_link_while_advancing(node, CONNECT_TIMEOUT))
            .await;
    }
    let why = match node.connected(1, timeout.unwrap_or_default()).await {
        Ok(_) => return Ok(()),
        Err(WaitError::TimedOut { .. }) => failure_cause(node, args).unwrap_or_else(|| {
            let elapsed = Duration::from_secs(start.elapsed().as_secs());
            explain_silence(node, args, timeout.unwrap_or(elapsed))
        }),
        Err(other) => format!("{other}. try again"),
    };
    Err(Failure::new(
        Exit::NoStation,
        format!("cannot reach {}: {why}", addresses(&args.stations)),
    ))
}

fn addresses(stations: &[String]) -> String {
    match stations {
        [one] => one.clone(),
        [first, rest @ ..] => format!("{first} or {} more", rest.len()),
        [] => "a station".to_owned(),
    }
}
