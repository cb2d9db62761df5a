//! Starts a station that keeps its logs in NATS JetStream (a *backbone*), so that several stations
//! can share them. It checks the settings and waits for NATS. For `tidings up`, it also checks the
//! streams against what the folder remembers of them.

mod limits;
mod new_streams;
pub(crate) mod past;

use tidings_nats::BackboneError;
pub(crate) use tidings_nats::Health;
use tidings_nats::internal::{Past, start_after};
use tidings_tokio::{StationServer, StationServerBuilder};
use tokio::sync::mpsc;

use super::failure::start_failure;
use crate::settings::station::StationPart;
use crate::terminal::exit::Failure;

pub(super) async fn start(
    station: &StationPart,
    builder: StationServerBuilder,
    health: Health,
) -> Result<StationServer, Failure> {
    let refuse = |why: &str| Failure::usage(format!("cannot join the backbone: {why}"));
    let settings = &station.backbone;
    if settings.servers.is_empty() {
        return Err(refuse(
            "no server is named. add --backbone nats://HOST:PORT",
        ));
    }
    if settings.realms.is_empty() && station.keep.is_empty() {
        return Err(refuse("no realm is named. add --backbone-realm NAME"));
    }
    if let Some(why) = station.backbone_conflict() {
        return Err(refuse(why));
    }
    let (keep, host) = (&station.keep, station.host.as_ref());
    let mut past = host.map_or_else(|| Ok(Past::default()), |host| past::recall(host, keep))?;
    let explain = |error| match error {
        BackboneError::Station(error) => start_failure(&error),
        other => refuse(&other.to_string()),
    };
    let backbone = settings.build().map_err(explain)?.wait_for_nats(true);
    let backbone = limits::apply(backbone, keep, host);
    let absent = new_streams::find(&backbone, keep).await;
    let backbone = new_streams::check(backbone, &absent.map_err(explain)?, keep, &past)?;
    let (sender, progress) = mpsc::channel(past.realms.len().max(1));
    past.progress = Some(sender);
    let started = start_after(backbone.report_to(health), &mut past, builder);
    let server = started.await.map_err(explain)?;
    if let Some(host) = host {
        limits::warn_of_narrower(keep, host, &server.status().kept);
        past::remember(host, keep, past, progress);
    }
    Ok(server)
}
