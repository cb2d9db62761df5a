//! `tidings station`: runs one *station*, the server that relays publications between clients,
//! until a signal stops it.
//!
//! This file starts the station with its monitoring, logs its changes, reloads its configuration on
//! request, and drains it at the end.

mod access;
mod args;
mod drill;
#[cfg(unix)]
mod open_files;
mod reload;

use std::pin::pin;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use tidings::diagnostic::Diagnostic;
use tidings_common::station::StationLog;
use tidings_common::station::log::dead_letter_totals;
use tidings_common::station::startup::{check_logs, key_file};
use tidings_store::{RecordStore, RecordStoreHealth};
use tidings_tokio::{StationServer, StationServerBuilder};
use tracing::Level;

use super::monitor::Monitor;
use super::monitor::snapshot::{Observed, rejected_connections};
use crate::files::keyfile;
use crate::settings::station::{DEFAULT_LISTEN, StationPart};
use crate::settings::websocket;
use crate::startup::backbone::Health;
use crate::startup::node::{CLOSE_AFTER_SIGNAL, counter};
use crate::startup::station::{NO_MESH_KEY, start};
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::format::count;
use crate::terminal::signals::{Hangups, Shutdown};
use crate::terminal::stderr::{log, station_log};
pub(crate) use access::Access;
pub(crate) use args::StationArgs;
use reload::Reloader;

/// Runs `tidings station`.
pub(crate) async fn run(args: StationArgs) -> Result<Exit, Failure> {
    let Some(running) = RunningStation::start(args).await? else {
        return Ok(Exit::Done);
    };
    let (station, program) = (running.server(), format::program());
    let address = address(station);
    // The station keeps running if standard output is closed.
    print(&format!(
        "station {}\nlistening on {}\nCtrl-C stops it. in other terminals:\n\n  \
         {program} sub 'demo/**' --from open --station {address}\n\n  \
         date | {program} pub demo/hello --station {address}\n\n",
        station.id(),
        station.address().replace(&format!("{}@", station.id()), ""),
    ))?;
    running.serve(Shutdown::requested()).await;
    Ok(Exit::Done)
}

/// A station in this process, with its log, its monitoring and its reloads.
pub(crate) struct RunningStation {
    station: Arc<StationServer>,
    records: Option<RecordStoreHealth>,
    events: StationLog,
    reloader: Option<Reloader>,
}

impl RunningStation {
    /// Starts a station, which accepts nodes from now on. Returns `None` if a signal ends the wait
    /// for its backbone.
    pub(crate) async fn start(args: StationArgs) -> Result<Option<Self>, Failure> {
        Self::start_on(args, None).await
    }

    /// Like [`start`](Self::start), with the record store if the caller has opened it already.
    pub(crate) async fn start_on(
        args: StationArgs,
        opened: Option<RecordStore>,
    ) -> Result<Option<Self>, Failure> {
        let hangups = args.reload.then(Hangups::take_over);
        let mut settings = args.clone().into_settings()?;
        let configured_links = settings.limits.links;
        #[cfg(unix)]
        {
            settings.limits.links = open_files::make_room(configured_links);
        }
        let events = station_log().with_names(args.names.clone());
        // `up` has checked its logs already, because it opens the record store itself.
        if args.private_realm.is_none() {
            check_logs(&settings, args.config.as_deref(), args.alone, &events)?;
        }
        let key_file = key_file(&settings, settings.backbone.is_requested(), &events)?;
        let key = keyfile::load_or_generate(key_file.as_deref())?;
        let monitor = settings.metrics.map(Monitor::bind).transpose()?;
        let builder = with_addresses(StationServer::builder(key), &settings)?;
        if !settings.peers.is_empty() && key_file.is_none() {
            return Err(Failure::usage(NO_MESH_KEY));
        }
        let (attached, backbone) = (Arc::new(OnceLock::new()), Health::default());
        let (source, reports) = (Arc::clone(&attached), events.clone());
        let builder = builder.on_report(move |report| log_report(&reports, source.get(), report));
        settings.admission = args.access.start(&settings.admission);
        // A drill may share the original's key file, whose list of logs it must not change.
        let own_key = key_file.as_deref().filter(|_| !args.alone);
        let started = start(&settings, builder, backbone.clone(), opened, own_key);
        let Some((station, records)) = started.await? else {
            return Ok(None);
        };
        let station = Arc::new(station);
        attached.get_or_init(|| Arc::downgrade(&station));
        events.follow(&settings.peers, &settings);
        keyfile::log_identity(station.id(), key_file.is_some());
        if args.alone {
            log(
                "this is a drill: the station has no peers and no backbone, and only this host can reach it",
            );
        }
        websocket::log_address(&settings.websocket, &station);
        // A reload compares the file with these settings.
        settings.limits.links = configured_links;
        if let Some(monitor) = monitor {
            let observed = Observed {
                station: Arc::clone(&station),
                started: Instant::now(),
                records: records.clone(),
                backbone,
                limits: settings.limits.clone(),
                names: args.names.clone(),
            };
            monitor.start((observed, args.renewal.clone()));
        }
        Ok(Some(Self {
            station,
            records,
            events,
            reloader: hangups.map(|hangups| Reloader {
                hangups,
                args,
                initial: settings,
                has_key_file: key_file.is_some(),
            }),
        }))
    }

    /// The server, which knows its id and its bound address.
    pub(crate) fn server(&self) -> &StationServer {
        &self.station
    }

    /// Logs and reloads until `stop` completes. Then drains the station and logs its totals.
    pub(crate) async fn serve(mut self, stop: impl Future<Output = ()>) {
        let (station, mut stop) = (&*self.station, pin!(stop));
        let mut ticks = tokio::time::interval(StationLog::INTERVAL);
        let mut is_running = true;
        while is_running {
            tokio::select! {
                biased;
                () = &mut stop => is_running = false,
                Some(reloader) = next_reload(self.reloader.as_mut()) => {
                    if let Some(settings) = reloader.reload(station, &self.events) {
                        self.events.follow(&settings.peers, &settings);
                    }
                }
                _ = ticks.tick() => {}
            }
            station.update_log(&self.events);
        }
        self.events.flush();
        log("closing");
        let totals = totals(station);
        drain(station).await;
        if self.records.is_some_and(|records| !records.is_writable()) {
            log(
                "warning: some records are not on disk, so a revoked member may return. run tidings record renew after the next start",
            );
        }
        log(totals);
    }
}

/// Logs a diagnostic at once, with the request behind it if the `station` has started.
fn log_report(events: &StationLog, station: Option<&Weak<StationServer>>, report: Diagnostic) {
    let is_traced = tracing::enabled!(target: "tidings::report", Level::WARN);
    match station.and_then(Weak::upgrade) {
        Some(server) => {
            (server.handle()).with(|it, _| events.diagnose(report, Some(it), is_traced))
        }
        None => events.diagnose(report, None, is_traced),
    }
}

/// Drains the station. Its waits for subscribers and for the disk can add up to more than the
/// shutdown's deadline, so an urgent shutdown ends them. Acknowledged entries are on disk already.
async fn drain(station: &StationServer) {
    tokio::select! {
        () = station.drain() => {}
        () = Shutdown::urgent() => {
            tokio::time::timeout(CLOSE_AFTER_SIGNAL, station.close()).await.ok();
        }
    }
}

async fn next_reload(reloader: Option<&mut Reloader>) -> Option<&mut Reloader> {
    let reloader = reloader?;
    reloader.hangups.next().await.map(|()| reloader)
}

fn with_addresses(
    builder: StationServerBuilder,
    settings: &StationPart,
) -> Result<StationServerBuilder, Failure> {
    let builder = builder
        .websocket_of(&settings.websocket)
        .map_err(|error| Failure::usage(error.to_string()))?
        .listen(settings.listen_or_default())
        .map_err(|error| {
            Failure::usage(format!(
                "cannot listen: {error}. the default is {DEFAULT_LISTEN}"
            ))
        })?;
    let mut peers = settings.peers.iter();
    peers
        .try_fold(builder, |builder, peer| builder.peer(peer))
        .map_err(|error| Failure::usage(format!("cannot add a peer: {error}")))
}

/// The address for nodes to use. `HOST` replaces an unspecified IP address.
pub(crate) fn address(station: &StationServer) -> String {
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
        clause("dead letters", &dead_letter_totals(&status)),
    )
}
