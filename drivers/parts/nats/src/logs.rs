//! Connects a realm's *log*, the history of its publications, to the JetStream stream that holds
//! it, so that all stations see the same publications.
//!
//! It passes every new entry to the station, and appends the station's own entries. It also reports
//! a second stream that stores the same subject.

use std::time::Duration;

use bytes::Bytes;
use tidings::RealmId;
use tidings::backbone::Event;
use tidings_tokio::StationHandle;
use tokio::time::sleep;

use crate::demand::Demand;
use crate::fault::{Attempt, Kind};
use crate::stream::Stream;

/// A consumer that is silent for this long is stuck, unless the stream is known to have no news.
const STUCK: Duration = Duration::from_secs(7);
/// A station that has missed more entries than this continues at the end of the stream.
const MAX_CATCH_UP: u64 = 100_000;
/// A second stream on the subject shows only while its leaf node is connected.
const CENSUS_INTERVAL: Duration = Duration::from_secs(10);

/// Passes every new entry to the station. This never returns.
pub(crate) async fn follow(station: StationHandle, realm: RealmId, stream: Stream, demand: Demand) {
    let mut head = None;
    loop {
        if let Err(fault) = follow_once(&station, realm, &stream, &demand, &mut head).await {
            stream.pause_after("follow", &fault).await;
        }
    }
}

async fn follow_once(
    station: &StationHandle,
    realm: RealmId,
    stream: &Stream,
    demand: &Demand,
    head: &mut Option<u64>,
) -> Attempt<()> {
    let last = stream.state_with(head.unwrap_or(0)).await?.last_sequence;
    let reachable = last.saturating_sub(MAX_CATCH_UP)..=last;
    let from = head.filter(|head| reachable.contains(head)).unwrap_or(last);
    let mut consumer = stream.consumer(from).await?;
    stream.succeeded("follow");
    station.with(|station, now| station.handle_backbone(now, Event::Following { realm }));
    loop {
        match demand.pace(consumer.next(STUCK)).await? {
            Some(entry) => {
                *head = Some(entry.sequence);
                stream.count(entry.bytes.len());
                let event = Event::Next { realm, entry };
                station.with(|station, now| station.handle_backbone(now, event));
            }
            None if stream
                .take_noted_end()
                .is_some_and(|end| Some(end) == *head) => {}
            None => break,
        }
    }
    consumer.close().await;
    Ok(())
}

/// Tries once to append an entry, and returns the station's answer.
pub(crate) async fn append(
    station: StationHandle,
    realm: RealmId,
    stream: Stream,
    bytes: Bytes,
) -> Event {
    let (len, appended) = (bytes.len(), |stored| Event::Appended { realm, stored });
    let Err(fault) = stream.append_if_room(bytes).await else {
        return appended(true);
    };
    if let Some(max_entry) = stream.exceeded_limit(len, &fault).await {
        tracing::warn!(
            stream = stream.name(),
            "NATS takes at most {max_entry} bytes in a message, so longer publications are refused; to allow them, raise max_payload or the stream's max_msg_size, and restart the station"
        );
        let limit = Event::Limit { realm, max_entry };
        station.with(|station, now| station.handle_backbone(now, limit));
        return appended(false);
    }
    stream.pause_after("append to", &fault).await;
    match fault.kind {
        Kind::Full => Event::Full { realm },
        _ => appended(false),
    }
}

/// Reports a second stream on the subject of a log. This never returns.
pub(crate) async fn watch_subject(stream: Stream) {
    loop {
        sleep(CENSUS_INTERVAL).await;
        match stream.check_alone().await {
            Ok(()) => stream.succeeded("rely on"),
            Err(fault) if fault.is_transient() => {}
            Err(fault) => stream.pause_after("rely on", &fault).await,
        }
    }
}
