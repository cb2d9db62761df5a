//! Keeps the former calls for uploading a history to JetStream, so that versions 0.1.5 and 0.1.6 of
//! the `tidings` command still compile with this crate. They are built on a [`Claim`], an upload's
//! exclusive use of a stream.

use tidings::store::Retention;
use tidings::{RealmId, WallMs};

use crate::bookmark::Bookmark;
use crate::claim::{Claim, save_name};
use crate::download::LogDownload;
use crate::fault::taken_over;
use crate::survey::Target;
use crate::transfer::{Streams, TransferError};
use crate::unfinished::Settings;
use crate::upload::Upload;

/// The end of a log after which no stream can have begun.
const NEVER: WallMs = WallMs::new(u64::MAX);

/// A claim on a stream that needs a save.
#[derive(Debug)]
pub struct Closed {
    realm: RealmId,
    claim: Claim,
    settings: Settings,
    unsaved: (WallMs, u64),
}

impl Closed {
    /// A name for the save.
    pub fn save_name(&self) -> String {
        save_name(self.unsaved)
    }

    /// When NATS stored the first entry.
    pub fn began(&self) -> WallMs {
        self.unsaved.0
    }
}

#[doc(hidden)]
impl Streams {
    pub async fn target(
        &self,
        realm: RealmId,
        name: &str,
        bookmark: Option<&Bookmark>,
    ) -> Result<Target, TransferError> {
        let target = self.survey(realm, (name, NEVER), bookmark).await?;
        if target == Target::Uploaded {
            self.reopen(realm).await?;
        }
        Ok(target)
    }

    /// Leaves each failure to `target`, which the caller asks next.
    pub async fn has_later(&self, realm: RealmId, end: WallMs) -> Result<bool, TransferError> {
        let target = self.survey(realm, ("", end), None).await;
        Ok(matches!(target, Ok(Target::Later)))
    }

    pub async fn close(
        &self,
        realm: RealmId,
        end: WallMs,
    ) -> Result<(Closed, LogDownload), TransferError> {
        let claim = self.claim(realm, ("", end)).await?;
        let Some((settings, unsaved)) = claim.settings().zip(claim.unsaved()) else {
            self.release(&claim).await?;
            return Err(TransferError::at(&self.log(realm))(taken_over()));
        };
        let closed = Closed {
            realm,
            claim,
            settings,
            unsaved,
        };
        Ok((closed, self.download_log(realm).await?))
    }

    pub async fn give_back(&self, closed: Closed) -> Result<(), TransferError> {
        self.release(&closed.claim).await.map(drop)
    }

    pub async fn give_up(&mut self, closed: Closed) -> Result<(), TransferError> {
        self.add_save(closed.realm, &closed.save_name());
        self.replace(&closed.claim, closed.settings).await.map(drop)
    }

    /// `claim` refuses a stream with publications, because it is neither later nor of this log.
    pub async fn upload(&self, realm: RealmId, limits: Retention) -> Result<Upload, TransferError> {
        let claim = self.claim(realm, ("", NEVER)).await?;
        let settings = Settings {
            limits,
            batch_signatures: false,
        };
        self.replace(&claim, settings).await
    }
}

#[doc(hidden)]
impl Upload {
    /// Whether the history has batch signatures, so that its stations must allow them.
    pub fn has_batches(&self) -> bool {
        self.writer.has_batches()
    }
}
