//! Keeps a station and its JetStream streams in agreement on whether they allow *batch signatures*,
//! where one signature covers several publications. A station that does not allow them refuses a
//! stream that does.
//!
//! A single station allows batch signatures by default, so a history that was uploaded from it to
//! NATS can have them although its operator has never asked for them. The stations then follow the
//! stream, even while they run. Nothing here turns them off, because nobody could read the batches
//! afterwards.

use async_nats::jetstream::stream::Config;
use serde_json::json;
use tidings::internal::backbone::allow_batch_signatures;
use tidings_tokio::StationHandle;

use crate::layout::Description;
use crate::stream::Stream;

/// Whether a station must turn batch signatures on for this stream. A host of `up` also does that
/// without an upload, because another host may have created the stream in place of a lost one.
pub(crate) fn are_demanded(config: &Config, is_host: bool) -> bool {
    Description::of(config)
        .is_some_and(|found| found.batch_signatures && (found.upload.is_some() || is_host))
}

/// Turns batch signatures on for whichever of a running station and its stream lacks them.
pub(crate) async fn align(
    station: &StationHandle,
    stream: &Stream,
    config: &Config,
    is_host: bool,
) {
    let layout = stream.wanted().layout();
    let batches = &layout.batches;
    if !batches.is_on() && are_demanded(config, is_host) {
        tracing::warn!(
            stream = stream.name(),
            "the stream has batch signatures; turning them on"
        );
        // The follower accepts the stream once the flag is set, so the station goes first.
        station.with(allow_batch_signatures);
        batches.turn_on();
    } else if batches.is_on()
        && !layout.is_closed(config)
        && let Some(mut found) = Description::of(config).filter(|found| !found.batch_signatures)
        && (found.upload.is_some() || !batches.is_configured)
    {
        found.batch_signatures = true;
        // After a failure, the station's next look at the stream repeats this.
        let changes = [("description", json!(found.to_string()))];
        stream.update(&changes).await.ok();
    }
}
