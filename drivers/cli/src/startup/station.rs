//! Starts a station (server) with the storage that its settings select: a backbone (logs in NATS
//! JetStream), its data folder, or only memory.
//!
//! It also creates a key for a station that needs the same id after a restart, and warns of access
//! rules that have no effect.

use std::path::{Path, PathBuf};

use tidings::RealmId;
use tidings_common::files::SecretFile;
use tidings_store::RecordStoreHealth;
use tidings_tokio::{RecordStore, StationServer, StationServerBuilder};

use super::backbone::{self, Health};
use super::failure::start_failure;
use super::logs;
use crate::files::keyfile;
use crate::settings::station::StationPart;
use crate::terminal::exit::Failure;
use crate::terminal::logging;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// The key of a station that keeps realms, in its data folder.
const KEY_FILE: &str = "station.key";

pub(crate) const NO_MESH_KEY: &str = "cannot join a mesh without --key: peers need a node id that does not change. create a key with tidings keygen FILE";

/// Returns the station's key file. A station that keeps a realm needs a lasting node id, so without
/// `--key` this creates a key in the data folder.
pub(crate) fn key_file(settings: &StationPart) -> Result<Option<PathBuf>, Failure> {
    // The positions of a backbone do not depend on a station's id.
    if settings.keep.is_empty() || settings.backbone.is_requested() {
        return Ok(settings.key.clone());
    }
    let folder = settings.admission.data.as_ref().ok_or_else(|| {
        Failure::usage("cannot keep a realm without a data folder. add --data DIR")
    })?;
    let file = folder.join(KEY_FILE);
    if settings.key.is_none() && !file.exists() {
        std::fs::create_dir_all(folder).map_err(|error| {
            folder_failure(
                folder,
                format!("{error}. check the path and its permissions"),
            )
        })?;
        keyfile::create(&file)?;
        log(format_args!("created the key {}", file.display()));
    }
    Ok(Some(settings.key.clone().unwrap_or(file)))
}

/// Whether the station's key has served a log of this realm before.
pub(crate) fn has_kept(settings: &StationPart, data: &Path, realm: &str) -> bool {
    let key = settings.key.clone().unwrap_or_else(|| data.join(KEY_FILE));
    tidings_store::internal::logs::has_kept(&key, RealmId::of_name(realm))
}

/// Applies the settings and starts the station. Returns `None` if a signal ends the wait for the
/// backbone. A station with a data folder comes with the health of its record store.
///
/// `opened` is that store if the caller has opened it already, which verifies every record. With a
/// `key_file`, the station notices a log that it has lost.
pub(crate) async fn start(
    settings: &StationPart,
    builder: StationServerBuilder,
    health: Health,
    opened: Option<RecordStore>,
    key_file: Option<&Path>,
) -> Result<Option<(StationServer, Option<RecordStoreHealth>)>, Failure> {
    warn_of_left_secret(settings);
    let mut records = None;
    let builder = settings.apply(builder).configure(logging::station_frames);
    let started = match settings.backbone.is_requested() {
        true => Shutdown::cancels(backbone::start(settings, builder, health)).await,
        false => Some(start_locally(settings, builder, opened, key_file, &mut records).await),
    };
    let station = started.transpose()?;
    if station.is_some() {
        warn_of_rules(settings);
    }
    Ok(station.map(|station| (station, records)))
}

/// An operator who moves the distributor out of the folder wants this host to read nothing.
fn warn_of_left_secret(settings: &StationPart) {
    let Some(key) = &settings.key else { return };
    let distributor = key.with_file_name("distributor.key");
    let secret = SecretFile::beside(&distributor);
    let [file, marker] = secret.paths();
    if file.exists() && !distributor.exists() {
        log(format_args!(
            "warning: {} lets this host read all sealed facts. move it and {} to the distributor's key",
            file.display(),
            marker.display()
        ));
    }
}

pub(crate) fn warn_of_rules(settings: &StationPart) {
    for (key, why) in settings.admission.idle_rules() {
        log(format_args!("warning: {key}: {why}"));
    }
    if settings.admission.closes_other_realms() {
        log(
            "realms without a rule admit nobody, because other hosts can reach this station. --admit open would open them",
        );
    }
}

/// Starts the station, with its stores if it has a data folder.
async fn start_locally(
    settings: &StationPart,
    mut builder: StationServerBuilder,
    opened: Option<RecordStore>,
    key_file: Option<&Path>,
    health: &mut Option<RecordStoreHealth>,
) -> Result<StationServer, Failure> {
    let started = match &settings.admission.data {
        Some(folder) => {
            let records = opened
                .map_or_else(|| RecordStore::open(folder), Ok)
                .map_err(|error| folder_failure(folder, error))?;
            for (mut store, retention) in logs::open(folder, &settings.keep)? {
                if let Some(key_file) = key_file {
                    store.detect_loss(key_file);
                }
                builder = builder.keep(store, retention);
            }
            *health = Some(records.health());
            builder.start_with_store(records).await
        }
        None => builder.start().await,
    };
    started.map_err(|error| start_failure(&error))
}

fn folder_failure(folder: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::usage(format!(
        "cannot use data folder {}: {why}",
        folder.display()
    ))
}
