//! Reads a stream in order through an ephemeral pull consumer.
//!
//! A pull delivers each message as it was stored, so it fits through every link that took the
//! message. The other ways to read do not: `STREAM.MSG.GET` answers in base64, and a direct get
//! adds headers. Either answer can exceed `max_payload`, and a leaf node then cuts its link.
//!
//! The ordered consumers of async-nats replace themselves unnoticed, and continue after their last
//! sequence number. That would hide a stream that was rolled back. This consumer fails instead.

mod inbox;
mod suspicion;

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use async_nats::jetstream::consumer::pull::{BatchConfig, Config};
use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, PullConsumer};
use async_nats::jetstream::stream::ConsumerErrorKind;
use async_nats::{Message, StatusCode, jetstream};
use bytes::Bytes;
use tidings::WallMs;
use tidings::backbone::Entry;
use tokio::runtime::Handle;
use tokio::time::Instant;

use self::inbox::Inbox;
use self::suspicion::Suspicion;
use crate::api::{Api, REQUEST_TIMEOUT, insist};
use crate::connection::SUBSCRIPTION_CAPACITY;
use crate::fault::{Attempt, Fault};
use crate::layout;
use crate::session::Session;
use crate::warnings::Warnings;

/// The server ends a pull after this time, which shows that the consumer still exists.
const PULL_EXPIRY: Duration = Duration::from_secs(1);
const PULL_MESSAGES: usize = SUBSCRIPTION_CAPACITY / 2;
/// A pull asks for this many bytes more than the longest message.
const PULL_BYTES: usize = 256 * 1024;
/// A stream keeps its long messages after `max_payload` was lowered, so a pull may have to ask for
/// more. No server takes a message above this size.
const MAX_PULL_BYTES: usize = 64 << 20;
/// The server deletes a consumer that has had no pull for this long.
pub(crate) const INACTIVE: Duration = Duration::from_secs(10);

/// What the consumers of one stream share.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    suspicion: Suspicion,
    header_warnings: Warnings,
    side_warnings: Warnings,
}

pub(crate) struct Consumer {
    api: Api,
    shared: Arc<Shared>,
    /// The consumer and its subscription fail if this session ends.
    session: Arc<Session>,
    consumer: PullConsumer,
    claim: Claim,
    inbox: Inbox,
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
}

impl Consumer {
    pub(crate) async fn create(
        api: &Api,
        stream: &str,
        shared: &Arc<Shared>,
        from: u64,
    ) -> Attempt<Self> {
        insist(|| Self::create_once(api, stream, shared, from.max(1))).await
    }

    async fn create_once(
        api: &Api,
        stream: &str,
        shared: &Arc<Shared>,
        from: u64,
    ) -> Attempt<Self> {
        let session = api.link.session();
        let inbox = session.client.new_inbox();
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
            Ok((consumer, Inbox::subscribe(&session, inbox.into()).await?))
        };
        let (consumer, inbox) = api.link.within(REQUEST_TIMEOUT, create).await?;
        Ok(Self {
            api: api.clone(),
            shared: Arc::clone(shared),
            session,
            consumer,
            claim,
            inbox,
            from,
            received: 0,
            messages_left: 0,
            bytes_left: 0,
            pull_messages: PULL_MESSAGES,
            pull_bytes: 0,
            received_before_pull: 0,
        })
    }

    /// Keeps further pulls from asking for more than this many entries.
    pub(crate) fn limit_pulls(&mut self, entries: usize) {
        self.pull_messages = entries.clamp(1, PULL_MESSAGES);
    }

    /// Whether NATS may still deliver entries without a further pull.
    fn is_pulling(&self) -> bool {
        self.messages_left > 0 && self.bytes_left > 0
    }

    /// The next entry, or `None` if a pull ends empty after `wait`. An error is final.
    pub(crate) async fn next(&mut self, wait: Duration) -> Attempt<Option<Entry>> {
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
                    // The consumer has reached the end, and so has passed any suspect message.
                    if !self.shared.suspicion.is_raised() {
                        self.inbox.leave_side();
                    }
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
        if !self.is_pulling() {
            self.pull().await?;
        }
        let received = self.inbox.receive(&self.api.link).await;
        if let (Err(_), Some(connection)) = (&received, self.inbox.broken_connection()) {
            self.shared.suspicion.handle_break(connection);
        }
        received
    }

    async fn pull(&mut self) -> Attempt<()> {
        if self.shared.suspicion.is_raised()
            && let Err(fault) = self.inbox.enter_side().await
            && self.shared.side_warnings.is_due()
        {
            tracing::warn!(
                cause = fault.to_string(),
                stream = self.stream(),
                "cannot open a further connection to NATS, so a malformed header would stop the reading; check max_connections"
            );
        }
        // The server writes its `max_request_batch` into each consumer's configuration.
        let allowed = usize::try_from(self.consumer.cached_info().config.max_batch);
        self.messages_left = match allowed {
            Ok(allowed @ 1..) => allowed.min(self.pull_messages),
            _ => self.pull_messages,
        };
        self.pull_bytes = (PULL_BYTES + self.session.client.max_payload()).max(self.pull_bytes);
        (self.bytes_left, self.received_before_pull) = (self.pull_bytes, self.received);
        let pull = BatchConfig {
            batch: self.messages_left,
            max_bytes: self.bytes_left,
            expires: Some(PULL_EXPIRY),
            ..BatchConfig::default()
        };
        self.inbox.pull(&self.api.link, &self.consumer, pull).await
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
        if self.inbox.is_on_side() && message.headers.is_some() {
            self.report_headers(info.stream_sequence);
        }
        #[allow(
            clippy::disallowed_types,
            reason = "converts a timestamp and reads no clock"
        )]
        let stored_at = std::time::SystemTime::from(info.published).duration_since(UNIX_EPOCH)?;
        Ok(layout::undate(Entry {
            sequence: info.stream_sequence,
            stored_at: WallMs::new(stored_at.as_millis().try_into()?),
            // A slice would keep the connection's whole read buffer alive.
            bytes: Bytes::copy_from_slice(&message.payload),
        }))
    }

    fn report_headers(&self, sequence: u64) {
        if self.shared.suspicion.confirm() {
            self.api.link.explain_losses();
        }
        if self.shared.header_warnings.is_due() {
            tracing::warn!(
                "skipping the headers of message {sequence} in the stream {}, because a malformed one breaks the connection; keep other NATS clients from writing to that stream",
                self.stream()
            );
        }
    }

    fn stream(&self) -> &str {
        &self.consumer.cached_info().stream_name
    }

    /// Deletes the consumer, and waits until another one can take its place.
    pub(crate) async fn close(mut self) {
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
