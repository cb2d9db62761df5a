//! Gives an *upload*, which copies a history from disk to JetStream, exclusive use of a realm's
//! stream, and then replaces the stream or gives it back.
//!
//! Replacing a stream deletes it, so the steps are ordered to lose nothing if the upload fails.
//! `claim` *closes* the stream: it changes the subject, so that no station can append. If the
//! stream has publications, the caller copies them to its own disk, which is called a *save*.
//! `reserve` then checks that JetStream has the room and the replicas for the new stream. Up to
//! this point, `release` undoes everything.
//!
//! Only `replace` deletes the stream. It first writes the name of the save into the stream's
//! description, so that from then on only an upload with that save may replace the stream.

use std::time::Duration;

use async_nats::jetstream::stream::{DiscardPolicy, Info};
use serde_json::{Value, json};
use tidings::{RealmId, WallMs};
use tokio::time::sleep;

use crate::api::retry;
use crate::fault::{Attempt, Fault, Kind, taken_over};
use crate::stream::{DELETION_PAUSE, Stream};
use crate::survey::{Target, inspect_replicas};
use crate::transfer::{Streams, TransferError, inspect};
use crate::unfinished::{Settings, Unfinished};
use crate::upload::{Size, Upload};
use crate::{setup, state};

/// How long an append that was in flight may take to appear in a stream that has been closed.
const SETTLE: Duration = Duration::from_secs(1);

/// An upload's exclusive use of the stream of one realm.
#[derive(Debug)]
pub struct Claim {
    realm: RealmId,
    /// The stream's subject while this upload holds it. Nobody else knows it.
    subject: String,
    /// The state of the stream after it was closed. `None` if the realm had no stream.
    closed: Option<Info>,
    has_publications: bool,
}

impl Claim {
    /// The settings of the closed stream.
    pub fn settings(&self) -> Option<Settings> {
        self.closed.as_ref().map(|info| Settings::of(&info.config))
    }

    /// If the stream has publications to save, returns the time of its first entry and the number
    /// of its last.
    pub fn unsaved(&self) -> Option<(WallMs, u64)> {
        let info = self.closed.as_ref().filter(|_| self.has_publications)?;
        let extent = state::extent(&info.state);
        Some((extent.oldest_at.unwrap_or_default(), extent.last))
    }

    /// Whether the stream still has this claim's subject, so that nobody else has taken it over.
    fn holds(&self, info: &Info) -> bool {
        info.config.subjects == [self.subject.as_str()]
    }
}

/// A name for the save of a stream that is [unsaved](Claim::unsaved). The names sort by age.
pub fn save_name((began, last): (WallMs, u64)) -> String {
    format!("{:016}-{last:016}", began.as_millis())
}

impl Streams {
    /// Closes the stream of a realm, if it has one. `log` is as for [`survey`](Self::survey).
    ///
    /// # Errors
    /// As for `survey`. The stations then get the stream back, if NATS allows that.
    pub async fn claim(&self, realm: RealmId, log: (&str, WallMs)) -> Result<Claim, TransferError> {
        let (stream, inbox) = (self.log(realm), self.api.link.client().new_inbox());
        let mut claim = Claim {
            realm,
            subject: self.layout.upload_subject(&inbox),
            closed: None,
            has_publications: false,
        };
        let failed = TransferError::at(&stream);
        claim.closed = inspect(&stream).await.map_err(&failed)?;
        let close = async {
            if claim.closed.is_some() {
                stream
                    .update(&[("subjects", json!([claim.subject]))])
                    .await?;
                sleep(SETTLE).await;
                let info = inspect(&stream).await?.filter(|info| claim.holds(info));
                let info = info.ok_or_else(taken_over)?;
                let target = self.classify(realm, &info, log, None).await?;
                claim.has_publications = matches!(target, Target::Later | Target::Uploaded);
                claim.closed = Some(info);
            }
            Ok(())
        };
        if let Err(fault) = close.await {
            self.release(&claim).await.ok();
            return Err(failed(fault));
        }
        Ok(claim)
    }

    /// Checks that JetStream can create the new stream, and has room for a history of this `size`.
    /// To find out, it applies the new size and replicas to the closed stream, which loses no
    /// entry.
    ///
    /// # Errors
    /// JetStream lacks the room or a server, or is unavailable.
    pub async fn reserve(
        &self,
        claim: &Claim,
        settings: Settings,
        size: &Size,
    ) -> Result<(), TransferError> {
        let (stream, limit) = (self.log(claim.realm), settings.limits.bytes);
        let reserve = async {
            let info = match &claim.closed {
                Some(info) => info.clone(),
                None => self.create(claim, settings).await?,
            };
            // JetStream reserves no room for an unlimited stream, so set a limit briefly to test
            // for it.
            let is_limited = limit < state::UNLIMITED;
            let room = if is_limited { limit } else { size.bytes() };
            let room = room.max(info.state.bytes).cast_signed();
            if room > info.config.max_bytes {
                let resized = stream.update(&[("max_bytes", json!(room))]).await;
                resized.map_err(|fault| no_room(fault, limit, size.bytes()))?;
                if !is_limited {
                    let own = [("max_bytes", json!(info.config.max_bytes))];
                    stream.update(&own).await?;
                }
            }
            if let Some(count) = self
                .replicas(claim)
                .filter(|it| *it > info.config.num_replicas)
            {
                stream.update(&[("num_replicas", json!(count))]).await?;
            }
            inspect_replicas(&stream).await.map(drop)
        };
        reserve.await.map_err(TransferError::at(&stream))
    }

    /// Undoes the claim, unless another upload has taken the stream over. Returns whether the
    /// stations can use the stream again. Do not call this after `replace` has succeeded.
    ///
    /// # Errors
    /// The stream is unavailable. The next upload then finds it closed.
    pub async fn release(&self, claim: &Claim) -> Result<bool, TransferError> {
        let stream = self.log(claim.realm);
        let release = async {
            let Some(now) = inspect(&stream).await?.filter(|info| claim.holds(info)) else {
                return Ok(false);
            };
            let Some(Info { config, .. }) = &claim.closed else {
                return self.delete(&stream).await.map(|()| false);
            };
            let mut changes = vec![
                ("max_bytes", json!(config.max_bytes)),
                ("num_replicas", json!(config.num_replicas)),
            ];
            let is_usable = Unfinished::of(&now.config).is_none();
            if is_usable {
                changes.push(("subjects", json!([stream.wanted().subject()])));
            }
            stream.update(&changes).await.map(|_| is_usable)
        };
        release.await.map_err(TransferError::at(&stream))
    }

    /// Gives the stations back a complete stream that a killed upload has left closed.
    ///
    /// # Errors
    /// The stream is unavailable.
    pub async fn reopen(&self, realm: RealmId) -> Result<(), TransferError> {
        let stream = self.log(realm);
        let reopen = async {
            if let Some(Info { config, .. }) = inspect(&stream).await?
                && self.layout.is_closed(&config)
                && Unfinished::of(&config).is_none()
            {
                let subjects = [("subjects", json!([stream.wanted().subject()]))];
                stream.update(&subjects).await?;
            }
            Ok(())
        };
        reopen.await.map_err(TransferError::at(&stream))
    }

    /// Whether an upload has left the stream of a realm in a state that the stations cannot use.
    ///
    /// # Errors
    /// The stream is unavailable.
    pub async fn is_closed(&self, realm: RealmId) -> Result<bool, TransferError> {
        let stream = self.log(realm);
        let info = inspect(&stream).await.map_err(TransferError::at(&stream))?;
        Ok(info.is_some_and(|info| self.layout.is_closed(&info.config)))
    }

    /// Replaces a reserved stream with one that only the returned upload can use. The caller must
    /// have [added](Self::add_save) the save of its publications.
    ///
    /// # Errors
    /// The stream is unavailable, or has changed since it was closed.
    pub async fn replace(
        &self,
        claim: &Claim,
        settings: Settings,
    ) -> Result<Upload, TransferError> {
        let stream = self.log(claim.realm);
        let replace = async {
            if let Some(closed) = &claim.closed {
                let is_unchanged = |info: &Info| {
                    claim.holds(info) && info.state.last_sequence == closed.state.last_sequence
                };
                (inspect(&stream).await?.filter(is_unchanged)).ok_or_else(taken_over)?;
                let description = json!(self.unfinished(claim.realm, settings));
                stream.update(&[("description", description)]).await?;
                self.delete(&stream).await?;
            }
            let info = self.create(claim, settings).await?;
            let subject = claim.subject.clone();
            Ok(Upload::new(&self.api, &stream, &info, subject, settings))
        };
        replace.await.map_err(TransferError::at(&stream))
    }

    /// Creates the new stream, unless the claim has done so already.
    async fn create(&self, claim: &Claim, settings: Settings) -> Attempt<Info> {
        let mut layout = self.layout.clone();
        layout.replicas = self.replicas(claim);
        let (mut wanted, limit) = (layout.log(claim.realm, None), settings.limits.bytes);
        let config = &mut wanted.config;
        config.subjects = vec![claim.subject.clone()];
        config.description = Some(self.unfinished(claim.realm, settings));
        // Nothing may leave the stream before the upload has ended.
        (config.max_age, config.discard) = (Duration::ZERO, DiscardPolicy::New);
        config.max_bytes = match limit {
            state::UNLIMITED.. => 0,
            bytes => bytes.cast_signed(),
        };
        let created = retry(|| setup::get_or_create(&self.api, &wanted)).await;
        let info = created.map_err(|fault| no_room(fault, limit, 0))?;
        claim.holds(&info).then_some(info).ok_or_else(taken_over)
    }

    async fn delete(&self, stream: &Stream) -> Attempt<()> {
        let subject = format!("STREAM.DELETE.{}", stream.name());
        let deleted = self.api.request::<Value>(subject, &json!({})).await;
        // Deleting a large stream can outlast the request's timeout.
        if deleted.is_err() {
            sleep(DELETION_PAUSE).await;
        }
        match inspect(stream).await? {
            Some(_) => deleted.map(drop),
            None => Ok(()),
        }
    }

    /// The replicas of the closed stream, unless the settings name more.
    fn replicas(&self, claim: &Claim) -> Option<usize> {
        let found = claim.closed.as_ref().map(|info| info.config.num_replicas);
        found.max(self.layout.replicas)
    }

    fn unfinished(&self, realm: RealmId, settings: Settings) -> String {
        let newest = self.saves.iter().rfind(|(of, _)| *of == realm);
        let save = newest.map(|(_, name)| name.clone());
        Unfinished { settings, save }.to_string()
    }
}

/// Names the next step if JetStream has refused a stream's `limit`, or the `needed` bytes of a
/// stream without one.
fn no_room(fault: Fault, limit: u64, needed: u64) -> Fault {
    match (fault.kind, limit) {
        (Kind::Full, state::UNLIMITED..) => Fault::permanent(format_args!(
            "JetStream has no room for a history of {} MiB; give it more storage",
            needed.div_ceil(1 << 20)
        )),
        (Kind::Full, _) => Fault::permanent(format_args!(
            "JetStream cannot reserve its size limit of {} MiB; pass a smaller --keep-bytes, or give JetStream more storage",
            limit >> 20
        )),
        _ => fault,
    }
}
