//! Uploads a realm's history from disk to JetStream, to move it to NATS or to restore a backup.
//!
//! `Size` first measures whether the history fits. `Upload` then fills the new stream that
//! `claim.rs` has created, and opens it to the stations. Membership records go to their own
//! streams.
//!
//! An upload can be killed at any step. Until its last request, the stream has a subject and a
//! description that no station accepts, and the next upload replaces such a stream.

use async_nats::jetstream::stream::Info;
use bytes::Bytes;
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tidings::backbone::Entry;
use tidings::internal::backbone::{Piece, StreamWriter};
use tidings::record::Record;
use tidings::store::Retention;
use tidings::{RealmId, RunId, WallMs};

use crate::api::{Api, retry};
use crate::fault::{Attempt, Fault, Kind, taken_over};
use crate::layout::{self, DATE_BYTES, Description, MAX_AGE};
use crate::records::stream_of;
use crate::stream::Stream;
use crate::transfer::{Streams, TransferError, inspect};
use crate::unfinished::Settings;
use crate::{policy, setup};

/// The most messages that wait for their acknowledgement.
const WINDOW: usize = 512;
/// What a stream in files counts for each message, besides its subject and its payload.
const STORED_OVERHEAD: usize = 30;
/// Room for the markers and the heartbeat that an upload adds to its logs.
const SPARE_BYTES: u64 = 4096;
/// What the heartbeats of an idle stream add to it.
const IDLE_BYTES_PER_SECOND: u64 = 3;
const TOO_SMALL: &str = "the history does not fit, and it needs more room in NATS than in a log; \
    raise --keep-bytes, or give JetStream more storage";

impl Streams {
    /// Begins to measure a history for the stream of a realm.
    pub fn size(&self, realm: RealmId) -> Size {
        let link = &self.api.link;
        let subject = self.layout.upload_subject(&link.client().new_inbox());
        let max_message = link.payload.get();
        Size {
            stream: self.log(realm),
            writer: StreamWriter::new(RunId::new([0; 8]), max_message.saturating_sub(DATE_BYTES)),
            max_message,
            overhead: STORED_OVERHEAD + subject.len(),
            longest: 0,
            times: None,
            bytes: SPARE_BYTES,
        }
    }

    /// Appends records to their streams. Stations merge them with what is there, so this can
    /// neither undo a revocation nor do harm when it is repeated.
    ///
    /// # Errors
    /// A stream is unavailable or full.
    pub async fn upload_records(&self, records: &[Record]) -> Result<(), TransferError> {
        let layout = &self.layout;
        let streams = [
            layout.short_records(),
            layout.long_records(),
            layout.terms(),
        ];
        for (index, wanted) in streams.into_iter().enumerate() {
            let own = Vec::from_iter(records.iter().filter(|record| stream_of(record) == index));
            if own.is_empty() {
                continue;
            }
            let (stream, _) = &Stream::open(&self.api, wanted, false).await?;
            for window in own.chunks(WINDOW) {
                let appends = window.iter().map(|record| {
                    retry(move || stream.append(Bytes::copy_from_slice(record.as_bytes())))
                });
                try_join_all(appends)
                    .await
                    .map_err(TransferError::at(stream))?;
            }
        }
        Ok(())
    }
}

/// The room that a history needs in a stream.
#[derive(Debug)]
pub struct Size {
    stream: Stream,
    writer: StreamWriter,
    /// The longest message that NATS takes.
    max_message: usize,
    /// What the stream counts for each message besides its payload.
    overhead: usize,
    longest: usize,
    /// The original times of the first and the last entry.
    times: Option<(WallMs, WallMs)>,
    bytes: u64,
}

impl Size {
    /// Counts the next pieces.
    pub fn add(&mut self, pieces: &[Piece]) {
        for entry in self.writer.write(pieces) {
            let length = DATE_BYTES + entry.bytes.len();
            self.longest = self.longest.max(length);
            let first = self.times.map_or(entry.stored_at, |(first, _)| first);
            self.times = Some((first, entry.stored_at));
            self.bytes += (self.overhead + length) as u64;
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether the history has batch signatures, so that its stations must allow them.
    pub fn has_batches(&self) -> bool {
        self.writer.has_batches()
    }

    /// A size that is enough, if a stream with these `limits` may refuse publications before the
    /// history expires.
    ///
    /// NATS counts the age of all entries from the upload, so nothing leaves the stream for one
    /// whole age. Publications are assumed to go on at the history's rate. A history of less than
    /// an eighth of the age shows no rate, and is assumed to come once more.
    pub fn needed_with(&self, limits: Retention) -> Option<u64> {
        let (first, last) = self.times?;
        let (age, span) = (
            limits.age.as_millis(),
            u128::from(last.since(first).unsigned_abs()),
        );
        if !limits.refuses_when_full || limits.age >= MAX_AGE {
            return None;
        }
        let growth = match (age / 8 + 1..age).contains(&span) {
            true => u64::try_from(u128::from(self.bytes) * age / span).ok()?,
            false => self.bytes,
        };
        let peak = self.bytes + growth;
        // A stream is full at seven eighths, so a quarter more leaves some slack.
        let with_heartbeats = peak + limits.age.as_secs() * IDLE_BYTES_PER_SECOND;
        limits.is_full_at(peak).then_some(with_heartbeats / 4 * 5)
    }

    /// Checks that the history fits a stream whose size is `limit`.
    ///
    /// # Errors
    /// The history or one of its messages is too long.
    pub fn check(&self, limit: u64) -> Result<(), TransferError> {
        let why = if self.longest > self.max_message {
            format!("a message has {} bytes; raise max_payload", self.longest)
        } else if self.bytes > limit {
            let mib = self.bytes.div_ceil(1 << 20);
            format!(
                "the history needs more room in NATS than in a log; raise --keep-bytes to at least {mib}MiB"
            )
        } else {
            return Ok(());
        };
        Err(TransferError::at(&self.stream)(Fault::permanent(why)))
    }
}

/// A stream that is being filled.
#[derive(Debug)]
pub struct Upload {
    api: Api,
    stream: Stream,
    /// Only this upload knows it, so nobody else's message gets between its own.
    subject: String,
    pub(crate) writer: StreamWriter,
    settings: Settings,
    stored: u64,
}

impl Upload {
    pub(crate) fn new(
        api: &Api,
        stream: &Stream,
        info: &Info,
        subject: String,
        settings: Settings,
    ) -> Self {
        Self {
            api: api.clone(),
            stream: stream.clone(),
            subject,
            writer: stream.writer(info),
            settings,
            stored: 0,
        }
    }

    /// Appends the next pieces, and waits until NATS has stored them.
    ///
    /// # Errors
    /// NATS has refused or lost a message. The upload must then begin again.
    pub async fn write(&mut self, pieces: &[Piece]) -> Result<(), TransferError> {
        let entries = self.writer.write(pieces);
        self.send(&entries)
            .await
            .map_err(TransferError::at(&self.stream))
    }

    async fn send(&mut self, entries: &[Entry]) -> Attempt<()> {
        for window in entries.chunks(WINDOW) {
            let messages = Vec::from_iter(window.iter().map(layout::date));
            let sent = self
                .api
                .publish_all(&self.subject, self.stored, &messages)
                .await;
            sent.map_err(|fault| match fault.kind {
                Kind::Full => Fault::permanent(TOO_SMALL),
                _ => fault,
            })?;
            self.stored += window.len() as u64;
        }
        Ok(())
    }

    /// Applies the settings, and opens the stream to the stations as the upload of the log `name`.
    ///
    /// # Errors
    /// The stream is unavailable, or does not have all that was written.
    pub async fn finish(
        mut self,
        now: WallMs,
        name: &str,
        batch_signatures: bool,
    ) -> Result<(), TransferError> {
        let description = Description {
            upload: Some(name.to_owned()),
            batch_signatures,
        };
        let opened = self.open(now, &description).await;
        opened.map_err(TransferError::at(&self.stream))
    }

    async fn open(&mut self, now: WallMs, description: &Description) -> Attempt<()> {
        let heartbeat = self.writer.heartbeat(now);
        self.send(&heartbeat).await?;
        let info = self.inspect().await?;
        if info.state.messages != self.stored {
            return Err(Fault::permanent(TOO_SMALL));
        }
        if self.writer.is_cut() {
            retry(|| self.delete_first()).await?;
        }
        let limits = self.settings.limits;
        let mut changes = vec![
            ("subjects", json!([self.stream.wanted().subject()])),
            ("description", json!(description.to_string())),
        ];
        changes.extend(policy::fields(&info.config, limits.refuses_when_full));
        changes.extend(setup::age_fields(&info.config, limits.age.min(MAX_AGE)));
        self.stream.update(&changes).await.map(drop)
    }

    /// This is no purge, because a cluster of NATS 2.9.10 can repeat a partial purge as a full one
    /// when it restarts.
    async fn delete_first(&self) -> Attempt<()> {
        // The answer to an earlier attempt may have been lost.
        if self.inspect().await?.state.first_sequence > 1 {
            return Ok(());
        }
        let subject = format!("STREAM.MSG.DELETE.{}", self.stream.name());
        let first = json!({"seq": 1, "no_erase": true});
        self.api.request::<Value>(subject, &first).await.map(drop)
    }

    /// Fails unless the stream is still this upload's.
    async fn inspect(&self) -> Attempt<Info> {
        let is_own = |info: &Info| info.config.subjects == [self.subject.as_str()];
        let info = inspect(&self.stream).await?;
        info.filter(is_own).ok_or_else(taken_over)
    }
}
