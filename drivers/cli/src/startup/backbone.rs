//! Starts a station on its backbone.

use tidings::RealmId;
use tidings::store::Retention;
use tidings_nats::BackboneError;
pub(crate) use tidings_nats::Health;
use tidings_tokio::{StationServer, StationServerBuilder};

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
    let started = async {
        let mut backbone = settings.build()?.wait_for_nats(true).report_to(health);
        if let Some(bytes) = station.keep.bytes() {
            backbone = backbone.keep_bytes(bytes);
        }
        if let Some(refuse) = station.keep.refuses_when_full() {
            backbone = backbone.refuse_when_full(refuse);
        }
        for (name, age) in station.keep.realms() {
            let realm = RealmId::of_name(name);
            backbone = match age {
                Some(age) => backbone.keep(realm, age),
                None => backbone.keep_at_least(realm, Retention::default().age),
            };
        }
        backbone.start(builder).await
    };
    started.await.map_err(|error| match error {
        BackboneError::Station(error) => start_failure(&error),
        other => refuse(&other.to_string()),
    })
}
