//! The steps with which `tidings data upload` replaces one realm's NATS stream by a log from the
//! local disk, to restore a backup or to move a station to NATS.
//!
//! If the stream already has publications, the upload copies them to disk (a *save*) and sends them
//! again after the log. The steps are separate so that the upload can prepare every realm before it
//! deletes anything. `plan` checks that the upload is possible. `prepare` closes the stream to the
//! stations, saves it and reserves the room, all of which `abandon` undoes. Only `begin` deletes
//! the stream. `send` and `finish` then fill the new one and open it.

use tidings::store::Retention;
use tidings::{RealmId, WallMs};
use tidings_nats::internal::{
    Bookmark, Claim, Settings, Size, Streams, Target, Upload, restore_name,
};
use tidings_store::LogStore;

use super::saves::Saves;
use super::sending::{self, Fallible, now};
use crate::startup::backbone::past::upload_name;

/// The settings that the operator has requested for the new stream.
#[derive(Clone, Copy)]
pub(super) struct Requested {
    /// The station's settings. The new stream keeps at least this much.
    pub(super) settings: Settings,
    /// The value of `--keep-bytes`, which is the only way to make the stream smaller.
    pub(super) size: Option<u64>,
    /// Whether the settings choose to evict, which matters for a log that states no policy.
    pub(super) evicts: bool,
}

/// How far a replacement has come. A step counts once it has begun, because it may be cancelled.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Planned,
    Closing,
    Replacing,
    Finished,
}

pub(super) struct Replacement {
    store: LogStore,
    saves: Saves,
    target: Target,
    /// Whether the realm has run on a backbone since the log ended. Later publications may then be
    /// lost, so readers get a gap after the log.
    is_restore: bool,
    /// The most generous limits among those of the request, the log, the saves and the old stream.
    settings: Settings,
    exact_size: Option<u64>,
    size: Size,
    claim: Option<Claim>,
    stage: Stage,
}

impl Replacement {
    /// Checks that the log can be uploaded. Returns `None` if the stream has it and its saves.
    /// `bookmark` is that of the log's folder.
    pub(super) async fn plan(
        streams: &mut Streams,
        store: LogStore,
        saves: Saves,
        bookmark: Option<&Bookmark>,
        requested: Requested,
    ) -> Fallible<Option<Self>> {
        let realm = store.realm();
        saves.names().for_each(|name| streams.add_save(realm, name));
        let (name, end) = name_and_end(&store);
        let target = streams.survey(realm, (&name, end), bookmark).await?;
        let mut plan = Self {
            store,
            saves,
            target,
            is_restore: bookmark.is_some() && target != Target::Unused,
            settings: requested.settings,
            exact_size: requested.size,
            size: streams.size(realm),
            claim: None,
            stage: Stage::Planned,
        };
        if target == Target::Uploaded && plan.has_uploaded_saves(streams).await? {
            // An upload that was killed may have left the stream closed, or its saves in place.
            streams.reopen(realm).await?;
            plan.saves.set_aside();
            return Ok(None);
        }
        let contents = plan.store.contents();
        let mut limits = contents.retention().unwrap_or_default();
        limits.refuses_when_full = contents.default_retention().refuses_when_full
            && (contents.states_policy() || !requested.evicts);
        plan.widen(limits);
        sending::measure(&mut plan.store, &mut plan.size)?;
        for save in plan.saves.open()? {
            plan.add_save(save.store)?;
        }
        plan.fit(streams.settings(realm).await?)?;
        Ok(Some(plan))
    }

    /// Whether the stream has all saves. It lacks them if another copy of the log was uploaded.
    async fn has_uploaded_saves(&self, streams: &Streams) -> Fallible<bool> {
        let upload = streams
            .bookmark(self.realm())
            .await?
            .and_then(|it| it.upload);
        Ok(self.saves.names().next().is_none() || upload == Some(self.upload_name()))
    }

    fn add_save(&mut self, mut store: LogStore) -> Fallible<()> {
        if let Some(limits) = store.contents().retention() {
            self.widen(limits);
        }
        sending::measure(&mut store, &mut self.size)
    }

    /// Widens the settings to those of the old `stream`, and checks that the history fits.
    fn fit(&mut self, stream: Option<Settings>) -> Fallible<()> {
        if let Some(stream) = stream {
            self.widen(stream.limits);
            self.settings.batch_signatures |= stream.batch_signatures;
        }
        self.settings.batch_signatures |= self.size.has_batches();
        Ok(self.size.check(self.settings.limits.bytes)?)
    }

    fn widen(&mut self, other: Retention) {
        let limits = &mut self.settings.limits;
        limits.age = limits.age.max(other.age);
        limits.bytes = (self.exact_size).unwrap_or_else(|| limits.bytes.max(other.bytes));
        limits.refuses_when_full |= other.refuses_when_full;
    }

    /// Closes the stream, saves its publications, and reserves the room for the whole history.
    pub(super) async fn prepare(&mut self, streams: &mut Streams) -> Fallible<()> {
        let (realm, (name, end)) = (self.realm(), name_and_end(&self.store));
        self.stage = Stage::Closing;
        let claim = self.claim.insert(streams.claim(realm, (&name, end)).await?);
        let (settings, unsaved) = (claim.settings(), claim.unsaved());
        if let Some(unsaved) = unsaved {
            let download = streams.download_log(realm).await?;
            if let Some((name, save)) = self.saves.add(unsaved, download).await? {
                streams.add_save(realm, &name);
                self.add_save(save.store)?;
            }
        }
        self.fit(settings)?;
        Ok(streams
            .reserve(self.claim(), self.settings, &self.size)
            .await?)
    }

    fn claim(&self) -> &Claim {
        self.claim.as_ref().expect("`prepare` has made the claim")
    }

    /// Gives the stream back to the stations after a failed or cancelled step, unless it may be
    /// deleted already. Returns whether the realm is open.
    pub(super) async fn abandon(&self, streams: &Streams) -> Fallible<bool> {
        match (self.stage, &self.claim) {
            (Stage::Replacing, _) => return Ok(false),
            (Stage::Finished, _) => return Ok(true),
            (Stage::Planned, _) => {}
            (Stage::Closing, None) => streams.reopen(self.realm()).await?,
            (Stage::Closing, Some(claim)) => {
                if streams.release(claim).await? {
                    self.saves.discard_written();
                }
            }
        }
        // An earlier upload may have deleted the stream.
        Ok(!streams.is_closed(self.realm()).await?)
    }

    /// Deletes the stream, and creates the new one.
    pub(super) async fn begin(&mut self, streams: &Streams) -> Fallible<Upload> {
        self.stage = Stage::Replacing;
        let replaced = streams.replace(self.claim(), self.settings).await;
        // After a refusal, no request is under way, so `abandon` can see what is left to undo.
        Ok(replaced.inspect_err(|_| self.stage = Stage::Closing)?)
    }

    /// Returns the number of publications.
    pub(super) async fn send(&mut self, upload: &mut Upload) -> Fallible<u64> {
        let mut saves = self.saves.open()?;
        sending::send(&mut self.store, &mut saves, self.is_restore, upload).await
    }

    /// Opens the new stream to the stations. All realms need the same `batch_signatures`.
    pub(super) async fn finish(&mut self, upload: Upload, batch_signatures: bool) -> Fallible<()> {
        (upload.finish(now(), &self.upload_name(), batch_signatures)).await?;
        self.stage = Stage::Finished;
        self.saves.set_aside();
        Ok(())
    }

    fn upload_name(&self) -> String {
        let log = upload_name(&self.store.contents());
        let save = self.saves.names().next_back();
        match self.is_restore || save.is_some() {
            true => restore_name(&log, save),
            false => log,
        }
    }

    pub(super) fn realm(&self) -> RealmId {
        self.store.realm()
    }

    pub(super) fn settings(&self) -> Settings {
        self.settings
    }

    /// A size that is enough, if the realm may become full because the upload restarts all ages.
    pub(super) fn needed_size(&self) -> Option<u64> {
        self.size.needed_with(self.settings.limits)
    }

    /// Whether the replaced stream directly followed the log, and never had a publication.
    pub(super) fn was_unused(&self) -> bool {
        self.target == Target::Unused
    }
}

/// The name of a log's upload, and when its last entry was stored.
fn name_and_end(store: &LogStore) -> (String, WallMs) {
    (upload_name(&store.contents()), end_of(store))
}

pub(super) fn end_of(store: &LogStore) -> WallMs {
    let contents = store.contents();
    contents.wall_time(contents.extent.last_at)
}
