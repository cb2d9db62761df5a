//! Starts a station on its backbone, on its record store, or in memory.

use std::path::Path;

use tidings_nats::BackboneError;
use tidings_tokio::{RecordStore, StationServer, StationServerBuilder};

use super::failure::start_failure;
use crate::settings::admission::AdmissionSettings;
use crate::settings::station::StationPart;
use crate::terminal::exit::Failure;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;

/// Applies the settings and starts the station. Returns `None` if a signal ends the wait for the
/// backbone.
pub(crate) async fn start(
    settings: &StationPart,
    builder: StationServerBuilder,
) -> Result<Option<StationServer>, Failure> {
    let builder = settings.apply(builder);
    let started = match settings.backbone.is_requested() {
        true => Shutdown::cancels(start_on_backbone(settings, builder)).await,
        false => Some(start_locally(&settings.admission, builder).await),
    };
    let station = started.transpose()?;
    if let Some(address) = station.as_ref().map(StationServer::local_addr)
        && settings.admission.is_exposed(address)
    {
        log(format_args!(
            "warning: anyone who can reach {address} may subscribe and publish in the open realms. restrict them with --admit"
        ));
    }
    Ok(station)
}

async fn start_on_backbone(
    station: &StationPart,
    builder: StationServerBuilder,
) -> Result<StationServer, Failure> {
    let refuse = |why: &str| Failure::usage(format!("cannot join the backbone: {why}"));
    let settings = &station.backbone;
    if settings.servers.is_empty() {
        return Err(refuse(
            "no server is named. add --backbone nats://HOST:PORT",
        ));
    }
    if settings.realms.is_empty() {
        return Err(refuse("no realm is named. add --backbone-realm NAME"));
    }
    if let Some(why) = station.backbone_conflict() {
        return Err(refuse(why));
    }
    let started = async { settings.build()?.start(builder).await };
    started.await.map_err(|error| match error {
        BackboneError::Station(error) => start_failure(&error),
        other => refuse(&other.to_string()),
    })
}

/// Starts the station, with its record store if it has a data folder.
async fn start_locally(
    admission: &AdmissionSettings,
    builder: StationServerBuilder,
) -> Result<StationServer, Failure> {
    if admission.data.is_none() && !admission.trust.is_empty() {
        log("warning: a restart forgets all members and revocations. keep them with --data DIR");
    }
    let started = match &admission.data {
        Some(folder) => builder.start_with_store(open_store(folder)?).await,
        None => builder.start().await,
    };
    started.map_err(|error| start_failure(&error))
}

fn open_store(folder: &Path) -> Result<RecordStore, Failure> {
    let shown = folder.display();
    RecordStore::open(folder)
        .map_err(|error| Failure::usage(format!("cannot use data folder {shown}: {error}")))
}
