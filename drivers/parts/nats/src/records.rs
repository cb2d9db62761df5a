//! Shares membership records between stations (servers) through three NATS streams, so that all of
//! them agree on who is a member.
//!
//! Stations only append to the streams. When a station reads two versions of a record, their
//! contents decide which one wins, and not their order. An outdated station therefore cannot
//! overwrite a revocation (a *tombstone*).
//!
//! JetStream can lose messages. Whenever a stream looks inconsistent, and also at regular
//! intervals, a station reads it again from the start, and writes back the records that it holds
//! but did not find. A station that is not up to date with every stream stops answering from its
//! records.

use std::time::Duration;

use async_nats::jetstream::stream::State;
use bytes::Bytes;
use futures_util::future::join_all;
use tidings::Station;
use tidings::backbone::Entry;
use tidings::record::Record;
use tidings_tokio::StationHandle;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::audit::Audit;
use crate::consumer::Consumer;
use crate::fault::{Attempt, Fault};
use crate::layout::SHORT_RECORD_AGE;
use crate::others::{Others, restore};
use crate::stream::Stream;
use crate::tail::last_readable;
use crate::terms::{Failed, TermStream, is_term};

/// The interval at which the state of a stream is compared with what the station has read.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The interval at which a stream is read again even if it looks consistent, because its state does
/// not reveal damaged messages.
const AUDIT_INTERVAL: Duration = Duration::from_mins(10);
/// A station stops answering from its records if it has been unable to update them for this long.
const MAX_STALENESS: Duration = Duration::from_secs(20);
/// NATS may have restarted just before this station. The other stations get this long to reconnect
/// and to pass on a lost tombstone, before this one admits a member.
const GRACE: Duration = Duration::from_secs(3);
/// The index of the stream with the memberships and the tombstones.
const LONG: usize = 1;
/// The index of the stream with the terms, which may not exist.
const TERMS: usize = 2;
/// The index that stands for the other stations, after those of the streams.
const OTHERS: usize = 3;

pub(crate) struct Records {
    pub(crate) station: StationHandle,
    /// The streams of the short-lived records, of the long-lived ones, and of the terms.
    pub(crate) streams: [Stream; 3],
    pub(crate) terms: TermStream,
    pub(crate) others: Others,
    /// Whether the station is up to date with each stream, and with the other stations.
    pub(crate) current: watch::Sender<[bool; 4]>,
}

/// What the station knows about one stream from earlier readings.
struct Progress {
    index: usize,
    current_at: Instant,
    /// The number of unreadable messages in the last complete audit, if there was one.
    holes: Option<u64>,
}

impl Records {
    pub(crate) async fn run(self) {
        tokio::join!(
            self.write(),
            self.follow(0),
            self.follow(LONG),
            self.follow(TERMS),
            self.sync_with_others()
        );
    }

    /// Appends the station's new records to their streams. If an append fails, it sends the record
    /// directly to the other stations.
    async fn write(&self) {
        let mut failed = Failed::default();
        while let Some(mut writes) = self.station.next(Station::poll_record_writes).await {
            let left_out = failed.take_from(&mut writes);
            let has_streams =
                !writes.put.iter().any(is_term) || self.terms.exists() || self.terms.create().await;
            if !has_streams {
                failed.insert(&writes.put);
            }
            let appends = writes.put.iter().map(async |record| {
                let (index, bytes) = (stream_of(record), Bytes::copy_from_slice(record.as_bytes()));
                let is_stored = (has_streams || index != TERMS) && self.append(index, bytes).await;
                if !is_stored {
                    self.others.announce(record).await;
                }
                is_stored
            });
            let stored = !join_all(appends).await.contains(&false);
            self.station.with(|station, now| {
                station.handle_records_written(now, stored);
                // If the stream does not exist yet, its first audit will find the terms that were
                // left out.
                if self.terms.exists() {
                    station.handle_records_lost(&left_out, 0);
                } else if !stored {
                    failed.insert(&left_out);
                }
            });
        }
    }

    /// Asks the other stations for the tombstones that the streams may lack, and then answers their
    /// requests for the same. It begins again with each new NATS client.
    async fn sync_with_others(&self) {
        let mut changes = self.current.subscribe();
        let has_read = changes.wait_for(|current| !current[..OTHERS].contains(&false));
        has_read.await.ok();
        let has_members = self.station.with(|station, _| {
            let is_long = |record| stream_of(record) == LONG;
            station.has_realm_key() || station.stored_records().any(is_long)
        });
        let sync = || async {
            let wait = if has_members { GRACE } else { Duration::ZERO };
            self.others.ask(wait).await?;
            // A term is announced only once, so the station listens before it is ready.
            let messages = self.others.listen().await?;
            self.set_current(OTHERS, true);
            self.others.serve(messages, || self.terms.doubt()).await;
            Ok::<_, async_nats::Error>(())
        };
        loop {
            let next_session = self.others.next_session();
            if let Err(error) = sync().await {
                tracing::warn!(%error, "cannot reach the other stations");
            }
            next_session.await;
        }
    }

    async fn append(&self, index: usize, bytes: Bytes) -> bool {
        let result = self.streams[index].append(bytes).await;
        if let Err(fault) = &result {
            self.streams[index].pause_after("append to", fault).await;
        }
        result.is_ok()
    }

    async fn follow(&self, index: usize) {
        let mut progress = Progress {
            index,
            current_at: Instant::now(),
            holes: None,
        };
        loop {
            let followed = match index {
                TERMS => self.follow_terms(&mut progress).await,
                _ => self.follow_once(&mut progress).await,
            };
            if let Err(fault) = followed {
                self.streams[index].pause_after("follow", &fault).await;
            }
            if progress.current_at.elapsed() > MAX_STALENESS {
                self.set_current(index, false);
            }
        }
    }

    /// Follows the stream of the terms, or waits until it may exist.
    async fn follow_terms(&self, progress: &mut Progress) -> Attempt<()> {
        if self.terms.look().await? {
            self.others.announce_term_stream().await;
            return self.follow_once(progress).await;
        }
        self.streams[TERMS].succeeded("follow");
        self.set_current(TERMS, true);
        let holds_terms = || {
            self.station
                .with(|station, _| station.stored_records().any(is_term))
        };
        self.terms.wait(holds_terms).await;
        progress.current_at = Instant::now();
        Ok(())
    }

    /// Audits the whole stream, and then follows it until it needs another audit.
    async fn follow_once(&self, progress: &mut Progress) -> Attempt<()> {
        let (index, is_first) = (progress.index, progress.holes.is_none());
        let stream = &self.streams[index];
        let held = self.station.with(|station, _| {
            let records = station.stored_records();
            let records = records.filter(|record| stream_of(record) == index);
            records.cloned().collect()
        });
        let state = stream.state().await?;
        let mut audit = Audit::new(held, &state, last_readable(stream, &state).await?);
        let mut consumer = stream.consumer(0).await?;
        let read = self.read_all(&mut audit, stream, &mut consumer).await?;
        let has_holes = audit.holes > 0;
        self.repair(progress, audit);
        if is_first && has_holes {
            // An empty message asks the running stations to read the stream again.
            self.append(index, Bytes::new()).await;
        }
        stream.succeeded("follow");
        if index == LONG {
            // The connection may have been down before this audit, so the station may have missed
            // the announcement that the stream of the terms exists.
            self.terms.doubt();
        }
        self.read_on(progress, &mut consumer, state, read).await?;
        consumer.close().await;
        Ok(())
    }

    /// Reads the stream up to `audit.end`. Returns the number of the last entry.
    async fn read_all(
        &self,
        audit: &mut Audit,
        stream: &Stream,
        consumer: &mut Consumer,
    ) -> Attempt<u64> {
        let mut read = 0;
        while read < audit.end {
            let entry = consumer.next(CHECK_INTERVAL).await?;
            let entry = entry.ok_or_else(|| Fault::transient("the consumer stopped early"))?;
            if entry.sequence > read + 1 {
                // The oldest messages may have expired since the audit began.
                let first = stream.state().await?.first_sequence;
                audit.holes += entry.sequence.saturating_sub(first.max(read + 1));
            }
            audit.found(&entry.bytes);
            self.restore(&entry);
            read = entry.sequence;
        }
        Ok(read)
    }

    /// Makes the station write back the records that an audit has found missing, and logs the loss.
    fn repair(&self, progress: &mut Progress, audit: Audit) {
        let known = progress.holes.replace(audit.holes).unwrap_or(0);
        let (holes, lost) = (audit.holes.saturating_sub(known), audit.into_lost());
        let rewritten = self
            .station
            .with(|station, _| station.handle_records_lost(&lost, holes));
        let stream = self.streams[progress.index].name();
        if holes > 0 {
            tracing::warn!(
                stream,
                holes,
                "a record stream has unreadable messages; unless a running station writes them back, submit the latest records again"
            );
        }
        if rewritten > 0 {
            tracing::warn!(
                stream,
                records = rewritten,
                "JetStream has lost records; writing them back"
            );
        }
    }

    /// Follows a stream that had `state` and was read up to `read`. Returns when the stream looks
    /// inconsistent, when another station asks for an audit, or after `AUDIT_INTERVAL`.
    async fn read_on(
        &self,
        progress: &mut Progress,
        consumer: &mut Consumer,
        state: State,
        mut read: u64,
    ) -> Attempt<()> {
        let (stream, started) = (&self.streams[progress.index], Instant::now());
        let (mut end, mut numbered) = (read, state.last_sequence.max(read));
        while started.elapsed() < AUDIT_INTERVAL {
            let (checked, next_check) = (read, Instant::now() + CHECK_INTERVAL);
            loop {
                if read >= end {
                    progress.current_at = Instant::now();
                    self.set_current(progress.index, true);
                }
                let wait = next_check.saturating_duration_since(Instant::now());
                let Some(entry) = consumer.next(wait).await? else {
                    break;
                };
                self.restore(&entry);
                if entry.bytes.is_empty() || entry.sequence > numbered + 1 {
                    return Ok(());
                }
                (read, numbered) = (entry.sequence, entry.sequence);
                if wait.is_zero() {
                    break;
                }
            }
            let now = stream.state().await?;
            let has_shrunk = now.last_sequence < numbered
                || now.deleted_count != state.deleted_count
                || (1..now.first_sequence).contains(&checked);
            // If a newer message proves unreadable, the next audit finds the true end.
            if now.last_sequence > numbered {
                end = now.last_sequence;
            }
            if has_shrunk || end > read && read == checked {
                break;
            }
        }
        Ok(())
    }

    fn restore(&self, entry: &Entry) {
        if !entry.bytes.is_empty() {
            restore(&self.station, &entry.bytes, Some(entry.sequence));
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

/// The index of the stream that stores a record.
pub(crate) fn stream_of(record: &Record) -> usize {
    if is_term(record) {
        return TERMS;
    }
    let retention = record.retain_until().since(record.issued_at());
    usize::from(Duration::from_millis(retention.unsigned_abs()) > SHORT_RECORD_AGE)
}
