//! `tidings bench`: measures throughput and latency over real sockets. A run fails if any message
//! is missing.
//!
//! Latency compares the wall clocks of both ends. The subscriber uses five bytes of memory per
//! message.

pub(super) mod args;

use std::time::Duration;

use serde_json::{Value, json};
use tidings::{Item, Notice, Publish, Sources, Subscribe};
use tidings_common::internal::Extras;
use tidings_tokio::{Node, StationServer, Subscription};
use tokio::time::{Instant, interval, timeout};

use super::publish::{InFlight, Ledger, Unsent};
use crate::files::keyfile;
use crate::settings::node_args::NodeArgs;
use crate::startup::failure::start_failure;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format::count;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::realm;
use args::{BenchCommand, LoadArgs};

const TOPIC: &str = "bench/facts";
/// After the first fact, this much silence ends the run.
const QUIET: Duration = Duration::from_secs(10);
/// The maximum number of facts per run.
const MAX_COUNT: u64 = 100_000_000;

/// The payload: index, total count, publication time in Unix microseconds, and padding.
type Load = (u64, u64, u64, String);

/// Runs `tidings bench`.
pub(crate) async fn run(command: BenchCommand) -> Result<Exit, Failure> {
    match command {
        BenchCommand::Pair { tls, load } => pair(&load, tls).await,
        BenchCommand::Pub { load, node: args } => {
            let node = node::start_publisher(&args, args.merged(), Extras::default())?;
            if Shutdown::cancels(node::connected(&node, &args))
                .await
                .transpose()?
                .is_none()
            {
                return Ok(Exit::NoStation);
            }
            let cpu = cpu();
            let (spent, ledger) = publish(&node, &args, &load).await?;
            node::close(&node).await;
            let mut rows = vec![rate("published", ledger.published.get(), spent)];
            rows.extend(cpu_since(cpu, ledger.published.get()));
            log(ledger.line());
            show(&rows, load.json)?;
            Ok(ledger.exit())
        }
        BenchCommand::Sub { json, node: args } => {
            let node = node::start(&args)?;
            let mut facts = subscribe(&node, &args, Sources::Open)?;
            if Shutdown::cancels(node::connected(&node, &args))
                .await
                .transpose()?
                .is_none()
            {
                return Ok(Exit::NoStation);
            }
            log("waiting for tidings bench pub");
            let cpu = cpu();
            let mut measured = Measurements::default();
            measured.read(&mut facts, None).await?;
            node::close(&node).await;
            let mut rows = measured.rows();
            rows.extend(cpu_since(cpu, measured.received));
            show(&rows, json)?;
            Ok(measured.exit())
        }
    }
}

async fn pair(load: &LoadArgs, tls: bool) -> Result<Exit, Failure> {
    let stations = [station(tls).await?, station(tls).await?];
    let args = NodeArgs {
        stations: stations.iter().map(StationServer::address).collect(),
        ..NodeArgs::default()
    };
    let (publisher, reader) = (node::start(&args)?, node::start(&args)?);
    let sources = Sources::Nodes(vec![publisher.id()]);
    let mut facts = subscribe(&reader, &args, sources)?;
    node::connected(&publisher, &args).await?;
    let accepted = facts.wait_accepted(2, node::CONNECT_TIMEOUT).await;
    accepted.map_err(|error| Failure::usage(format!("cannot subscribe: {error}. try again")))?;
    let cpu = cpu();
    let mut measured = Measurements::default();
    let (published, read) = tokio::join!(
        publish(&publisher, &args, load),
        measured.read(&mut facts, Some(load.count))
    );
    let (spent, ledger) = published?;
    read?;
    let mut rows = vec![rate("published", ledger.published.get(), spent)];
    rows.extend(measured.rows());
    rows.extend(cpu_since(cpu, ledger.published.get()));
    log(ledger.line());
    show(&rows, load.json)?;
    Ok(ledger.exit().max(measured.exit()))
}

async fn station(tls: bool) -> Result<StationServer, Failure> {
    let scheme = if tls { "tls" } else { "tcp" };
    let builder = StationServer::builder(keyfile::throwaway()?)
        .listen(&format!("{scheme}://127.0.0.1:0"))
        .map_err(|error| Failure::usage(format!("cannot listen: {error}. try again")))?;
    let started = builder.start().await;
    started.map_err(|error| start_failure(&error))
}

fn subscribe(node: &Node, args: &NodeArgs, sources: Sources) -> Result<Subscription, Failure> {
    let request = Subscribe::new(realm::select(args.realm.as_deref(), TOPIC)?, TOPIC, sources);
    node.subscribe(request).map_err(|refused| {
        Failure::usage(format!("cannot subscribe to {TOPIC}: {refused}. try again"))
    })
}

#[allow(
    clippy::disallowed_types,
    reason = "latency needs microseconds from a clock that processes share"
)]
fn wall_micros() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since.map_or(0, |since| since.as_micros() as u64)
}

/// Publishes all facts and waits for their outcomes.
async fn publish(
    node: &Node,
    args: &NodeArgs,
    load: &LoadArgs,
) -> Result<(Duration, Ledger), Failure> {
    let realm = realm::select(args.realm.as_deref(), TOPIC)?;
    let began = Instant::now();
    let ledger = Ledger::new();
    let mut in_flight = InFlight::new(node, args, &ledger);
    let padding = "x".repeat(load.size as usize);
    for number in 0..load.count {
        let value = (number, load.count, wall_micros(), padding.as_str());
        let request = Publish::new(realm, TOPIC, &value)
            .map_err(|fault| Failure::usage(format!("cannot publish: {fault}. choose a --size")))?;
        let Some(sent) = Shutdown::cancels(in_flight.send(request, None)).await else {
            break;
        };
        match sent {
            Ok(()) => {}
            Err(Unsent::GaveUp(failure)) => return Err(failure),
            Err(Unsent::Refused(reason)) => {
                let line = format!("cannot publish: {reason}. try a smaller --size");
                return Err(Failure::usage(line));
            }
        }
        if number.is_multiple_of(64) {
            tokio::task::yield_now().await;
        }
    }
    in_flight.settle_all().await;
    drop(in_flight);
    Ok((began.elapsed(), ledger))
}

fn not_ours() -> Failure {
    Failure::usage(format!(
        "unexpected payload on {TOPIC}. only bench pub may publish there"
    ))
}

/// The subscriber's measurements.
#[derive(Default)]
struct Measurements {
    /// Whether each index was received.
    seen: Vec<bool>,
    latencies: Vec<u32>,
    received: u64,
    twice: u64,
    notices: u64,
    spent: Duration,
}

impl Measurements {
    /// Reads until all facts have arrived or [`QUIET`] passes without one.
    async fn read(&mut self, facts: &mut Subscription, of: Option<u64>) -> Result<(), Failure> {
        if let Some(of) = of {
            self.seen.resize(of as usize, false);
        }
        let mut began: Option<Instant> = None;
        let mut tick = interval(Duration::from_secs(1));
        let mut heard = Instant::now();
        let mut shutdown = std::pin::pin!(Shutdown::requested());
        loop {
            tokio::select! {
                biased;
                () = &mut shutdown => {
                    // Facts after the last one received may never have been published.
                    let last = self.seen.iter().rposition(|seen| *seen);
                    self.seen.truncate(last.map_or(0, |last| last + 1));
                    return Ok(());
                }
                _ = tick.tick() => {
                    if began.is_some() {
                        log(format_args!("received {}", count(self.received)));
                    }
                    if (began.is_some() || of.is_some()) && heard.elapsed() >= QUIET {
                        break;
                    }
                }
                item = facts.next() => match item {
                    Some(Item::Fact(fact)) => {
                        heard = Instant::now();
                        let began = *began.get_or_insert(heard);
                        let load: Result<Load, _> = fact.decode();
                        let (number, of, sent, _) = load.map_err(|_| not_ours())?;
                        self.take(number, of, sent);
                        self.spent = began.elapsed();
                        if self.received == self.seen.len() as u64 {
                            break;
                        }
                    }
                    Some(Item::Notice(notice)) if *notice != Notice::CaughtUp => {
                        self.notices += 1;
                        log(format_args!("notice: {}", notice.code()));
                    }
                    Some(_) => {}
                    None => break,
                },
            }
        }
        // Wait briefly for duplicates.
        while let Ok(Some(item)) = timeout(Duration::from_millis(200), facts.next()).await {
            self.twice += u64::from(matches!(item, Item::Fact(_)));
        }
        Ok(())
    }

    fn take(&mut self, number: u64, of: u64, sent: u64) {
        if self.seen.is_empty() {
            self.seen.resize(of.min(MAX_COUNT) as usize, false);
        }
        let place = usize::try_from(number).unwrap_or(usize::MAX);
        match self.seen.get_mut(place) {
            Some(seen) if !*seen => {
                *seen = true;
                self.received += 1;
                let late = wall_micros().saturating_sub(sent);
                self.latencies.push(u32::try_from(late).unwrap_or(u32::MAX));
            }
            // A duplicate, or a fact from another run.
            _ => self.twice += 1,
        }
    }

    fn missing(&self) -> u64 {
        self.seen.len() as u64 - self.received
    }

    fn rows(&mut self) -> Vec<Row> {
        self.latencies.sort_unstable();
        let at = |percent: usize| {
            let place = self.latencies.len().saturating_sub(1) * percent / 100;
            f64::from(self.latencies.get(place).copied().unwrap_or(0)) / 1000.0
        };
        vec![
            rate("received", self.received, self.spent),
            ("latency_p50", at(50), "ms"),
            ("latency_p99", at(99), "ms"),
            ("missing", self.missing() as f64, ""),
            ("twice", self.twice as f64, ""),
            ("notices", self.notices as f64, ""),
        ]
    }

    fn exit(&self) -> Exit {
        if (self.received == 0 && !Shutdown::is_requested()) || self.missing() + self.twice > 0 {
            Exit::Lost
        } else {
            Exit::Done
        }
    }
}

/// One result: name, value and unit.
type Row = (&'static str, f64, &'static str);

fn rate(name: &'static str, facts: u64, spent: Duration) -> Row {
    let seconds = spent.as_secs_f64().max(1e-6);
    (name, facts as f64 / seconds, "facts/s")
}

/// This process's CPU time per fact, if the system reports it.
fn cpu_since(before: Option<Duration>, facts: u64) -> Option<Row> {
    let spent = cpu()?.checked_sub(before?)?;
    let micros = spent.as_secs_f64() * 1e6 / facts.max(1) as f64;
    Some(("cpu", micros, "us/fact"))
}

/// User and system time so far, in steps of 10 ms.
fn cpu() -> Option<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The process name can contain spaces.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let (user, system): (u64, u64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some(Duration::from_millis(10 * (user + system)))
}

fn show(rows: &[Row], as_json: bool) -> Result<Exit, Failure> {
    if as_json {
        let figure = |(name, figure, unit): &Row| match *unit {
            "" => ((*name).to_owned(), json!(*figure as u64)),
            _ => ((*name).to_owned(), json!(figure)),
        };
        let object: serde_json::Map<String, Value> = rows.iter().map(figure).collect();
        return print(&format!("{}\n", Value::from(object)));
    }
    let mut table = String::new();
    for (name, figure, unit) in rows {
        let shown = if *figure >= 100.0 || unit.is_empty() {
            count(*figure as u64)
        } else {
            format!("{figure:.2}")
        };
        table += format!("{name:<12} {shown:>12} {unit}").trim_end();
        table.push('\n');
    }
    print(&table)
}
