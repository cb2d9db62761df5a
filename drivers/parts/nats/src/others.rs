//! Passes signed membership records directly between running stations over core NATS, so that a
//! revocation (a *tombstone*) spreads even if JetStream fails.
//!
//! A stream may have lost a tombstone, or have no room for it. A station therefore announces each
//! record that it cannot append, and a starting station asks the others for their tombstones.
//!
//! The same subscription brings the announcements of anycasts that have found no worker.

use std::sync::Arc;
use std::time::Duration;

use async_nats::{Subject, Subscriber};
use bytes::Bytes;
use futures_util::StreamExt;
use sha2::{Digest, Sha256};
use tidings::backbone::Event;
use tidings::code::RecordRefusal;
use tidings::record::Record;
use tidings_tokio::StationHandle;
use tokio::time::{Instant, sleep_until, timeout};

use crate::anycast;
use crate::layout::Layout;
use crate::link::Link;

/// A question is over when no answer has come for this long.
const SILENCE: Duration = Duration::from_millis(500);
/// A question is over after this time, even if answers still come.
const MAX_ANSWER_TIME: Duration = Duration::from_secs(20);

pub(crate) struct Others {
    station: StationHandle,
    link: Arc<Link>,
    records: Subject,
    /// An empty message here says that the stream exists.
    terms: Subject,
    unrouted: Subject,
    /// Matches these subjects, so that they take one of the account's subscriptions.
    all: Subject,
}

impl Others {
    pub(crate) fn new(station: StationHandle, link: Arc<Link>, layout: &Layout) -> Self {
        let [records, terms, unrouted, all] = ["records", "terms", anycast::UNROUTED, "*"]
            .map(|matter| layout.stations_subject(matter).into());
        Self {
            station,
            link,
            records,
            terms,
            unrouted,
            all,
        }
    }

    /// Returns a future that ends once the current NATS client has been replaced.
    pub(crate) fn next_session(&self) -> impl Future<Output = ()> {
        let current = self.link.session();
        async move { self.link.until_replaced(&current).await }
    }

    /// Takes the tombstones of all stations that are connected to NATS at some time within `wait`.
    pub(crate) async fn ask(&self, wait: Duration) -> Result<(), async_nats::Error> {
        let (client, end) = (self.link.client(), Instant::now() + wait);
        let inbox = Subject::from(client.new_inbox());
        let mut answers = client.subscribe(inbox.clone()).await?;
        loop {
            let (asked_at, question) = (Instant::now(), digest(&self.tombstones()));
            let sent = client.publish_with_reply(self.records.clone(), inbox.clone(), question);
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

    /// Subscribes to the questions and the announcements of the other stations.
    pub(crate) async fn listen(&self) -> Result<Subscriber, async_nats::Error> {
        let messages = self.link.client().subscribe(self.all.clone()).await?;
        timeout(SILENCE, self.link.client().flush()).await.ok();
        Ok(messages)
    }

    /// Answers the questions of starting stations, and takes the announced records.
    ///
    /// Calls `on_terms` whenever another station may have created the stream of the terms.
    pub(crate) async fn serve(&self, mut messages: Subscriber, on_terms: impl Fn()) {
        on_terms();
        while let Some(message) = messages.next().await {
            let is_of_terms = message.subject == self.terms;
            match message.reply {
                _ if message.subject == self.unrouted => self.handle_unrouted(&message.payload),
                // Later releases may add subjects.
                _ if !is_of_terms && message.subject != self.records => {}
                None if is_of_terms && message.payload.is_empty() => on_terms(),
                None => restore(&self.station, &message.payload, None),
                Some(reply) if !is_of_terms => self.answer(reply, &message.payload).await,
                Some(_) => {}
            }
        }
    }

    fn handle_unrouted(&self, message: &[u8]) {
        if let Some(event) = anycast::decode_unrouted(message).map(Event::Unrouted) {
            self.station
                .with(|station, now| station.handle_backbone(now, event));
        }
    }

    async fn answer(&self, reply: Subject, question: &Bytes) {
        let tombstones = self.tombstones();
        if *question != digest(&tombstones) {
            for tombstone in tombstones {
                self.send(reply.clone(), tombstone).await;
            }
        }
    }

    /// Passes a record to the stations that are connected now.
    pub(crate) async fn announce(&self, record: &Record) {
        let subject = record.term().map_or(&self.records, |_| &self.terms);
        let bytes = Bytes::copy_from_slice(record.as_bytes());
        self.send(subject.clone(), bytes).await;
    }

    /// Tells the stations that are connected now that the stream of the terms exists.
    pub(crate) async fn announce_term_stream(&self) {
        self.send(self.terms.clone(), Bytes::new()).await;
    }

    async fn send(&self, subject: Subject, record: Bytes) {
        // NATS closes the connection for a longer message. The client would queue any message
        // during an outage.
        if record.len() <= self.link.payload.get() && self.link.is_connected() {
            self.link.client().publish(subject, record).await.ok();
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
