//! Starts a station (server) with the storage that its settings select: a backbone (logs in NATS
//! JetStream), its data folder, or only memory.

use std::path::Path;

use tidings_common::files::SecretFile;
use tidings_common::station::startup::{open_stores, warn_of_rules};
use tidings_store::RecordStoreHealth;
use tidings_tokio::{RecordStore, StationServer, StationServerBuilder};

use super::backbone::{self, Health};
use super::failure::start_failure;
use crate::settings::station::StationPart;
use crate::terminal::exit::Failure;
use crate::terminal::logging;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::{log, station_log};

pub(crate) const NO_MESH_KEY: &str = "cannot join a mesh without --key: peers need a node id that does not change. create a key with tidings keygen FILE";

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
        warn_of_rules(settings, &station_log());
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
            let (records, logs) = open_stores(folder, settings, opened, key_file, &station_log())?;
            for (store, retention) in logs {
                builder = builder.keep(store, retention);
            }
            *health = Some(records.health());
            builder.start_with_store(records).await
        }
        None => builder.start().await,
    };
    started.map_err(|error| start_failure(&error))
}
