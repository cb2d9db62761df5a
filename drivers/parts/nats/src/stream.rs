//! A handle to one JetStream stream, for a realm's log or for membership records.
//!
//! It opens the stream, appends to it, queries its state and creates its consumers. After a fault,
//! it logs the cause and pauses before the next attempt.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::time::Duration;

use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::stream::{Info, State};
use bytes::Bytes;
use serde_json::Value;
use sha2::{Digest, Sha256};
use tidings::internal::backbone::StreamWriter;
use tidings::{RunId, WallMs};
use tokio::time::{Instant, sleep};

use crate::api::{Api, retry};
use crate::consumer::{self, Consumer};
use crate::fault::{Attempt, Fault, Kind};
use crate::health::Source;
use crate::layout::{self, Wanted};
use crate::size::{self, MESSAGE_OVERHEAD};
use crate::warnings::Warnings;
use crate::{BackboneError, setup, state};

/// The pause after a transient fault.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The pause after a permanent fault, and between the attempts of a starting station.
pub(crate) const LONG_PAUSE: Duration = Duration::from_millis(500);
/// How long a starting station waits for a cluster to elect its leaders.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a new leader may take to apply the committed messages.
const LEADER_CATCH_UP: Duration = Duration::from_secs(5);
/// NATS 2.9 reports a stream as missing before it has removed its files. A stream that is created
/// in between can lose its files too, and then stores nothing. A starting station does not pause,
/// because it cannot tell a deleted stream from one that never existed.
pub(crate) const DELETION_PAUSE: Duration = Duration::from_secs(2);
/// How long a permanent fault counts after the last attempt that met it.
const PROBLEM_LIFE: Duration = Duration::from_secs(30);
const ONE_REPLICA: &str =
    "a kept realm has one replica, so one lost disk erases it; raise the stream's replicas to 3";
const NO_SIZE: &str = "a kept realm's stream has no size limit, so one publisher can fill JetStream and block even its own revocation; to set one, start with keep_bytes (--keep-bytes)";
const NOT_FOREVER: &str = "a realm is kept forever, but its stream removes the oldest entries at its size; to refuse new ones instead, set keep_full to refuse";

#[derive(Clone, Debug)]
pub(crate) struct Stream {
    api: Api,
    name: Arc<str>,
    wanted: Arc<Wanted>,
    warnings: Arc<Warnings>,
    consumers: Arc<consumer::Shared>,
    /// The last number in the latest state, or 0 once the follower has taken it.
    noted_end: Arc<AtomicU64>,
    /// The [`size::unchecked_room`] of the latest state, less the entries since then.
    unchecked_room: Arc<AtomicI64>,
    /// Whether the latest state had too few replicas.
    lacks_replicas: Arc<AtomicBool>,
    /// Whether the stream was ever found, so that its absence means a deletion.
    was_found: Arc<AtomicBool>,
}

impl Stream {
    /// Names a stream without asking JetStream.
    pub(crate) fn new(api: &Api, wanted: Wanted) -> Self {
        Self {
            api: api.clone(),
            name: wanted.config.name.as_str().into(),
            wanted: Arc::new(wanted),
            warnings: Arc::default(),
            consumers: Arc::default(),
            noted_end: Arc::default(),
            unchecked_room: Arc::default(),
            lacks_replicas: Arc::default(),
            was_found: Arc::default(),
        }
    }

    /// Finds or creates a stream. With `waits`, only a permanent fault ends the attempts.
    pub(crate) async fn open(
        api: &Api,
        wanted: Wanted,
        waits: bool,
    ) -> Result<(Self, Info), BackboneError> {
        let stream = Self::new(api, wanted);
        let (name, started) = (stream.name().to_owned(), Instant::now());
        let is_clustered = api.link.client().server_info().cluster.is_some();
        loop {
            let fault = match setup::get_or_create(api, &stream.wanted).await {
                Ok(info) => {
                    if let Some(conflict) = stream.wanted.conflict(&info.config) {
                        return Err(BackboneError::Incompatible { name, conflict });
                    }
                    match stream.prepare(info).await {
                        Ok(info) => return Ok((stream, info)),
                        Err(fault) => fault,
                    }
                }
                Err(fault) => fault,
            };
            let cause = fault.to_string();
            if !fault.is_transient()
                || !(waits || is_clustered && started.elapsed() < START_TIMEOUT)
            {
                return Err(BackboneError::Stream { name, cause });
            }
            if stream.warnings.is_due() {
                tracing::warn!(cause, stream = name, "waiting for JetStream");
            }
            sleep(LONG_PAUSE).await;
        }
    }

    async fn prepare(&self, info: Info) -> Attempt<Info> {
        if self.wanted.is_log() {
            self.check_alone().await?;
        }
        let info = setup::apply_limits(&self.api, &self.wanted, info).await?;
        match self.api.link.health.connection_problem() {
            Some(problem) => Err(Fault::permanent(problem)),
            None => {
                if self.wanted.evicts_despite_forever(&info.config) {
                    tracing::warn!(stream = self.name(), "{NOT_FOREVER}");
                }
                if self.wanted.has_default_size() && info.config.max_bytes <= 0 {
                    tracing::warn!(stream = self.name(), "{NO_SIZE}");
                }
                self.was_found.store(true, Relaxed);
                Ok(info)
            }
        }
    }

    /// Notes the stream's end and its room, and warns if it has newly come to lack replicas.
    pub(crate) fn note(&self, info: &Info) {
        self.noted_end.store(info.state.last_sequence, Relaxed);
        self.unchecked_room
            .store(size::unchecked_room(info), Relaxed);
        let lacks_replicas = self.wanted.lacks_replicas(info);
        if !self.lacks_replicas.swap(lacks_replicas, Relaxed) && lacks_replicas {
            tracing::warn!(stream = self.name(), "{ONE_REPLICA}");
        }
    }

    /// The stream's last number, if one was noted since the previous call.
    pub(crate) fn take_noted_end(&self) -> Option<u64> {
        Some(self.noted_end.swap(0, Relaxed)).filter(|end| *end > 0)
    }

    pub(crate) fn wanted(&self) -> &Wanted {
        &self.wanted
    }

    /// A writer of entries that no station has made.
    pub(crate) fn writer(&self, info: &Info) -> StreamWriter {
        // The name of an inbox is unique.
        let digest = Sha256::digest(self.api.link.client().new_inbox());
        let id = RunId::new(std::array::from_fn(|index| digest[index]));
        StreamWriter::new(
            id,
            self.max_message(info).saturating_sub(layout::DATE_BYTES),
        )
    }

    /// The time of the entry with this number. An uploaded entry has its original time.
    pub(crate) async fn time_of(&self, sequence: u64) -> Attempt<WallMs> {
        let mut consumer = self.consumer(sequence).await?;
        consumer.limit_pulls(1);
        let entry = consumer.next(Duration::ZERO).await?;
        consumer.close().await;
        let entry = entry.filter(|entry| entry.sequence == sequence);
        let entry = entry.ok_or_else(|| Fault::transient("the message is missing"))?;
        Ok(entry.stored_at)
    }

    pub(crate) fn api(&self) -> &Api {
        &self.api
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn max_message(&self, info: &Info) -> usize {
        // A stream acknowledges a message above its `max_bytes`, and discards it at once.
        let room = info.config.max_bytes - MESSAGE_OVERHEAD;
        let limits = [info.config.max_message_size.into(), room].into_iter();
        let limits = limits.filter_map(|limit| usize::try_from(limit).ok().filter(|n| *n > 0));
        limits.fold(self.api.link.payload.get(), usize::min)
    }

    /// The limit that a message of `len` bytes has exceeded, if that explains `fault`.
    pub(crate) async fn exceeded_limit(&self, len: usize, fault: &Fault) -> Option<usize> {
        let limit = match fault.code {
            Some(ErrorCode::STREAM_MESSAGE_EXCEEDS_MAXIMUM) => {
                self.max_message(&self.info().await.ok()?)
            }
            _ => self.api.link.payload.get(),
        };
        (len > limit).then_some(limit)
    }

    pub(crate) async fn check_alone(&self) -> Attempt<()> {
        setup::check_alone(&self.api, &self.wanted).await
    }

    pub(crate) async fn exists(&self) -> Attempt<bool> {
        Ok(self.find().await?.is_some())
    }

    pub(crate) async fn find(&self) -> Attempt<Option<Info>> {
        let info = setup::get(&self.api, &self.wanted).await?;
        self.was_found.fetch_or(info.is_some(), Relaxed);
        Ok(info)
    }

    /// Replaces some fields of the configuration. This waits out an election.
    pub(crate) async fn update(&self, changes: &[(&str, Value)]) -> Attempt<Info> {
        retry(|| setup::update(&self.api, &self.name, changes)).await
    }

    /// A deleted stream is created again.
    async fn info(&self) -> Attempt<Info> {
        let info = match self.find().await? {
            Some(info) => info,
            None => {
                if self.was_found.load(Relaxed) {
                    sleep(DELETION_PAUSE).await;
                }
                setup::get_or_create(&self.api, &self.wanted).await?
            }
        };
        match self.wanted.conflict(&info.config) {
            Some(conflict) => Err(Fault::permanent(format_args!("it {conflict}"))),
            None => Ok(info),
        }
    }

    /// Asks the stream's leader for its state.
    pub(crate) async fn state(&self) -> Attempt<State> {
        self.state_with(0).await
    }

    /// Like `state`, for a stream that had a message with the number `known`.
    ///
    /// A new leader reports an earlier end until it has applied what its predecessor committed. So
    /// a replicated stream gets some time to reach that number, before it counts as rolled back.
    pub(crate) async fn state_with(&self, known: u64) -> Attempt<State> {
        Ok(self.info_with(known).await?.state)
    }

    /// Like `state_with`, and also returns the configuration.
    pub(crate) async fn info_with(&self, known: u64) -> Attempt<Info> {
        let started = Instant::now();
        loop {
            let info = self.info().await?;
            let is_replicated = info.config.num_replicas > 1;
            if !state::is_reliable(&info) {
                return Err(Fault::transient("the stream has no leader"));
            }
            let may_be_behind = is_replicated && started.elapsed() < LEADER_CATCH_UP;
            if info.state.last_sequence >= known || !may_be_behind {
                return Ok(info);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Counts an entry of `len` bytes against the noted room, and returns whether some is left. An
    /// entry that counts twice only brings a check forward.
    pub(crate) fn count(&self, len: usize) -> bool {
        let bytes = MESSAGE_OVERHEAD.saturating_add_unsigned(len as u64);
        self.unchecked_room.fetch_sub(bytes, Relaxed) > bytes
    }

    /// Like `append`, but leaves the last bytes of a refusing stream free.
    pub(crate) async fn append_if_room(&self, bytes: Bytes) -> Attempt<()> {
        if !self.count(bytes.len())
            && let Some(refusal) = size::refusal(&self.info().await?, bytes.len())
        {
            return Err(refusal);
        }
        self.append(bytes).await
    }

    /// Tries once to append a message.
    pub(crate) async fn append(&self, bytes: Bytes) -> Attempt<()> {
        let limit = self.api.link.payload.get();
        if bytes.len() > limit {
            return Err(Fault::permanent(format_args!(
                "a message exceeds {limit} bytes; raise max_payload, and restart the station"
            )));
        }
        let len = bytes.len();
        let published = self.api.publish(self.wanted.subject(), bytes).await;
        if self.wanted.is_log()
            && matches!(&published, Err(fault) if fault.kind == Kind::Full)
            && let Some(refusal) = size::refusal(&self.info().await?, len)
        {
            return Err(refusal);
        }
        published.inspect(|()| self.succeeded("append to"))
    }

    pub(crate) async fn consumer(&self, from: u64) -> Attempt<Consumer> {
        Consumer::create(&self.api, &self.name, &self.consumers, from).await
    }

    /// Records a problem of `operation` for this long, and returns whether it is new.
    pub(crate) fn raise(&self, operation: &'static str, text: String, life: Duration) -> bool {
        let source = Source::Stream(self.name.clone(), operation);
        self.api.link.health.raise(source, text, Some(life))
    }

    /// Ends the problem that `operation` had.
    pub(crate) fn succeeded(&self, operation: &'static str) {
        let source = Source::Stream(self.name.clone(), operation);
        self.api.link.health.clear(&source);
    }

    /// Reports a failed operation, and waits until it may be retried.
    pub(crate) async fn pause_after(&self, operation: &'static str, fault: &Fault) {
        let text = format!("cannot {operation} the stream {}: {fault}", self.name);
        let health = &self.api.link.health;
        // The problem of a connection is reported already, and ends with its cause.
        let is_own =
            !fault.is_transient() && health.connection_problem() != Some(fault.to_string());
        if is_own && self.raise(operation, text.clone(), PROBLEM_LIFE) {
            tracing::error!("{text}");
        } else if self.warnings.is_due() {
            tracing::warn!("{text}; retrying");
        } else {
            tracing::debug!("{text}; retrying");
        }
        sleep(if fault.is_transient() {
            RETRY_PAUSE
        } else {
            LONG_PAUSE
        })
        .await;
    }
}
