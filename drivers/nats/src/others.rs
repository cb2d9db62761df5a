//! Passes records directly between running stations, without JetStream.
//!
//! A stream may have lost a tombstone, or have no room for it. A station therefore announces each
//! record that it cannot append, and a starting station asks the others for their tombstones.

use std::sync::Arc;
use std::time::Duration;

use async_nats::{Message, Subject};
use bytes::Bytes;
use futures_util::StreamExt;
use sha2::{Digest, Sha256};
use tidings::code::RecordRefusal;
use tidings_tokio::StationHandle;
use tokio::time::{Instant, sleep_until, timeout};

use crate::link::Link;

/// A question is over when no answer has come for this long.
const SILENCE: Duration = Duration::from_millis(500);
/// A question is over after this time, even if answers still come.
const MAX_ANSWER_TIME: Duration = Duration::from_secs(20);

pub(crate) struct Others {
    pub(crate) station: StationHandle,
    pub(crate) link: Arc<Link>,
    pub(crate) subject: Subject,
}

impl Others {
    /// Takes the tombstones of all stations that are connected to NATS at some time within `wait`.
    pub(crate) async fn ask(&self, wait: Duration) -> Result<(), async_nats::Error> {
        let (client, end) = (&self.link.client, Instant::now() + wait);
        let inbox = Subject::from(client.new_inbox());
        let mut answers = client.subscribe(inbox.clone()).await?;
        loop {
            let (asked_at, question) = (Instant::now(), digest(&self.tombstones()));
            let sent = client.publish_with_reply(self.subject.clone(), inbox.clone(), question);
            sent.await?;
            let read = async {
                // A status says that no other station listens.
                while let Ok(Some(answer)) = timeout(SILENCE, answers.next()).await
                    && answer.status.is_none()
                {
                    restore(&self.station, &answer.payload, None);
                }
            };
            timeout(MAX_ANSWER_TIME, read).await.ok();
            if Instant::now() >= end && self.link.is_connected() {
                return Ok(());
            }
            sleep_until(asked_at + SILENCE).await;
        }
    }

    /// Answers the questions of starting stations, and takes the announced records.
    pub(crate) async fn serve(&self) -> Result<(), async_nats::Error> {
        let mut messages = self.link.client.subscribe(self.subject.clone()).await?;
        while let Some(Message { reply, payload, .. }) = messages.next().await {
            let Some(reply) = reply else {
                restore(&self.station, &payload, None);
                continue;
            };
            let tombstones = self.tombstones();
            if payload != digest(&tombstones) {
                for tombstone in tombstones {
                    self.send(reply.clone(), tombstone).await;
                }
            }
        }
        Ok(())
    }

    /// Passes a record to the stations that are connected now.
    pub(crate) async fn announce(&self, record: Bytes) {
        self.send(self.subject.clone(), record).await;
    }

    async fn send(&self, subject: Subject, record: Bytes) {
        // NATS closes the connection for a longer message. The client would queue any message
        // during an outage.
        if record.len() <= self.link.payload.get() && self.link.is_connected() {
            self.link.client.publish(subject, record).await.ok();
        }
    }

    /// The station's tombstones, sorted.
    fn tombstones(&self) -> Vec<Bytes> {
        let mut tombstones: Vec<_> = self.station.with(|station, _| {
            let records = station.tombstones();
            records
                .map(|record| Bytes::copy_from_slice(record.as_bytes()))
                .collect()
        });
        tombstones.sort_unstable();
        tombstones
    }
}

fn digest(records: &[Bytes]) -> Bytes {
    let hash = records.iter().fold(Sha256::new(), Digest::chain_update);
    Bytes::copy_from_slice(&hash.finalize())
}

/// Merges a record that came through NATS. The station verifies it.
///
/// `sequence` is its number in a stream, if it has one.
pub(crate) fn restore(station: &StationHandle, record: &[u8], sequence: Option<u64>) {
    match station.with(|station, now| station.restore_record(now, record)) {
        Ok(()) | Err(RecordRefusal::Superseded | RecordRefusal::Expired) => {}
        Err(reason) => tracing::warn!(%reason, sequence, "refused a record from NATS"),
    }
}
