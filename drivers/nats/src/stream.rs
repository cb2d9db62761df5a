//! One JetStream stream.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_nats::jetstream::context::{CreateStreamError, CreateStreamErrorKind};
use async_nats::jetstream::stream::{Config, Info, State};
use async_nats::jetstream::{Context, ErrorCode};
use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout};

use crate::consumer::Consumer;
use crate::error::Attempt;
use crate::{BackboneError, layout};

/// The longest wait for an answer from JetStream.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// How long a starting station waits for a cluster to elect its leaders.
const START_TIMEOUT: Duration = Duration::from_secs(20);
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
pub(crate) struct Stream {
    context: Context,
    config: Arc<Config>,
    warned: Arc<Mutex<Option<Instant>>>,
    /// The longest message that NATS accepted for this stream at the start, in bytes.
    pub(crate) max_message: usize,
}

impl Stream {
    /// Finds or creates a stream.
    pub(crate) async fn open(context: &Context, config: Config) -> Result<Self, BackboneError> {
        let server = context.client().server_info();
        let mut stream = Self {
            context: context.clone(),
            config: Arc::new(config),
            warned: Arc::default(),
            max_message: server.max_payload,
        };
        let deadline = Instant::now() + START_TIMEOUT;
        let info = loop {
            match stream.get_or_create().await {
                Ok(info) => break info,
                Err(error)
                    if server.cluster.is_some()
                        && is_transient(&error)
                        && Instant::now() < deadline =>
                {
                    tracing::info!(cause = error.to_string(), "waiting for JetStream");
                    sleep(5 * RETRY_PAUSE).await;
                }
                Err(error) => {
                    let (name, cause) = (stream.name().into(), error.to_string());
                    return Err(BackboneError::Stream { name, cause });
                }
            }
        };
        stream.check(&info)?;
        if let Ok(limit @ 1..) = usize::try_from(info.config.max_message_size) {
            stream.max_message = stream.max_message.min(limit);
        }
        Ok(stream)
    }

    pub(crate) fn name(&self) -> &str {
        &self.config.name
    }

    async fn get_or_create(&self) -> Result<Info, CreateStreamError> {
        let stream = self.context.get_or_create_stream(&*self.config).await?;
        Ok(stream.cached_info().clone())
    }

    fn check(&self, info: &Info) -> Result<(), BackboneError> {
        layout::conflict(&self.config, &info.config).map_or(Ok(()), |conflict| {
            let name = self.name().into();
            Err(BackboneError::Incompatible { name, conflict })
        })
    }

    /// Asks the stream's leader for its state. A deleted stream is created again.
    pub(crate) async fn state(&self) -> Attempt<State> {
        let info = self.get_or_create().await?;
        self.check(&info)?;
        // Without a leader, a replica may answer with an outdated state.
        if info.config.num_replicas > 1
            && info.cluster.is_none_or(|cluster| cluster.leader.is_none())
        {
            return Err("the stream has no leader".into());
        }
        Ok(info.state)
    }

    /// The number of the last message that has not been deleted, or 0 if there is none.
    pub(crate) async fn last_stored(&self) -> Attempt<u64> {
        if self.state().await?.messages == 0 {
            return Ok(0);
        }
        let stream = self.context.get_stream_no_info(self.name()).await?;
        let last = stream.get_last_raw_message_by_subject(&self.config.subjects[0]);
        Ok(last.await?.sequence)
    }

    /// Tries once to append a message. Returns whether JetStream acknowledged it.
    pub(crate) async fn append(&self, bytes: Bytes) -> bool {
        let subject = self.config.subjects[0].clone();
        let attempt = async { self.context.publish(subject, bytes).await?.await };
        let cause = match timeout(REQUEST_TIMEOUT, attempt).await {
            Ok(Ok(_)) => return true,
            Ok(Err(error)) => error.to_string(),
            Err(elapsed) => elapsed.to_string(),
        };
        self.pause_after("append", &cause).await;
        false
    }

    pub(crate) async fn consumer(&self, from: u64) -> Attempt<Consumer> {
        Consumer::create(&self.context, self.name(), from).await
    }

    /// Logs a failed operation, and waits until it may be retried.
    pub(crate) async fn pause_after(&self, operation: &str, cause: &str) {
        if self.warning_is_due() {
            tracing::warn!(
                operation,
                cause,
                stream = self.name(),
                "JetStream failed; retrying"
            );
        }
        sleep(RETRY_PAUSE).await;
    }

    fn warning_is_due(&self) -> bool {
        let mut last = self.warned.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = last.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

/// Whether a cluster that is still forming can cause this error.
fn is_transient(error: &CreateStreamError) -> bool {
    match error.kind() {
        CreateStreamErrorKind::JetStream(error) => {
            error.code() == 503 || error.error_code() == ErrorCode::CLUSTER_NO_PEERS
        }
        _ => true,
    }
}
