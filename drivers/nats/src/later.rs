//! Lets an upload replace a stream whose publications all came after its backup.
//!
//! If NATS loses a stream, the running stations create another, and publishers go on. The upload
//! *closes* that stream, so that nobody appends. Its caller then saves the entries on its own disk.
//! Only after that is the stream *given up*, which marks it as an unfinished upload with the name
//! of the save. From then on, only an upload that has the save may replace the stream.

use async_nats::jetstream::stream::Info;
use serde_json::json;
use tidings::{RealmId, WallMs};

use crate::api::retry;
use crate::download::LogDownload;
use crate::fault::{Attempt, Fault};
use crate::layout::{Description, UNFINISHED};
use crate::transfer::{Streams, TransferError, inspect};
use crate::upload::{is_blank, taken_over};
use crate::{setup, state};

const WITH_SAVE: &str = " with the save ";

/// A stream that no station can append to.
#[derive(Debug)]
pub struct Closed {
    realm: RealmId,
    /// The stream after the last append.
    info: Info,
}

impl Closed {
    /// A name for the save. The names of a realm's saves sort by their age.
    pub fn save_name(&self) -> String {
        let began = self.began().as_millis();
        format!("{began:016}-{:016}", self.info.state.last_sequence)
    }

    /// When NATS stored the first entry.
    pub fn began(&self) -> WallMs {
        let extent = state::extent(&self.info.state);
        extent.oldest_at.unwrap_or_default()
    }
}

impl Streams {
    /// The name of a realm's stream.
    pub fn log_name(&self, realm: RealmId) -> String {
        self.log(realm).name().to_owned()
    }

    /// Declares that the caller has a save, and will upload it. Call it for the oldest one first.
    pub fn add_save(&mut self, realm: RealmId, name: &str) {
        self.saves.push((realm, name.to_owned()));
    }

    /// Whether the stream has publications, and began after a log whose last entry has this time.
    ///
    /// # Errors
    /// The stream is unavailable.
    pub async fn has_later(&self, realm: RealmId, end: WallMs) -> Result<bool, TransferError> {
        let stream = self.log(realm);
        let has_later = async {
            match inspect(&stream).await? {
                Some(info) if began_after(&info, end) => Ok(!is_blank(&stream, &info).await?),
                _ => Ok(false),
            }
        };
        has_later.await.map_err(TransferError::at(&stream))
    }

    /// Closes a stream that [has later publications](Self::has_later), and begins to read it.
    ///
    /// # Errors
    /// The stream is unavailable, or has been replaced.
    pub async fn close(
        &self,
        realm: RealmId,
        end: WallMs,
    ) -> Result<(Closed, LogDownload), TransferError> {
        let stream = self.log(realm);
        let close = async {
            let is_later = |info: &Info| began_after(info, end);
            (inspect(&stream).await?.filter(is_later)).ok_or_else(taken_over)?;
            let info = self.close_stream(&stream).await?;
            is_later(&info).then_some(info).ok_or_else(taken_over)
        };
        let info = close.await.map_err(TransferError::at(&stream))?;
        Ok((Closed { realm, info }, self.download_log(realm).await?))
    }

    /// Gives a stream back to the stations, because it could not be saved.
    ///
    /// # Errors
    /// The stream is unavailable.
    pub async fn give_back(&self, closed: Closed) -> Result<(), TransferError> {
        let stream = self.log(closed.realm);
        let reopened = self.reopen(&stream, &closed.info).await;
        reopened.map_err(TransferError::at(&stream))
    }

    /// Lets [`upload`](Self::upload) replace a stream whose save is on the caller's disk.
    ///
    /// # Errors
    /// The stream is unavailable, or has changed since it was closed.
    pub async fn give_up(&mut self, closed: Closed) -> Result<(), TransferError> {
        let stream = self.log(closed.realm);
        self.add_save(closed.realm, &closed.save_name());
        let changes = [("description", json!(self.unfinished(closed.realm)))];
        let give_up = async {
            let is_unchanged = |info: &Info| {
                info.config.subjects == closed.info.config.subjects
                    && info.state.last_sequence == closed.info.state.last_sequence
            };
            (inspect(&stream).await?.filter(is_unchanged)).ok_or_else(taken_over)?;
            retry(|| setup::update(&self.api, stream.name(), &changes)).await
        };
        give_up.await.map(drop).map_err(TransferError::at(&stream))
    }

    /// The description of this upload's stream until it has ended.
    pub(crate) fn unfinished(&self, realm: RealmId) -> String {
        match self.saves.iter().rfind(|(of, _)| *of == realm) {
            Some((_, save)) => format!("{UNFINISHED}{WITH_SAVE}{save}"),
            None => UNFINISHED.to_owned(),
        }
    }

    /// Fails if an unfinished stream stands for a save that the caller does not have.
    pub(crate) fn check_save(&self, realm: RealmId, info: &Info) -> Attempt<()> {
        let description = info.config.description.as_deref().unwrap_or_default();
        match description.split_once(WITH_SAVE) {
            Some((_, save)) if !self.saves.contains(&(realm, save.to_owned())) => {
                Err(Fault::lasting(
                    "another upload has saved its publications, and has not ended; repeat that upload from its folder, or delete the stream to give them up",
                ))
            }
            _ => Ok(()),
        }
    }
}

/// Whether the stations have created a stream after this time, and it still has its first entry.
fn began_after(info: &Info, time: WallMs) -> bool {
    let extent = state::extent(&info.state);
    Description::of(&info.config).is_some_and(|found| found.upload.is_none())
        && extent.removed == 0
        && extent.oldest_at > Some(time)
}
