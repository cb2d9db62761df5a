//! `StationFile`, which turns a `station.toml` into the settings of a station in a program.

use std::path::{Path, PathBuf};

use tidings::crypto::SecretKey;
use tidings::station_endpoint::Settings;
use tidings::{AccessRules, ConfigError, StationConfig};
use tidings_store::Stores;

use super::settings::websocket::WebSocketSettings;
use super::settings::{StationTable, deployment, restart};
use super::{StationLog, startup};
use crate::files::load_key;
use crate::formats::FileError;
use crate::formats::readers::report_error;
use crate::formats::tomlfile::{self, Context, Section};
use crate::{AddressError, ListenAddress, PeerAddress, PeerTable, StationSettings, random};

/// The keys that only the command reads, each with the next step.
const COMMAND_KEYS: [(&str, &str); 6] = [
    ("backbone", "a program uses tidings-nats"),
    ("extend_grants", "it is for tidings up"),
    ("keep_keys", "it is for tidings up"),
    ("mesh_name", "a program sets it in its StationConfig"),
    ("metrics", "a program reads Station::status"),
    ("peers", "a program calls StationFile::peer"),
];

/// A checked `station.toml`, with the keys that `tidings invite --untrusted` writes.
///
/// Those are the address, the key, the data folder, the access rules, the kept realms, the limits
/// and the WebSocket listener. They mean what they mean to `tidings station`, which can take over
/// the folder at any time. Any other key is an error, so no setting is ignored.
#[derive(Debug)]
pub struct StationFile {
    path: PathBuf,
    table: StationTable,
    listen: ListenAddress,
    peers: Vec<(String, PeerAddress)>,
}

impl StationFile {
    /// Reads and checks the file, and changes nothing on disk. Paths are relative to its folder.
    ///
    /// # Errors
    /// The file cannot be read, or has an unknown key or a setting with which the station cannot
    /// start. The message names the line and the key.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, FileError> {
        let path = path.as_ref();
        let folder = path.parent().unwrap_or_else(|| Path::new(""));
        let table = tomlfile::read_config(path).and_then(|text| {
            tomlfile::parse(path, &text, |top, context| {
                top.require("station", context);
                let section = top.section("station", context);
                section.map(|it| read(it, folder, context))
            })
        });
        let table = table.map_err(|faults| FileError::new(tomlfile::first(&faults)))?;
        let table = table.unwrap_or_default();
        Ok(Self {
            listen: ListenAddress::parse(table.listen_or_default()).map_err(unusable)?,
            path: path.to_owned(),
            table,
            peers: Vec::new(),
        })
    }

    /// Adds a peer, as [`StationSettings::peer`] does. The log then names it with its address.
    ///
    /// # Errors
    /// The address is malformed, has no node id, uses plain TCP beyond loopback, or repeats a peer.
    pub fn peer(mut self, address: &str) -> Result<Self, AddressError> {
        let peer = PeerAddress::parse(address)?;
        let earlier = Vec::from_iter(self.peers.iter().map(|(_, it)| it.address.clone()));
        peer.address.is_none_of(&earlier)?;
        self.peers.push((address.to_owned(), peer));
        Ok(self)
    }

    /// Where the station listens. The driver of an endpoint binds this address itself.
    pub fn listen(&self) -> ListenAddress {
        self.listen
    }

    /// Opens the key and the stores, and returns the settings for a
    /// [`StationEndpoint`](tidings::StationEndpoint). [Start](Stores::start) the stores beside it.
    ///
    /// `log` gets a line about each kept realm, and a warning if a lower limit removes entries.
    ///
    /// # Errors
    /// The key or the data folder cannot be used, a new log has no age, or a peer has another
    /// transport. A WebSocket listener is an error too, because only the tokio driver has one.
    pub fn endpoint_settings(&self, log: &StationLog) -> Result<(Settings, Stores), FileError> {
        self.refuse_websocket()?;
        let ((key, configure), mut stores) = (self.open(log)?, Stores::default());
        let mut settings = Settings::new(key)
            .configure(|config| configure(config, &mut stores))
            .connection_limits(self.table.connection_limits)
            .random_source(random::fresh_bytes);
        if !self.listen.secure {
            settings = settings.plain();
        }
        for (_, peer) in &self.peers {
            let (host, port) = peer.address.host_and_port();
            settings = settings.peer(peer.id(), host, port);
        }
        Ok((settings, stores))
    }

    /// Like [`endpoint_settings`](Self::endpoint_settings), for a `StationServer` of tokio or mio,
    /// which runs the stores itself. Start it with `start`, and call its `update_log` every second.
    ///
    /// The settings pass their diagnostics to `log`, unless you replace their
    /// [callback](StationSettings::on_report).
    ///
    /// # Errors
    /// As for `endpoint_settings`. With a WebSocket listener, call tokio's
    /// `StationServerBuilder::from_file` instead.
    pub fn settings(&self, log: &StationLog) -> Result<StationSettings, FileError> {
        self.refuse_websocket()?;
        self.settings_without_websocket(log)
    }

    /// Reads the file again, and passes its access rules to `set_rules`, which calls
    /// [`Station::set_rules`](tidings::Station::set_rules). Returns whether they are in force.
    ///
    /// `log` gets the result, and a warning that names each other changed key, because those need a
    /// restart. If the file has an error, or the station refuses the rules, nothing changes.
    pub fn reload(
        &self,
        log: &StationLog,
        set_rules: impl FnOnce(AccessRules) -> Result<usize, ConfigError>,
    ) -> bool {
        let result = Self::load(&self.path).and_then(|mut new| {
            // The station keeps its listeners, whatever the file now says about them.
            new.table.admission.is_exposed = self.table.admission.is_exposed;
            let withdrawn = set_rules(new.table.admission.rules())
                .map_err(|error| FileError::new(deployment::reload_refusal(&error)))?;
            self.follow(&new.table, log);
            log.restart_needed(&restart::changed_keys(&self.table, &new.table, &[]));
            log.reloaded(withdrawn);
            Ok(())
        });
        result.inspect_err(|why| log.reload_failed(why)).is_ok()
    }

    #[doc(hidden)]
    pub fn websocket(&self) -> &WebSocketSettings {
        &self.table.websocket
    }

    /// Like `settings`, for a driver that adds the WebSocket listener.
    #[doc(hidden)]
    pub fn settings_without_websocket(
        &self,
        log: &StationLog,
    ) -> Result<StationSettings, FileError> {
        let ((key, configure), mut stores) = (self.open(log)?, Stores::default());
        let reports = log.clone();
        let settings = StationSettings::new(key)
            .configure(|config| configure(config, &mut stores))
            .hosted(self.listen, stores)
            .connection_limits(self.table.connection_limits)
            .on_report(move |report| reports.defer(report));
        let mut peers = self.peers.iter().map(|(address, _)| address.as_str());
        peers
            .try_fold(settings, StationSettings::peer)
            .map_err(unusable)
    }

    /// Reports an error of the key `websocket` or of one that belongs to it.
    #[doc(hidden)]
    pub fn websocket_error(&self, why: impl std::fmt::Display) -> FileError {
        FileError::new(format!("{}: station.websocket: {why}", self.path.display()))
    }

    fn refuse_websocket(&self) -> Result<(), FileError> {
        match self.table.websocket.address {
            Some(_) => Err(self.websocket_error(
                "only the tokio driver has this listener. use its StationServerBuilder::from_file with the feature websocket, or remove the key",
            )),
            None => Ok(()),
        }
    }

    /// Returns the key, and a function that adds the stores and the file's settings.
    fn open(
        &self,
        log: &StationLog,
    ) -> Result<
        (
            SecretKey,
            impl FnOnce(StationConfig, &mut Stores) -> StationConfig,
        ),
        FileError,
    > {
        let (table, peers) = (&self.table, self.peers.iter().map(|(_, peer)| peer.clone()));
        PeerTable::new(self.listen.secure, peers.collect()).map_err(unusable)?;
        startup::check_logs(table, Some(&self.path), false, log)?;
        let key_file = startup::key_file(table, false, log)?.ok_or_else(|| {
            FileError::new(format!(
                "{}: station.key: it is missing. create a key with tidings keygen FILE",
                self.path.display()
            ))
        })?;
        let key = load_key(&key_file)?;
        let open = |data| startup::open_stores(data, table, None, Some(&key_file), log);
        let opened = table.admission.data.as_deref().map(open).transpose()?;
        self.follow(table, log);
        let configure = move |config, stores: &mut Stores| {
            let mut config = table.core(config);
            if let Some((records, logs)) = opened {
                for (store, retention) in logs {
                    config = stores.keep(config, store, retention);
                }
                config = stores.keep_records(config, records);
            }
            config
        };
        Ok((key, configure))
    }

    /// Tells the log which rules are in force, and warns of those that have no effect.
    fn follow(&self, table: &StationTable, log: &StationLog) {
        let peers = Vec::from_iter(self.peers.iter().map(|(address, _)| address.clone()));
        log.follow(&peers, table);
        startup::warn_of_rules(table, log);
    }
}

fn read(mut section: Section<'_>, folder: &Path, context: &mut Context<'_>) -> StationTable {
    // The tokio driver checks origins and proxies when it builds its listener.
    let unchecked = |text: &str| Ok(text.to_owned());
    let mut table = StationTable::read(&mut section, folder, context, [unchecked; 2]);
    for (key, advice) in COMMAND_KEYS {
        let why = format!("only the command reads this key. remove it, because {advice}");
        section.refuse(key, context, &why);
    }
    section.end(context);
    table.check(None, |config| config, context);
    if context.faults.is_empty() {
        let filters = table.keep.check_filters(false);
        report_error(context, "station.keep_last", filters.err());
        for (key, why) in deployment::check(&mut table, false) {
            context.report(&format!("station.{key}"), why);
        }
    }
    table
}

fn unusable(why: impl std::fmt::Display) -> FileError {
    FileError::new(format!("cannot start: {why}"))
}
