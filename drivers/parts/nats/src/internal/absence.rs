//! Finds the realms that have no stream yet, without creating any, so that the `tidings` command
//! can ask for the age of a new log.

use serde_json::{Value, json};
use tidings::RealmId;
use tokio::time::sleep;

use crate::api::{Api, insist};
use crate::layout::{Layout, Wanted};
use crate::stream::LONG_PAUSE;
use crate::warnings::Warnings;
use crate::{Backbone, BackboneError, setup};

/// The logs that a start would create.
#[derive(Debug, Default)]
pub struct AbsentLogs {
    /// Their realms.
    pub realms: Vec<RealmId>,
    /// Whether the backbone has lost its logs. It then has records but no log at all, although a
    /// station creates its logs first.
    pub are_lost: bool,
}

/// Looks for the streams of `realms`, and waits for as long as JetStream is not ready.
///
/// # Errors
/// [`BackboneError`].
pub async fn absent_logs(
    backbone: &Backbone,
    realms: &[RealmId],
) -> Result<AbsentLogs, BackboneError> {
    let mut absent = AbsentLogs::default();
    if realms.is_empty() {
        return Ok(absent);
    }
    let (api, layout) = backbone.connect().await?;
    for &realm in realms {
        if !exists(&api, &layout.log(realm, None)).await? {
            absent.realms.push(realm);
        }
    }
    absent.are_lost = !absent.realms.is_empty()
        && exists(&api, &layout.long_records()).await?
        && !has_log(&api, &layout).await;
    Ok(absent)
}

async fn exists(api: &Api, wanted: &Wanted) -> Result<bool, BackboneError> {
    let (name, warnings) = (&wanted.config.name, Warnings::default());
    loop {
        let fault = match setup::get(api, wanted).await {
            Ok(found) => return Ok(found.is_some()),
            Err(fault) => fault,
        };
        let cause = fault.to_string();
        if !fault.is_transient() {
            let name = name.clone();
            return Err(BackboneError::Stream { name, cause });
        }
        if warnings.is_due() {
            tracing::warn!(cause, stream = name, "waiting for JetStream");
        }
        sleep(LONG_PAUSE).await;
    }
}

/// Whether the backbone is known to have any log.
async fn has_log(api: &Api, layout: &Layout) -> bool {
    let filter = json!({ "subject": format!("tidings.{}.log.*", layout.name) });
    let names = insist(|| api.request::<Value>("STREAM.NAMES".into(), &filter)).await;
    names.is_ok_and(|names| names["total"].as_u64() > Some(0))
}
