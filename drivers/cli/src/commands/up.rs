//! `tidings up`: runs everything that a private realm (a namespace of topics for members only)
//! needs, in one process and from one folder: its station (server), renewal and distributor.
//!
//! The folder has a realm's keys, settings and data. The *renewal* signs the realm's membership
//! records again before they expire, and the *distributor* gives members the keys that encrypt
//! their topics. These two are the *services*, which connect to the station as nodes.
//!
//! `run` locks and completes the folder, starts the station, saves the settings that later runs and
//! invitations need, and runs the services until a signal. A run with `--alone` is a *drill*, which
//! tries out a copy of a folder. It saves no flags, and its services use no other station.

mod ages;
mod backbone;
pub(super) mod folder;
pub(super) mod issuers;
pub(super) mod last_start;
mod listing;
mod lost_data;
mod member_log;
mod own_station;
#[cfg(unix)]
mod private_files;
mod services;
mod setup;
pub(super) mod station_file;
pub(super) mod untrusted;

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use tidings::distributor::DistributorConfig;
use tidings::internal::kept_values;
use tidings::record::Record;
use tidings::store::Retention;
use tidings::topic;
use tidings_common::files::KeyStore;
use tidings_store::{RecordStore, StateFile};
use tidings_tokio::StationServer;

use self::folder::Folder;
use self::issuers::Realm;
use self::member_log::MemberLog;
use self::own_station::OwnStation;
use self::services::{FactAges, Services};
use self::untrusted::{Untrusted, Watch};
use super::membership::{Grants, Lapses};
use super::monitor::RenewalMetrics;
use super::station::{Access, RunningStation, StationArgs};
use crate::settings::config::Config;
use crate::settings::keep::KeepKeys;
use crate::settings::prepared;
use crate::settings::station::StationPart;
use crate::startup::new_logs;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::{log, station_log};
use crate::values::{parse, realm};

const RENEW_EVERY: Duration = Duration::from_secs(60);
const KEY_STORE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
#[command(
    mut_arg("config", |arg| arg.hide(true)),
    mut_arg("reload", |arg| arg.help("On SIGHUP, read peers, trust, admission and permissions from DIR/station.toml again")),
    mut_arg("listen", |arg| arg.help("Where to listen, in this run and later ones: tls://HOST:PORT, or tcp://HOST:PORT for this host only [default: tcp://127.0.0.1:7400]")),
    mut_arg("websocket", |arg| arg.help("Also accept nodes over WebSocket, for browsers, in this run and later ones, such as on 127.0.0.1:7402")),
    mut_arg("sealed", |arg| arg.help("Refuse unsealed publications on these topics too; repeatable; a new folder then seals only them and its group [default: the whole realm]")),
    mut_arg("keep", |arg| arg.value_name("[REALM=]AGE").help("How long to keep the history of the group's realm or of another, such as 30d or forever; repeatable; a new folder needs it")),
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
    /// How long sealed history stays readable, in this run and later ones, such as 30d, or log to
    /// follow --keep [default: log in a new folder, otherwise 70m or the time of the last run]
    #[arg(long, value_name = "TIME", value_parser = KeepKeys::parse)]
    keep_keys: Option<KeepKeys>,
    /// From now on, derive the group's keys from the secret DIR/distributor.key.secret, so that any
    /// backup opens all history; new folders do, unless --keep-keys names a time
    #[arg(long)]
    derive_keys: bool,
    #[command(flatten)]
    station: StationArgs,
}

/// Runs `tidings up`.
pub(crate) async fn run(mut args: UpArgs) -> Result<Exit, Failure> {
    let folder = Folder::new(args.dir.clone());
    let config = folder.station_file();
    if args.station.config.replace(config.clone()).is_some() {
        return Err(Failure::usage(format!(
            "cannot use --config: up reads {}. put the settings there",
            config.display()
        )));
    }
    let (realm, _lock) = setup::prepare(&folder, &mut args)?;
    let mut flags = args.station.clone();
    let saved = Config::load_or_default(Some(&config))?.station;
    if !flags.alone {
        keep_ports(&mut flags, &saved);
    }
    flags.private_realm = Some(realm::name(None, &realm.group).to_owned());
    let metrics = flags.renewal.insert(RenewalMetrics::default()).clone();
    let (mut settings, mut stored) = (flags.clone().into_settings()?, Vec::new());
    let mut store = None;
    if let Some(data) = &settings.admission.data {
        let has_run = folder.operator()?.is_some_and(|it| !it.stations.is_empty());
        let kept = saved.keep.realms();
        new_logs::check_folder(&settings, &station_log(), |_, name| {
            has_run && kept.contains_key(name)
        })?;
        lost_data::check(&folder, data, &settings.keep)?;
        (store, stored) = store_revocations(&realm, data)?;
    } else {
        // The backbone has these already, so they are no news for the log.
        stored.extend(
            realm
                .issuer
                .issued()?
                .into_values()
                .map(|listed| listed.record),
        );
        flags.host = Some(backbone::host(&folder, &flags, &saved, &stored));
    }
    if !flags.alone && Untrusted::has_taken_over(&folder)? {
        flags.access = Access::closing(realm::name(None, &realm.group));
    }
    let members = MemberLog::new(&folder, &realm.issuer, flags.names.clone(), stored);

    let Some(station) = RunningStation::start_on(flags.clone(), store).await? else {
        return Ok(Exit::Done);
    };
    let server = station.server();
    settings.listen = Some(listen_text(server));
    settings.websocket.address = server.websocket_addr();
    settings.keep_keys = args.keep_keys.or(settings.keep_keys);
    add_remembered_filters(server, &mut settings.keep.keep_last);
    warn_of_open_values(&settings);
    let (local, has_backbone) = (local_address(server), settings.backbone.is_requested());
    let log_age = log_age(&realm, server, &settings);
    let ages = fact_ages(&realm, &settings, log_age);
    let greeting = match flags.alone {
        true => drill_greeting(&realm, &local, log_age.is_some()),
        false => {
            save_settings((&folder, &realm), server, &flags, (&settings, &saved))?;
            greeting(&folder, &realm, &listen_text(server))
        }
    };
    let grants = match settings.extend_grants {
        true => Grants::Extended,
        false => Grants::EndingInFolder,
    };
    let (handle, mut greeting) = (server.handle(), Some(greeting));
    // A node's stations are fixed, so the services start again when the untrusted ones change.
    let services = async {
        loop {
            let untrusted = (!flags.alone).then(|| Untrusted::of(&folder)).transpose()?;
            // A host that is down must not delay the services of another.
            let is_local = untrusted
                .as_ref()
                .is_none_or(|all| has_backbone && all.is_empty());
            let mut distributor = distributor_config(&realm, &settings, ages.sealed);
            if untrusted.as_ref().is_some_and(|all| !all.is_empty()) {
                distributor = listing::restrict(distributor, &folder)?;
            }
            let names = flags.names.clone();
            let services = Services {
                folder: &folder,
                station: OwnStation::new(&realm, handle.clone()),
                only_station: is_local.then(|| local.clone()),
                untrusted: Watch {
                    folder: &folder,
                    realm: &realm,
                    stations: untrusted,
                    own_station: handle.clone(),
                    access: flags.access.clone(),
                    names: names.clone(),
                    problem: None.into(),
                },
                ages,
                distributor,
                lapses: Lapses::new(Some(RENEW_EVERY), grants, names, metrics.clone()),
                metrics: metrics.clone(),
                greeting: &mut greeting,
            };
            services.run().await?;
            if Shutdown::is_requested() {
                return Ok::<_, Failure>(());
            }
            await_key_store(&folder);
        }
    };
    let mut result = Ok(());
    let services = async {
        tokio::select! {
            ended = services => result = ended,
            () = members.follow() => {}
        }
    };
    station.serve(services).await;
    result.map(|()| Exit::Done)
}

/// Waits for the lock of the key store, because a distributor that has just stopped may still be
/// writing its keys.
fn await_key_store(folder: &Folder) {
    let store = StateFile::new(&KeyStore::path_in(&folder.data()));
    // The next distributor explains a store that stays locked.
    drop(store.and_then(|store| store.lock(KEY_STORE_TIMEOUT)));
}

/// Saves what later runs and invitations need to know of this run's `settings`.
fn save_settings(
    (folder, realm): (&Folder, &Realm),
    server: &StationServer,
    flags: &StationArgs,
    (settings, saved): (&StationPart, &StationPart),
) -> Result<(), Failure> {
    let warn = |failure: Failure| log(format_args!("warning: {failure}"));
    let has_backbone = settings.backbone.is_requested();
    if !prepared::is_read_only(&folder.station_file()) {
        if has_backbone {
            station_file::save_backbone(folder, &settings.backbone, &saved.backbone)?;
        }
        if settings.listen_address() != saved.listen_address() {
            station_file::save_listen(folder, &listen_text(server)).unwrap_or_else(warn);
        }
        if settings.websocket != saved.websocket {
            station_file::save_websocket(folder, &settings.websocket).unwrap_or_else(warn);
        }
        station_file::save_flags(folder, flags, saved).unwrap_or_else(warn);
        station_file::save_keep_last(folder, flags, saved).unwrap_or_else(warn);
        station_file::save_keep_keys(folder, settings.keep_keys, saved).unwrap_or_else(warn);
    }
    let logs = server.status().kept;
    last_start::note(folder, settings, retention(realm, server), &logs).unwrap_or_else(warn);
    setup::save_address(folder, realm, &local_address(server), has_backbone)
}

/// The limits of the realm's log, if the station has one.
fn retention(realm: &Realm, server: &StationServer) -> Option<Retention> {
    let mut kept = server.status().kept.into_iter();
    Some(
        kept.find(|kept| kept.realm == realm.issuer.realm())?
            .retention,
    )
}

fn listen_text(server: &StationServer) -> String {
    server.address().replace(&format!("{}@", server.id()), "")
}

/// How long the station keeps the realm's publications.
fn log_age(realm: &Realm, server: &StationServer, settings: &StationPart) -> Option<Duration> {
    let name = realm::name(None, &realm.group);
    retention(realm, server)
        .map(|retention| retention.age)
        .or_else(|| settings.keep.realms().get(name).copied().flatten())
}

/// Adds the filters of kept values that only the logs remember.
fn add_remembered_filters(server: &StationServer, filters: &mut Vec<String>) {
    for log in server.status().kept {
        let remembered = server
            .handle()
            .with(|station, _| kept_values::filters(station, log.realm));
        for filter in remembered.iter().map(ToString::to_string) {
            if !filters.contains(&filter) {
                filters.push(filter);
            }
        }
    }
}

/// A reader's sources do not protect a last value, because the station keeps only the newest one.
fn warn_of_open_values(settings: &StationPart) {
    let is_open = |filter: &&String| settings.admission.permissions.lets_all_publish(filter);
    for filter in settings.keep.keep_last.iter().filter(is_open) {
        log(format_args!(
            "warning: every member may replace or clear the last values of {filter:?}. name their writers with --may-publish"
        ));
    }
}

/// How old the realm's facts can get. A last value under `keep_last` can have any age. The oldest
/// one at this station is no bound, because an untrusted station or a peer may have older ones.
fn fact_ages(realm: &Realm, settings: &StationPart, log_age: Option<Duration>) -> FactAges {
    let age_under = |prefix| {
        let mut filters = settings.keep.keep_last.iter();
        match filters.any(|filter| kept_values::reaches(filter, prefix)) {
            true => Some(Duration::MAX),
            false => log_age,
        }
    };
    FactAges {
        any: age_under(realm::name(None, &realm.group)),
        sealed: age_under(&realm.group),
    }
}

fn distributor_config(
    realm: &Realm,
    settings: &StationPart,
    sealed_age: Option<Duration>,
) -> DistributorConfig {
    let config = DistributorConfig::new(realm.issuer.realm(), realm.org())
        .extend_grants(settings.extend_grants);
    match (settings.keep_keys, sealed_age) {
        (Some(KeepKeys::For(time)), _) | (Some(KeepKeys::Log), Some(time)) => {
            config.keep_keys(time)
        }
        _ => config,
    }
}

fn greeting(folder: &Folder, realm: &Realm, listen: &str) -> String {
    format!(
        "listening on {listen}\ngroup {} is ready\nCtrl-C stops it. in another terminal:\n\n  \
         {} invite {folder} NAME\n\n",
        realm.group,
        format::program(),
    )
}

/// The greeting of a drill. It does not suggest `invite`, because the copied folder still has the
/// original's address, so that command would change the real realm.
fn drill_greeting(realm: &Realm, address: &str, has_log: bool) -> String {
    let (program, group) = (format::program(), &realm.group);
    let member = format!("--config NAME/node.toml --station {address}");
    let next = match has_log {
        true => format!(
            "to read its history as a member:\n\n  \
             {program} sub '{group}/**' {member} --from invited --since start --until-now"
        ),
        false => format!(
            "it has no history, because the folder keeps no log. to try a member's keys:\n\n  \
             {program} pub {group}/news {member} -m hello"
        ),
    };
    format!("this is a drill, and group {group} is ready\nCtrl-C stops it. {next}\n\n")
}

/// Replaces port 0 with the port of the last run, which the members' invitations name.
fn keep_ports(flags: &mut StationArgs, saved: &StationPart) {
    if let (Some(listen), Some(saved)) = (&mut flags.listen, saved.listen_address())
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

/// Stores the tombstones that were issued while the station was stopped. It would otherwise serve
/// those members until the first renewal. Returns the open store, and the records that it had.
fn store_revocations(
    realm: &Realm,
    data: &Path,
) -> Result<(Option<RecordStore>, Vec<Record>), Failure> {
    // The station's start explains a store that does not open.
    let Ok(mut store) = RecordStore::open(data) else {
        return Ok((None, Vec::new()));
    };
    let stored = store.loaded().to_vec();
    let mut tombstones = Vec::new();
    for issuer in [&realm.issuer, &realm.org_issuer] {
        issuer.recognise(&stored);
        // This verifies the other entries too, because a damaged one may have been a tombstone.
        let listed = issuer.issued()?.into_values().map(|issued| issued.record);
        tombstones.extend(listed.filter(Record::is_tombstone));
    }
    if store.preload(tombstones).is_err() {
        log("warning: revocations take effect only with the first renewal");
    }
    Ok((Some(store), stored))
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
