//! Reads a stream in order through an ephemeral pull consumer.
//!
//! The ordered consumers of async-nats replace themselves unnoticed, and continue after their last
//! sequence number. That would hide a stream that was rolled back. This consumer fails instead.

use std::time::Duration;

use async_nats::jetstream::consumer::pull::{BatchConfig, Config};
use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, PullConsumer};
use async_nats::jetstream::{self, Context};
use async_nats::{Message, StatusCode, Subject, Subscriber};
use bytes::Bytes;
use futures_util::future::select_ok;
use futures_util::{FutureExt, StreamExt};
use tidings::WallMs;
use tidings::backbone::Entry;
use tokio::time::{sleep, timeout};

use crate::connection::SUBSCRIPTION_CAPACITY;
use crate::error::Attempt;

/// The server ends a pull after this time, which shows that the consumer still exists.
const PULL_EXPIRY: Duration = Duration::from_secs(1);
const SILENCE: Duration = Duration::from_millis(2500);
const PULL_MESSAGES: usize = SUBSCRIPTION_CAPACITY / 2;
/// A pull asks for this many bytes more than the longest message.
const PULL_BYTES: usize = 256 * 1024;
/// The server deletes a consumer that has had no pull for this long.
pub(crate) const INACTIVE: Duration = Duration::from_secs(10);
const CREATE_ATTEMPTS: u32 = 4;
const CREATE_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct Consumer {
    context: Context,
    consumer: PullConsumer,
    inbox: Subject,
    messages: Subscriber,
    from: u64,
    received: u64,
    /// What the current pull may still deliver. The server ends it silently if either reaches 0.
    messages_left: usize,
    bytes_left: usize,
}

impl Consumer {
    pub(crate) async fn create(context: &Context, stream: &str, from: u64) -> Attempt<Self> {
        let config = Config {
            deliver_policy: DeliverPolicy::ByStartSequence {
                start_sequence: from.max(1),
            },
            ack_policy: AckPolicy::None,
            inactive_threshold: INACTIVE,
            num_replicas: 1,
            memory_storage: true,
            ..Config::default()
        };
        // A cluster may place a consumer on a server that has died, and then never answers.
        let attempts = (0..CREATE_ATTEMPTS).map(|attempt| {
            let create = context.create_consumer_on_stream(config.clone(), stream);
            Box::pin(sleep(CREATE_INTERVAL * attempt).then(|()| create))
        });
        let created = select_ok(attempts);
        let inbox = Subject::from(context.client().new_inbox());
        Ok(Self {
            messages: context.client().subscribe(inbox.clone()).await?,
            consumer: created.await?.0,
            context: context.clone(),
            inbox,
            from,
            received: 0,
            messages_left: 0,
            bytes_left: 0,
        })
    }

    /// The next entry, or `None` if there was none within `wait`. An error is final.
    pub(crate) async fn next(&mut self, wait: Duration) -> Attempt<Option<Entry>> {
        timeout(wait, self.receive()).await.ok().transpose()
    }

    async fn receive(&mut self) -> Attempt<Entry> {
        loop {
            if self.messages_left == 0 || self.bytes_left == 0 {
                self.pull().await?;
            }
            let message = timeout(SILENCE, self.messages.next()).await;
            let message = message.ok().flatten().ok_or("the consumer is silent")?;
            let detail = message.description.as_deref().unwrap_or_default();
            // A stored message has a reply subject, whatever its headers claim.
            match message.status.filter(|_| message.reply.is_none()) {
                None => {
                    let entry = self.accept(message)?;
                    // A consumer on a replica that is behind starts too early.
                    if entry.sequence >= self.from {
                        return Ok(entry);
                    }
                }
                Some(status) if status == StatusCode::TIMEOUT || detail.contains("MaxBytes") => {
                    self.messages_left = 0
                }
                // Newer servers confirm a pull that has delivered all its messages.
                Some(_) if detail == "Batch Completed" => {}
                Some(status) => return Err(format!("the consumer ended: {status} {detail}").into()),
            }
        }
    }

    async fn pull(&mut self) -> Attempt<()> {
        self.messages_left = PULL_MESSAGES;
        self.bytes_left = PULL_BYTES + self.context.client().max_payload();
        let pull = BatchConfig {
            batch: self.messages_left,
            max_bytes: self.bytes_left,
            expires: Some(PULL_EXPIRY),
            ..BatchConfig::default()
        };
        Ok(self
            .consumer
            .request_batch(pull, self.inbox.clone())
            .await?)
    }

    fn accept(&mut self, message: Message) -> Attempt<Entry> {
        self.received += 1;
        self.messages_left -= 1;
        self.bytes_left = self.bytes_left.saturating_sub(message.length);
        let context = self.context.clone();
        let message = jetstream::Message { message, context };
        let info = message.info()?;
        if info.consumer_sequence != self.received {
            return Err("the consumer lost a message".into());
        }
        #[allow(
            clippy::disallowed_types,
            reason = "converts a timestamp and reads no clock"
        )]
        let stored_at =
            std::time::SystemTime::from(info.published).duration_since(std::time::UNIX_EPOCH)?;
        Ok(Entry {
            sequence: info.stream_sequence,
            stored_at: WallMs::new(stored_at.as_millis().try_into()?),
            // A slice would keep the connection's whole read buffer alive.
            bytes: Bytes::copy_from_slice(&message.payload),
        })
    }

    /// Deletes the consumer in the background. If that fails, it expires at the server.
    pub(crate) fn delete(self) {
        let (context, info) = (self.context, self.consumer.cached_info().clone());
        tokio::spawn(async move {
            context
                .delete_consumer_from_stream(info.name, info.stream_name)
                .await
        });
    }
}
