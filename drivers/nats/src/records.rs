//! Shares membership records through two streams.
//!
//! Stations only append, and each merges what it reads by the records' own precedence. A station
//! that is out of date therefore cannot overwrite a tombstone.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tidings::Station;
use tidings::backbone::Entry;
use tidings::code::RecordRefusal;
use tidings_tokio::StationHandle;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::error::Attempt;
use crate::layout::SHORT_RECORD_AGE;
use crate::stream::Stream;

/// The interval at which a silent stream is compared with what the station has read.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A station stops answering from its records if it has been unable to update them for this long.
const MAX_STALENESS: Duration = Duration::from_secs(20);

pub(crate) struct Records {
    pub(crate) station: StationHandle,
    /// The streams of the short-lived and of the long-lived records.
    pub(crate) streams: [Stream; 2],
    /// Whether the station is up to date with each stream.
    pub(crate) current: watch::Sender<[bool; 2]>,
}

/// How far one stream has been read.
struct Progress {
    last: Option<Entry>,
    current_at: Instant,
}

impl Records {
    pub(crate) async fn run(self) {
        tokio::join!(self.write(), self.follow(0), self.follow(1));
    }

    async fn write(&self) {
        while let Some(writes) = self.station.next(Station::poll_record_writes).await {
            let appends = writes.put.iter().map(|record| {
                let retention = record.retain_until().since(record.issued_at());
                let is_long = Duration::from_millis(retention.unsigned_abs()) > SHORT_RECORD_AGE;
                self.streams[usize::from(is_long)].append(Bytes::copy_from_slice(record.as_bytes()))
            });
            let stored = !join_all(appends).await.contains(&false);
            self.station
                .with(|station, now| station.handle_records_written(now, stored));
        }
    }

    async fn follow(&self, index: usize) {
        let mut progress = Progress {
            last: None,
            current_at: Instant::now(),
        };
        loop {
            if let Err(error) = self.follow_once(index, &mut progress).await {
                self.streams[index]
                    .pause_after("follow", &error.to_string())
                    .await;
            }
            if progress.current_at.elapsed() > MAX_STALENESS {
                self.set_current(index, false);
            }
        }
    }

    /// Reads until the consumer is in doubt.
    async fn follow_once(&self, index: usize, progress: &mut Progress) -> Attempt<()> {
        let stream = &self.streams[index];
        let mut end = stream.last_stored().await?;
        progress.last.take_if(|last| last.sequence > end);
        let mut read = progress.last.as_ref().map_or(0, |last| last.sequence);
        let mut consumer = stream.consumer(read).await?;
        if progress.last.is_some() && consumer.next(CHECK_INTERVAL).await? != progress.last {
            progress.last = None;
            return Err("the stream has changed, so it is read again".into());
        }
        loop {
            if read >= end {
                progress.current_at = Instant::now();
                self.set_current(index, true);
            }
            if let Some(entry) = consumer.next(CHECK_INTERVAL).await? {
                self.restore(&entry);
                (read, progress.last) = (entry.sequence, Some(entry));
            } else {
                end = stream.last_stored().await?;
                if end != read {
                    return Ok(());
                }
            }
        }
    }

    fn restore(&self, entry: &Entry) {
        match self
            .station
            .with(|station, now| station.restore_record(now, &entry.bytes))
        {
            Ok(()) | Err(RecordRefusal::Superseded | RecordRefusal::Expired) => {}
            Err(reason) => {
                tracing::warn!(%reason, entry.sequence, "refused a record from JetStream")
            }
        }
    }

    fn set_current(&self, index: usize, is_current: bool) {
        self.current.send_modify(|current| {
            current[index] = is_current;
            let available = !current.contains(&false);
            self.station
                .with(|station, _| station.set_records_available(available));
        });
    }
}
