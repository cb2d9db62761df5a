//! Follows the stream of a realm for the station.

use std::time::Duration;

use tidings::RealmId;
use tidings::backbone::Event;
use tidings_tokio::StationHandle;

use crate::error::Attempt;
use crate::stream::Stream;

/// Stations append at least every 5 s, so a longer silence means that the consumer is stuck.
const STUCK: Duration = Duration::from_secs(7);
/// A station that has missed more entries than this continues at the end of the stream.
const MAX_CATCH_UP: u64 = 100_000;

/// Passes every new entry to the station. This never returns.
pub(crate) async fn follow(station: StationHandle, realm: RealmId, stream: Stream) {
    let mut head = None;
    loop {
        if let Err(error) = follow_once(&station, realm, &stream, &mut head).await {
            stream.pause_after("follow", &error.to_string()).await;
        }
    }
}

async fn follow_once(
    station: &StationHandle,
    realm: RealmId,
    stream: &Stream,
    head: &mut Option<u64>,
) -> Attempt<()> {
    let last = stream.state().await?.last_sequence;
    let reachable = last.saturating_sub(MAX_CATCH_UP)..=last;
    let from = head.filter(|head| reachable.contains(head)).unwrap_or(last);
    let mut consumer = stream.consumer(from).await?;
    station.with(|station, now| station.handle_backbone(now, Event::Following { realm }));
    while let Some(entry) = consumer.next(STUCK).await? {
        *head = Some(entry.sequence);
        station.with(|station, now| station.handle_backbone(now, Event::Next { realm, entry }));
        // The links send this entry before the next one is verified.
        tokio::task::yield_now().await;
    }
    Ok(())
}
