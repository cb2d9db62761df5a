//! Reads a stream in order through an ephemeral pull consumer.
//!
//! The ordered consumers of async-nats replace themselves unnoticed, and continue after their last
//! sequence number. That would hide a stream that was rolled back. This consumer fails instead.

use std::sync::Arc;
use std::time::Duration;

use async_nats::jetstream::consumer::pull::{BatchConfig, Config};
use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, PullConsumer};
use async_nats::jetstream::stream::ConsumerErrorKind;
use async_nats::{Message, StatusCode, Subject, Subscriber, jetstream};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt};
use tidings::backbone::Entry;
use tokio::runtime::Handle;
use tokio::task::coop;
use tokio::time::Instant;

use super::message::entry;
use crate::api::{Api, REQUEST_TIMEOUT, insist};
use crate::connection::SUBSCRIPTION_CAPACITY;
use crate::fault::{Attempt, Fault};
use crate::session::Session;

/// The server ends a pull after this time, which shows that the consumer still exists.
const PULL_EXPIRY: Duration = Duration::from_secs(1);
const SILENCE: Duration = Duration::from_millis(2500);
const PULL_MESSAGES: usize = SUBSCRIPTION_CAPACITY / 2;
/// A pull asks for this many bytes more than the longest message.
const PULL_BYTES: usize = 256 * 1024;
/// A stream keeps its long messages after `max_payload` was lowered, so a pull may have to ask for
/// more. No server takes a message above this size.
const MAX_PULL_BYTES: usize = 64 << 20;
/// The server deletes a consumer that has had no pull for this long.
pub(crate) const INACTIVE: Duration = Duration::from_secs(10);

pub(super) struct Puller {
    api: Api,
    /// The consumer and its subscription fail if this session ends.
    session: Arc<Session>,
    consumer: PullConsumer,
    claim: Claim,
    inbox: Subject,
    messages: Subscriber,
    /// The number of the next entry, unless that was deleted.
    from: u64,
    received: u64,
    /// What the current pull may still deliver. The server ends it silently if either reaches 0.
    messages_left: usize,
    bytes_left: usize,
    /// The most messages that the next pull asks for.
    pull_messages: usize,
    /// The bytes that a pull asks for, and the number of entries before the current one.
    pull_bytes: usize,
    received_before_pull: u64,
    /// The session's connection on which the current pull was sent.
    pulled_on: Option<u64>,
}

impl Puller {
    pub(super) async fn create(api: &Api, stream: &Arc<str>, from: u64) -> Attempt<Self> {
        insist(|| Self::create_once(api, stream, from)).await
    }

    async fn create_once(api: &Api, stream: &Arc<str>, from: u64) -> Attempt<Self> {
        let session = api.link.session();
        let inbox = Subject::from(session.client.new_inbox());
        let name = inbox.replace('.', "_");
        let claim = Claim {
            api: api.clone(),
            deletion: Some(format!("CONSUMER.DELETE.{stream}.{name}")),
        };
        let config = Config {
            name: Some(name),
            deliver_policy: DeliverPolicy::ByStartSequence {
                start_sequence: from,
            },
            ack_policy: AckPolicy::None,
            inactive_threshold: INACTIVE,
            num_replicas: 1,
            memory_storage: true,
            ..Config::default()
        };
        let create = async {
            let created = session
                .jetstream
                .create_consumer_on_stream(config, stream)
                .await;
            let consumer = created.map_err(|error| match error.kind() {
                ConsumerErrorKind::JetStream(error) => error.into(),
                _ => Fault::transient(error),
            })?;
            let messages = session.client.subscribe(inbox.clone()).await;
            Ok((consumer, messages.map_err(Fault::transient)?))
        };
        let (consumer, messages) = api.link.within(REQUEST_TIMEOUT, create).await?;
        Ok(Self {
            api: api.clone(),
            session,
            consumer,
            claim,
            inbox,
            messages,
            from,
            received: 0,
            messages_left: 0,
            bytes_left: 0,
            pull_messages: PULL_MESSAGES,
            pull_bytes: 0,
            received_before_pull: 0,
            pulled_on: None,
        })
    }

    /// Keeps further pulls from asking for more than this many entries.
    pub(super) fn limit_pulls(&mut self, entries: usize) {
        self.pull_messages = entries.clamp(1, PULL_MESSAGES);
    }

    /// Whether NATS may still deliver entries without a further pull.
    pub(super) fn is_pulling(&self) -> bool {
        self.messages_left > 0 && self.bytes_left > 0
    }

    /// The next entry, or `None` if a pull ends empty after `wait`. An error is final.
    pub(super) async fn next(&mut self, wait: Duration) -> Attempt<Option<Entry>> {
        let started = Instant::now();
        loop {
            let message = self.receive().await?;
            let detail = message.description.as_deref().unwrap_or_default();
            // A stored message has a reply subject, whatever its headers claim.
            match message.status.filter(|_| message.reply.is_none()) {
                None => {
                    let entry = self.accept(message).map_err(Fault::transient)?;
                    // A consumer on a replica that is behind starts too early.
                    if entry.sequence >= self.from {
                        self.from = entry.sequence + 1;
                        return Ok(Some(entry));
                    }
                }
                Some(StatusCode::TIMEOUT) => {
                    self.messages_left = 0;
                    if started.elapsed() >= wait {
                        return Ok(None);
                    }
                }
                Some(_) if detail.starts_with("Exceeded MaxRequest") => {
                    return Err(Fault::permanent(format_args!(
                        "NATS refuses to deliver entry {}: {detail}; raise that limit of the server",
                        self.from
                    )));
                }
                Some(_) if detail.contains("MaxBytes") => self.handle_too_long()?,
                // Newer servers confirm a pull that has delivered all its messages.
                Some(_) if detail == "Batch Completed" => {}
                Some(status) => {
                    return Err(Fault::transient(format_args!(
                        "the consumer ended: {status} {detail}"
                    )));
                }
            }
        }
    }

    /// Ends a pull that has no room for the next message. If that was its first, pulls must grow.
    fn handle_too_long(&mut self) -> Attempt<()> {
        self.messages_left = 0;
        if self.received > self.received_before_pull {
            return Ok(());
        }
        if self.pull_bytes > MAX_PULL_BYTES {
            return Err(Fault::permanent(format_args!(
                "entry {} is too long to read; delete that message from the stream",
                self.from
            )));
        }
        self.pull_bytes *= 2;
        Ok(())
    }

    async fn receive(&mut self) -> Attempt<Message> {
        let link = Arc::clone(&self.api.link);
        let receive = async {
            if !self.is_pulling() {
                self.pull().await?;
            } else if self.session.connection() != self.pulled_on {
                // The rest of the pull went to a connection that has ended.
                let queued = coop::unconstrained(self.messages.next()).now_or_never();
                return queued.flatten().ok_or_else(Fault::broken_connection);
            }
            let message = self.messages.next().await;
            message.ok_or_else(|| Fault::transient("the connection has closed"))
        };
        link.within(SILENCE, receive).await
    }

    async fn pull(&mut self) -> Attempt<()> {
        // The server writes its `max_request_batch` into each consumer's configuration.
        let allowed = usize::try_from(self.consumer.cached_info().config.max_batch);
        self.messages_left = match allowed {
            Ok(allowed @ 1..) => allowed.min(self.pull_messages),
            _ => self.pull_messages,
        };
        self.pull_bytes = (PULL_BYTES + self.session.client.max_payload()).max(self.pull_bytes);
        (self.bytes_left, self.received_before_pull) = (self.pull_bytes, self.received);
        self.pulled_on = self.session.connection();
        let pull = BatchConfig {
            batch: self.messages_left,
            max_bytes: self.bytes_left,
            expires: Some(PULL_EXPIRY),
            ..BatchConfig::default()
        };
        let sent = self.consumer.request_batch(pull, self.inbox.clone());
        sent.await.map_err(Fault::transient)
    }

    fn accept(&mut self, message: Message) -> Result<Entry, async_nats::Error> {
        self.received += 1;
        self.messages_left = self.messages_left.saturating_sub(1);
        self.bytes_left = self.bytes_left.saturating_sub(message.length);
        let context = self.session.jetstream.clone();
        let message = jetstream::Message { message, context };
        let info = message.info()?;
        if info.consumer_sequence != self.received {
            return Err("the consumer lost a message".into());
        }
        // A slice would keep the connection's whole read buffer alive.
        let bytes = Bytes::copy_from_slice(&message.payload);
        entry(info.stream_sequence, info.published, bytes)
    }

    /// Deletes the consumer, and waits until another one can take its place.
    pub(super) async fn close(mut self) {
        self.claim.release().await;
    }
}

/// Deletes a consumer when it is dropped, because an account may allow only a few of them.
struct Claim {
    api: Api,
    /// The subject of the request, until that is made.
    deletion: Option<String>,
}

impl Claim {
    /// If this fails, the consumer expires at the server.
    fn release(&mut self) -> impl Future<Output = ()> + use<> {
        let (api, deletion) = (self.api.clone(), self.deletion.take());
        async move {
            if let Some(subject) = deletion {
                api.delete(subject).await;
            }
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(self.release());
        }
    }
}
