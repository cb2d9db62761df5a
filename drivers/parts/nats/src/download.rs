//! Reads a whole JetStream stream, up to the end that it had when the download began. A backup uses
//! this, and so does an upload that must copy a stream's publications before it replaces that
//! stream.

use std::fmt;

use async_nats::jetstream::stream::Info;
use tidings::backbone::Entry;
use tidings::store::Retention;
use tidings::{RealmId, WallMs};
use tokio::time::{Instant, sleep};

use crate::api::{REQUEST_TIMEOUT, RETRY_TIMEOUT, retry};
use crate::bookmark::Bookmark;
use crate::consumer::Consumer;
use crate::fault::{Attempt, Fault};
use crate::layout::Description;
use crate::stream::{LONG_PAUSE, Stream};
use crate::tail::last_readable;
use crate::transfer::{Streams, TransferError, inspect};
use crate::{policy, state};

/// The stream of a realm.
#[derive(Debug)]
pub struct LogDownload {
    /// Its entries.
    pub entries: Download,
    /// Its limits. Those of a sealed stream are from before the seal, if it has recorded them.
    pub retention: Retention,
    /// Whether it refuses publications when it is full, once a station keeps its realm.
    pub refuses_if_kept: bool,
    /// Whether the operator has sealed it in NATS, so that it can never get another entry.
    pub is_sealed: bool,
    /// Whether the seal has erased its age and its policy, and it has no record of them.
    pub has_lost_limits: bool,
    /// Its identity.
    pub bookmark: Bookmark,
    /// If its newest messages are unreadable, the time of the last one.
    pub damaged_until: Option<WallMs>,
}

impl Streams {
    /// Begins to read the stream of a realm.
    ///
    /// # Errors
    /// The stream is missing, unavailable, or not a finished one of a known layout.
    pub async fn download_log(&self, realm: RealmId) -> Result<LogDownload, TransferError> {
        let stream = self.log(realm);
        let failed = TransferError::at(&stream);
        let mut info = inspect(&stream).await.and_then(readable).map_err(&failed)?;
        let mut has_lost_limits = info.config.sealed;
        if has_lost_limits && let Some(config) = policy::before_seal(&info) {
            (info.config, has_lost_limits) = (config, false);
        }
        let entries = Download::begin(stream, &info).await.map_err(failed)?;
        let extent = state::extent(&info.state);
        Ok(LogDownload {
            retention: state::retention(&info.config),
            refuses_if_kept: policy::refuses_if_kept(&info),
            is_sealed: info.config.sealed,
            has_lost_limits,
            bookmark: Bookmark::at_end_of(&info),
            damaged_until: (entries.end.max(extent.removed) < extent.last)
                .then_some(extent.last_at),
            entries,
        })
    }

    /// Begins to read the streams of the records.
    ///
    /// # Errors
    /// As for [`download_log`](Self::download_log). Only the stream of the terms may be missing.
    pub async fn download_records(&self) -> Result<Vec<Download>, TransferError> {
        let (layout, mut downloads) = (&self.layout, Vec::new());
        for (wanted, is_required) in [
            (layout.short_records(), true),
            (layout.long_records(), true),
            (layout.terms(), false),
        ] {
            let stream = Stream::new(&self.api, wanted);
            let failed = TransferError::at(&stream);
            let found = inspect(&stream).await.map_err(&failed)?;
            if found.is_some() || is_required {
                let info = readable(found).map_err(&failed)?;
                downloads.push(Download::begin(stream, &info).await.map_err(failed)?);
            }
        }
        Ok(downloads)
    }
}

fn readable(found: Option<Info>) -> Attempt<Info> {
    match found {
        None => Err(Fault::permanent(
            "it does not exist; check the backbone's name",
        )),
        Some(info) if Description::of(&info.config).is_none() => Err(Fault::permanent(
            "it has an unfinished upload or an unknown layout; finish the upload, or upgrade",
        )),
        Some(info) => Ok(info),
    }
}

/// The messages of one stream, in order.
pub struct Download {
    stream: Stream,
    consumer: Option<Consumer>,
    /// The number before the first message, and that of the last readable one.
    removed: u64,
    end: u64,
    previous: Option<Entry>,
}

impl Download {
    pub(crate) async fn begin(stream: Stream, info: &Info) -> Attempt<Self> {
        Ok(Self {
            removed: state::extent(&info.state).removed,
            end: retry(|| last_readable(&stream, &info.state)).await?,
            stream,
            consumer: None,
            previous: None,
        })
    }

    /// Returns the next message, or `None` at the end. It waits out an election or a restart.
    ///
    /// # Errors
    /// NATS stays unavailable, or the stream has been replaced.
    pub async fn next(&mut self) -> Result<Option<Entry>, TransferError> {
        let next = self.next_entry().await;
        next.map_err(|fault| TransferError::at(&self.stream)(fault))
    }

    pub(crate) async fn next_entry(&mut self) -> Attempt<Option<Entry>> {
        let started = Instant::now();
        while self.position() < self.end {
            match self.receive().await {
                Ok(entry) if entry.sequence > self.position() => {
                    self.previous = Some(entry.clone());
                    return Ok(Some(entry));
                }
                // A new consumer repeats the previous message, unless the stream has changed.
                Ok(entry) if Some(&entry) == self.previous.as_ref() => {}
                Ok(_) => return Err(Fault::transient("it was replaced meanwhile")),
                Err(fault) if fault.is_transient() && started.elapsed() < RETRY_TIMEOUT => {
                    self.consumer = None;
                    sleep(LONG_PAUSE).await;
                }
                Err(fault) => return Err(fault),
            }
        }
        self.close().await;
        Ok(None)
    }

    async fn receive(&mut self) -> Attempt<Entry> {
        let from = self.position();
        let consumer = match &mut self.consumer {
            Some(consumer) => consumer,
            none => none.insert(self.stream.consumer(from).await?),
        };
        let entry = consumer.next(REQUEST_TIMEOUT).await?;
        entry.ok_or_else(|| Fault::transient("the consumer stopped early"))
    }

    pub(crate) async fn close(&mut self) {
        if let Some(consumer) = self.consumer.take() {
            consumer.close().await;
        }
    }

    fn position(&self) -> u64 {
        self.previous.as_ref().map_or(0, |entry| entry.sequence)
    }

    /// The share of the stream that has been read, from 0 to 1.
    pub fn progress(&self) -> f64 {
        let [done, total] = [self.position(), self.end].map(|n| n.saturating_sub(self.removed));
        (done as f64 / total.max(1) as f64).min(1.0)
    }
}

impl fmt::Debug for Download {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Download")
            .field(&self.stream.name())
            .finish()
    }
}
