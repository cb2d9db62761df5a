//! `tidings up`: runs the station, the renewal and the distributor of one folder.

pub(super) mod folder;
mod member_log;
mod setup;
mod station_file;
mod terms;

use std::fs;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use tidings::distributor::DistributorConfig;
use tidings::record::Record;
use tidings::{RecordWrites, topic};
use tidings_common::{ListenAddress, RecordStore};
use tidings_tokio::{StationHandle, StationServer};

use self::folder::{Folder, Realm};
use self::member_log::MemberLog;
use super::distributor::Service;
use super::membership::{Grants, Lapses, Renewal, Terms};
use super::monitor::RenewalMetrics;
use super::station::{RunningStation, StationArgs};
use crate::settings::config::Config;
use crate::settings::keep::{KeepKeys, age_text};
use crate::settings::node_args::NodeArgs;
use crate::settings::station::StationPart;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::{parse, realm};

const RENEW_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
#[command(
    mut_arg("config", |arg| arg.hide(true)),
    mut_arg("reload", |arg| arg.help("On SIGHUP, read peers, trust, admission and permissions from DIR/station.toml again")),
    mut_arg("listen", |arg| arg.help("Where to listen, in this run and later ones: tls://HOST:PORT, or tcp://HOST:PORT for this host only [default: tcp://127.0.0.1:7400]")),
    mut_arg("websocket", |arg| arg.help("Also accept nodes over WebSocket, for browsers, in this run and later ones, such as on 127.0.0.1:7402")),
    mut_arg("key", |arg| arg.help("The station's key file [default: DIR/station.key]")),
    mut_arg("admit", |arg| arg.help("Who may subscribe and publish in a realm, or in all others; repeatable [default: members in the group's realm, and none elsewhere]"))
)]
pub(crate) struct UpArgs {
    /// The folder for keys, settings and data; created if missing
    #[arg(value_parser = parse::path_flag())]
    dir: PathBuf,
    /// The sealed group, as REALM/ORGANISATION, such as demo/acme; only a new folder needs it
    #[arg(long, value_name = "PREFIX", value_parser = parse_group)]
    group: Option<String>,
    /// How long sealed history stays readable, such as 30d, or log to follow --keep [default: log
    /// in a new folder, otherwise an hour or the time of the last run]
    #[arg(long, value_name = "TIME", value_parser = KeepKeys::parse)]
    keep_keys: Option<KeepKeys>,
    /// From now on, issue terms in a folder of an earlier release, so that --from invited accepts
    /// the earlier facts of former members and shows names; new folders have terms
    #[arg(long)]
    terms: bool,
    #[command(flatten)]
    station: StationArgs,
}

/// Runs `tidings up`.
pub(crate) async fn run(args: UpArgs) -> Result<Exit, Failure> {
    let (folder, mut flags) = (Folder::new(args.dir), args.station);
    let config = folder.station_file();
    if flags.config.replace(config.clone()).is_some() {
        return Err(Failure::usage(format!(
            "cannot use --config: up reads {}. put the settings there",
            config.display()
        )));
    }
    let (realm, _lock) = setup::prepare(&folder, args.group.as_deref())?;
    let saved = Config::load_or_default(Some(&config))?.station;
    if args.terms {
        Terms::enable(&realm.issuer, &folder.names())?;
    }
    keep_ports(&mut flags, &saved);
    flags.private_realm = Some(realm::name(None, &realm.group).to_owned());
    let metrics = flags.renewal.insert(RenewalMetrics::default()).clone();
    let (settings, mut stored) = (flags.clone().into_settings()?, Vec::new());
    if let Some(data) = &settings.admission.data {
        warn_if_records_are_lost(&folder, data);
        stored = store_revocations(&realm, data)?;
    }
    let members = MemberLog::new(&folder, &realm.issuer, flags.names.clone(), stored);

    let Some(station) = RunningStation::start(flags.clone()).await? else {
        return Ok(Exit::Done);
    };
    let server = station.server();
    let listen = server.address().replace(&format!("{}@", server.id()), "");
    if ListenAddress::parse(&listen).ok() != listen_address(&saved) {
        station_file::save_listen(&folder, &listen)?;
    }
    let mut websocket = settings.websocket.clone();
    websocket.address = server.websocket_addr();
    if websocket != saved.websocket {
        station_file::save_websocket(&folder, &websocket)?;
    }
    if let Err(failure) = station_file::save_flags(&folder, &flags, &saved) {
        log(format_args!("warning: {failure}"));
    }
    setup::save_address(&folder, &realm, &local_address(server))?;
    let log_age = log_age(&realm, server, &settings);
    let config = distributor_config(&realm, &settings, args.keep_keys, log_age);
    let grants = match settings.extend_grants {
        true => Grants::Extended,
        false => Grants::EndingInFolder,
    };
    let lapses = Lapses::new(Some(RENEW_EVERY), grants, flags.names, metrics);
    let (mut result, handle) = (Ok(()), server.handle());
    let services = async {
        tokio::select! {
            ended = run_services(&folder, &realm, (&handle, &listen), (config, log_age), lapses) => result = ended,
            () = members.follow() => {}
        }
    };
    station.serve(services).await;
    result.map(|()| Exit::Done)
}

/// How long the station keeps the realm's publications.
fn log_age(realm: &Realm, server: &StationServer, settings: &StationPart) -> Option<Duration> {
    let mut kept = server.status().kept.into_iter();
    let kept = kept.find(|kept| kept.realm == realm.issuer.realm());
    let name = realm::name(None, &realm.group);
    kept.map(|kept| kept.retention.age)
        .or_else(|| settings.keep.realms().get(name).copied().flatten())
}

fn distributor_config(
    realm: &Realm,
    settings: &StationPart,
    keep_keys: Option<KeepKeys>,
    log_age: Option<Duration>,
) -> DistributorConfig {
    let config = DistributorConfig::new(realm.issuer.realm(), realm.org())
        .extend_grants(settings.extend_grants);
    match (keep_keys.or(settings.keep_keys), log_age) {
        (Some(KeepKeys::For(time)), _) | (Some(KeepKeys::Log), Some(time)) => {
            config.keep_keys(time)
        }
        _ => config,
    }
}

/// Runs the renewal and the distributor until a signal.
async fn run_services(
    folder: &Folder,
    realm: &Realm,
    (station, listen): (&StationHandle, &str),
    (config, log_age): (DistributorConfig, Option<Duration>),
    lapses: Lapses,
) -> Result<(), Failure> {
    let mut greeting = Some(greeting(folder, realm, listen));
    let node = |key| {
        let mut args = NodeArgs {
            config: Some(folder.operator_file()),
            key,
            ..NodeArgs::default()
        };
        args.apply_config().map(|()| args)
    };
    let issuers = vec![&realm.issuer, &realm.org_issuer];
    let follow_station = || {
        terms::adopt(realm, station).unwrap_or_else(log);
        terms::horizon(realm, station, log_age)
    };
    terms::warn_if_file_is_lost(folder, realm, station);
    let mut renewal = Renewal::start(issuers, node(None)?, lapses)?;
    // The distributor needs its delegation at the station.
    Shutdown::cancels(renewal.round(follow_station())).await;
    let (node, data) = (node(Some(folder.distributor_key()))?, folder.data());
    let mut distributor = Service::start(config, &node, None, Some(&data))?;
    if let Some((facts, keys)) = log_age.zip(distributor.keeps_keys_for())
        && facts > keys
    {
        log(format_args!(
            "warning: sealed facts are kept for {}, but their keys only for {}. set keep_keys = \"log\" in {}",
            age_text(facts),
            age_text(keys),
            folder.station_file().display(),
        ));
    }
    // If this fails, the distributor logs why it is not ready, and keeps trying.
    Shutdown::cancels(distributor.connected(&node)).await;
    // The services keep running if standard output is closed.
    let greet = || drop(greeting.take().map(|text| print(&text)));
    // After a sleep of a month, the services' own records are too old for a renewal.
    let prepare = || {
        setup::endorse_services(folder, realm).unwrap_or_else(log);
        follow_station()
    };
    Shutdown::cancels(async { tokio::join!(renewal.repeat(prepare), distributor.watch(greet)) })
        .await;
    tokio::join!(renewal.close(), distributor.close());
    Ok(())
}

fn greeting(folder: &Folder, realm: &Realm, listen: &str) -> String {
    format!(
        "listening on {listen}\ngroup {} is ready\nCtrl-C stops it. in another terminal:\n\n  \
         {} invite {folder} NAME\n\n",
        realm.group,
        format::program(),
    )
}

/// Replaces port 0 with the port of the last run, which the members' invitations name.
fn keep_ports(flags: &mut StationArgs, saved: &StationPart) {
    if let (Some(listen), Some(saved)) = (&mut flags.listen, listen_address(saved))
        && let Some(host) = listen.trim().strip_suffix(":0")
    {
        *listen = format!("{host}:{}", saved.socket.port());
    }
    if let (Some(address), Some(saved)) = (&mut flags.websocket.address, saved.websocket.address)
        && address.port() == 0
    {
        address.set_port(saved.port());
    }
}

fn listen_address(settings: &StationPart) -> Option<ListenAddress> {
    ListenAddress::parse(settings.listen.as_deref()?).ok()
}

/// A folder with members and without records comes from a copy that left the data folder out.
fn warn_if_records_are_lost(folder: &Folder, data: &Path) {
    let mut members = fs::read_dir(folder.members()).into_iter().flatten();
    if members.next().is_some() && !data.join("records.redb").exists() {
        log(format_args!(
            "warning: {folder} has members, but {} has no records. if this is a restored copy, later revocations are lost. revoke those members again",
            data.display(),
        ));
    }
}

/// Stores the tombstones that were issued while the station was stopped. It would otherwise serve
/// those members until the first renewal. Returns the records that the store had.
fn store_revocations(realm: &Realm, data: &Path) -> Result<Vec<Record>, Failure> {
    let mut writes = RecordWrites::default();
    writes.put = realm.issuer.tombstones()?;
    writes.put.extend(realm.org_issuer.tombstones()?);
    // The station's start explains a store that does not open.
    let Ok(mut store) = RecordStore::open(data) else {
        return Ok(Vec::new());
    };
    let stored = store.loaded().to_vec();
    if !writes.put.is_empty() && store.write(&writes).is_err() {
        log("warning: revocations take effect only with the first renewal");
    }
    Ok(stored)
}

/// The address at which this host reaches the station.
fn local_address(server: &StationServer) -> String {
    let bound = server.local_addr();
    let local = reachable(bound).to_string();
    server.address().replace(&bound.to_string(), &local)
}

/// Replaces an unspecified IP address with that of loopback.
pub(super) fn reachable(bound: SocketAddr) -> SocketAddr {
    let ip = match bound {
        _ if !bound.ip().is_unspecified() => return bound,
        SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    };
    SocketAddr::new(ip, bound.port())
}

/// The first two segments also appear in rules such as `REALM=members`.
fn parse_group(text: &str) -> Result<String, String> {
    let group = parse::prefix(text)?;
    let mut segments = group.split('/');
    let (Some(name), Some(org)) = (segments.next(), segments.next()) else {
        return Err(format!("add an organisation, as in {group}/acme"));
    };
    realm::parse(name)?;
    if topic::is_system(&group) || group.contains(|c: char| c.is_whitespace() || ",=".contains(c)) {
        return Err("write it without a leading _, spaces, commas and =".into());
    }
    if org.len() > 255 || topic::check_filter(&format!("{group}/**")).is_err() {
        return Err("it leaves no room for topics. choose a shorter one".into());
    }
    Ok(group)
}
