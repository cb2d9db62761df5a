//! Writes a history into a new stream, which takes the place of an empty one.
//!
//! An upload can be killed at any step. Until its last request, the stream has a subject and a
//! description that no station accepts, and the next upload replaces such a stream.

use std::time::Duration;

use async_nats::jetstream::stream::{DiscardPolicy, Info};
use bytes::Bytes;
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tidings::backbone::Entry;
use tidings::internal::backbone::{Piece, StreamReader, StreamWriter};
use tidings::record::Record;
use tidings::store::Retention;
use tidings::{RealmId, WallMs};
use tokio::time::sleep;

use crate::api::{Api, retry};
use crate::bookmark::{Bookmark, Lack};
use crate::download::Download;
use crate::fault::{Attempt, Fault, Kind};
use crate::layout::{self, Description, MAX_AGE, UNFINISHED};
use crate::records::stream_of;
use crate::stream::{DELETION_PAUSE, Stream};
use crate::transfer::{Streams, TransferError, inspect};
use crate::{setup, state};

/// The most messages that wait for their acknowledgement.
const WINDOW: usize = 512;
/// How long an append that was under way may take to show in a stream that has been closed.
const SETTLE: Duration = Duration::from_secs(1);
const TOO_SMALL: &str = "the history does not fit, and it needs more room in NATS than in a log; \
    raise --keep-bytes, or give JetStream more storage";

/// What an upload finds in the place of its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// No stream, an unfinished upload, or only heartbeats and markers.
    Empty,
    /// The stream that directly followed the folder's log. It has never had a publication.
    Unused,
    /// A finished upload of the same log.
    Uploaded,
}

impl Streams {
    /// Checks that the log with this `name` can be uploaded. `bookmark` is that of its folder.
    ///
    /// # Errors
    /// The stream has other publications, or is unavailable.
    pub async fn target(
        &self,
        realm: RealmId,
        name: &str,
        bookmark: Option<&Bookmark>,
    ) -> Result<Target, TransferError> {
        let stream = self.log(realm);
        let target = async {
            let Some(info) = inspect(&stream).await? else {
                return Ok(Target::Empty);
            };
            if !is_finished(&info) {
                return self.check_save(realm, &info).map(|()| Target::Empty);
            }
            if !is_blank(&stream, &info).await? {
                let is_same = Bookmark::at_end_of(&info).began_with(name);
                self.reopen(&stream, &info).await?;
                return is_same.then_some(Target::Uploaded).ok_or_else(occupied);
            }
            let follows_log =
                |own: &Bookmark| own.lacks == Some(Lack::LocalLog) && own.is_in(&info);
            let is_whole = info.state.messages == info.state.last_sequence;
            Ok(match bookmark.is_some_and(follows_log) && is_whole {
                true => Target::Unused,
                false => Target::Empty,
            })
        };
        target.await.map_err(TransferError::at(&stream))
    }

    /// Replaces the empty stream of a realm with one that only the returned upload can use.
    ///
    /// # Errors
    /// As for [`target`](Self::target), or JetStream refuses a stream of that size.
    pub async fn upload(&self, realm: RealmId, limits: Retention) -> Result<Upload, TransferError> {
        let stream = self.log(realm);
        let upload = async {
            let subject = self
                .layout
                .upload_subject(&self.api.link.client.new_inbox());
            self.remove_empty(realm, &stream).await?;
            let mut wanted = self.layout.log(realm, None);
            let config = &mut wanted.config;
            (config.subjects, config.description) =
                (vec![subject.clone()], Some(self.unfinished(realm)));
            // Nothing may leave the stream before the upload has ended.
            (config.max_age, config.discard) = (Duration::ZERO, DiscardPolicy::New);
            config.max_bytes = match limits.bytes {
                state::UNLIMITED.. => 0,
                bytes => bytes.cast_signed(),
            };
            let created = retry(|| setup::get_or_create(&self.api, &wanted)).await;
            let info = created.map_err(|fault| match fault.kind {
                Kind::Full => no_room(limits.bytes),
                _ => fault,
            })?;
            check_subject(&info, &subject)?;
            Ok(Upload {
                api: self.api.clone(),
                writer: stream.writer(&info),
                stream: stream.clone(),
                subject,
                limits,
                stored: 0,
            })
        };
        upload.await.map_err(TransferError::at(&stream))
    }

    async fn remove_empty(&self, realm: RealmId, stream: &Stream) -> Attempt<()> {
        let Some(info) = inspect(stream).await? else {
            return Ok(());
        };
        self.check_save(realm, &info)?;
        if is_finished(&info) {
            // A running station must not append between the last look and the deletion.
            let info = self.close_stream(stream).await?;
            if !is_blank(stream, &info).await? {
                self.reopen(stream, &info).await?;
                return Err(occupied());
            }
        }
        let subject = format!("STREAM.DELETE.{}", stream.name());
        let deleted = self.api.request::<Value>(subject, &json!({})).await;
        // A large stream may take longer than its request.
        if deleted.is_err() {
            sleep(DELETION_PAUSE).await;
        }
        match inspect(stream).await? {
            Some(_) => deleted.map(drop),
            None => Ok(()),
        }
    }

    /// Takes a stream's subject away from the stations, and returns the stream's final state.
    pub(crate) async fn close_stream(&self, stream: &Stream) -> Attempt<Info> {
        let inbox = self.api.link.client.new_inbox();
        (self.set_subject(stream, self.layout.upload_subject(&inbox))).await?;
        sleep(SETTLE).await;
        inspect(stream).await?.ok_or_else(taken_over)
    }

    /// Gives a stream back to the stations, if this upload or a killed one has closed it.
    pub(crate) async fn reopen(&self, stream: &Stream, info: &Info) -> Attempt<()> {
        match self.layout.is_closed(&info.config) {
            true => self.set_subject(stream, stream.wanted().subject()).await,
            false => Ok(()),
        }
    }

    async fn set_subject(&self, stream: &Stream, subject: String) -> Attempt<()> {
        let changes = [("subjects", json!([subject]))];
        let updated = retry(|| setup::update(&self.api, stream.name(), &changes)).await;
        updated.map(drop)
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

/// A stream that is being filled.
#[derive(Debug)]
pub struct Upload {
    api: Api,
    stream: Stream,
    /// Only this upload knows it, so nobody else's message gets between its own.
    subject: String,
    writer: StreamWriter,
    limits: Retention,
    stored: u64,
}

impl Upload {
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
                Kind::Full => Fault::lasting(TOO_SMALL),
                _ => fault,
            })?;
            self.stored += window.len() as u64;
        }
        Ok(())
    }

    /// Whether the history has batch signatures, so that its stations must allow them.
    pub fn has_batches(&self) -> bool {
        self.writer.has_batches()
    }

    /// Applies the limits, and opens the stream to the stations as the upload of the log `name`.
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
        let (api, name) = (&self.api, self.stream.name());
        let info = inspect(&self.stream).await?.ok_or_else(taken_over)?;
        check_subject(&info, &self.subject)?;
        if info.state.messages != self.stored {
            return Err(Fault::lasting(TOO_SMALL));
        }
        if self.writer.is_cut() {
            let below_second = json!({"seq": 2});
            retry(|| api.request::<Value>(format!("STREAM.PURGE.{name}"), &below_second)).await?;
        }
        let discard = layout::discard(self.limits.refuses_when_full);
        let mut changes = vec![
            ("subjects", json!([self.stream.wanted().subject()])),
            ("description", json!(description.to_string())),
            ("discard", json!(discard)),
        ];
        changes.extend(setup::age_fields(
            &info.config,
            self.limits.age.min(MAX_AGE),
        ));
        retry(|| setup::update(api, name, &changes)).await.map(drop)
    }
}

fn is_finished(info: &Info) -> bool {
    let description = info.config.description.as_deref();
    !description.is_some_and(|text| text.starts_with(UNFINISHED))
}

/// Whether a stream has only heartbeats and markers.
pub(crate) async fn is_blank(stream: &Stream, info: &Info) -> Attempt<bool> {
    if Description::of(&info.config).is_none() {
        return Err(Fault::lasting(
            "it has an unknown layout; upgrade, or choose another backbone name",
        ));
    }
    let mut download = Download::begin(stream.clone(), info).await?;
    while let Some(entry) = download.next_entry().await? {
        if !StreamReader::is_blank(&entry) {
            download.close().await;
            return Ok(false);
        }
    }
    Ok(true)
}

fn check_subject(info: &Info, subject: &str) -> Attempt<()> {
    (info.config.subjects == [subject])
        .then_some(())
        .ok_or_else(taken_over)
}

fn occupied() -> Fault {
    Fault::lasting(
        "it has publications, and did not begin after this log's end; choose another backbone name, or back the stream up and delete it",
    )
}

fn no_room(bytes: u64) -> Fault {
    let mib = bytes >> 20;
    Fault::lasting(format_args!(
        "JetStream cannot reserve its size limit of {mib} MiB; pass a smaller --keep-bytes, or give JetStream more storage"
    ))
}

pub(crate) fn taken_over() -> Fault {
    Fault::lasting("a station or another upload has replaced it; stop that, and try again")
}
