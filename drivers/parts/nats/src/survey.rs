//! Checks whether an *upload*, which copies a history from disk to JetStream, may replace a realm's
//! stream.
//!
//! An upload must not destroy publications. It is allowed if the stream has none, if they are all
//! later than the uploaded log, or if the stream still has an upload of the same log. In the last
//! two cases, the caller first copies the publications to its disk, which is called a *save*. This
//! file also checks that all replicas are online, and that the realm on NATS belongs to the same
//! key.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_nats::jetstream::stream::{Info, PeerInfo};
use tidings::crypto::Profile;
use tidings::internal::backbone::StreamReader;
use tidings::record::{Record, Subject};
use tidings::{KeyId, RealmId, WallMs};
use tokio::time::{Instant, sleep};

use crate::bookmark::{Bookmark, Lack};
use crate::download::Download;
use crate::fault::{Attempt, Fault};
use crate::layout::Description;
use crate::state;
use crate::stream::{LONG_PAUSE, Stream};
use crate::transfer::{Streams, TransferError, inspect};
use crate::unfinished::{Settings, Unfinished};

/// How long the replicas of a stream have to answer its leader, which asks them every second.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(8);

/// The state of the stream that an upload would replace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// There is no stream, or an unfinished upload, or a stream without publications.
    Empty,
    /// The stations created the stream when they left the folder's log, and it has never had a
    /// publication.
    Unused,
    /// A stream whose publications all came after the log's end.
    Later,
    /// A finished upload of the same log, and what has been published since, with nothing removed.
    Uploaded,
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

    /// Checks that a log can be uploaded. `log` has its name and the time of its last entry, and
    /// `bookmark` is that of its folder.
    ///
    /// # Errors
    /// The stream has other publications, or is unavailable.
    pub async fn survey(
        &self,
        realm: RealmId,
        log: (&str, WallMs),
        bookmark: Option<&Bookmark>,
    ) -> Result<Target, TransferError> {
        let stream = self.log(realm);
        let target = async {
            match inspect(&stream).await? {
                Some(info) => self.classify(realm, &info, log, bookmark).await,
                None => Ok(Target::Empty),
            }
        };
        let target = target.await;
        // A killed upload may have closed the stream just after a publication that now makes every
        // upload fail. Reopen it, or the stations could never use it again.
        if target.as_ref().is_err_and(|fault| !fault.is_transient()) {
            self.reopen(realm).await?;
        }
        target.map_err(TransferError::at(&stream))
    }

    pub(crate) async fn classify(
        &self,
        realm: RealmId,
        info: &Info,
        (name, end): (&str, WallMs),
        bookmark: Option<&Bookmark>,
    ) -> Attempt<Target> {
        if let Some(Unfinished { save, .. }) = Unfinished::of(&info.config) {
            return match save.is_none_or(|save| self.saves.contains(&(realm, save))) {
                true => Ok(Target::Empty),
                false => Err(Fault::permanent(
                    "another upload has saved its publications, and has not ended; repeat that upload from its folder, or choose another backbone name",
                )),
            };
        }
        if is_blank(&self.log(realm), info).await? {
            let follows_log = |own: &Bookmark| own.lacks == Some(Lack::LocalLog) && own.is_in(info);
            let is_whole = info.state.messages == info.state.last_sequence;
            return Ok(match bookmark.is_some_and(follows_log) && is_whole {
                true => Target::Unused,
                false => Target::Empty,
            });
        }
        if began_after(info, end) {
            Ok(Target::Later)
        } else if Bookmark::at_end_of(info).began_with(name) && has_all_publications(info) {
            Ok(Target::Uploaded)
        } else {
            Err(Fault::permanent(
                "it has publications, and did not begin after this log's end; to keep both, see \"After `data upload` refuses\" in docs/hosts.md, or to serve only this log, choose another backbone name",
            ))
        }
    }

    /// Returns the settings of a realm's stream, if that exists.
    ///
    /// # Errors
    /// The stream is unavailable, or one of its replicas is.
    pub async fn settings(&self, realm: RealmId) -> Result<Option<Settings>, TransferError> {
        let stream = self.log(realm);
        let info = (inspect_replicas(&stream).await).map_err(TransferError::at(&stream))?;
        Ok(info.map(|info| Settings::of(&info.config)))
    }

    /// Checks that each realm either has no member records on NATS, or has one from any of its
    /// `signers`. A realm is identified only by its name, so an earlier installation with other
    /// keys may have used the same streams.
    ///
    /// # Errors
    /// A realm belongs to another key, or the records are unavailable.
    pub async fn check_signers(
        &self,
        mut signers: BTreeMap<RealmId, BTreeSet<KeyId>>,
    ) -> Result<(), TransferError> {
        let stream = Stream::new(&self.api, self.layout.long_records());
        let check = async {
            let Some(info) = inspect(&stream).await? else {
                return Ok(());
            };
            let mut download = Download::begin(stream.clone(), &info).await?;
            let mut with_members = BTreeSet::new();
            while !signers.is_empty()
                && let Some(entry) = download.next_entry().await?
            {
                if let Ok(record) = Record::verify(Profile::ED25519, &entry.bytes)
                    && matches!(record.statement().subject(), Subject::Member(_))
                    && let Some(own) = signers.get(&record.realm())
                {
                    with_members.insert(record.realm());
                    if own.contains(&record.signer()) {
                        signers.remove(&record.realm());
                    }
                }
            }
            download.close().await;
            match signers.keys().find(|realm| with_members.contains(realm)) {
                Some(realm) => Err(Fault::permanent(format_args!(
                    "another key than this folder's has admitted the members of realm {:.16}; name a backup of that realm, or choose another backbone name",
                    realm.to_string()
                ))),
                None => Ok(()),
            }
        };
        check.await.map_err(TransferError::at(&stream))
    }
}

/// Like `inspect`, but waits until every replica has answered the leader again. While a server is
/// down, a cluster can delete a stream but may refuse to create it again. The flag `offline` alone
/// is not enough, because the cluster sets it only after a while.
pub(crate) async fn inspect_replicas(stream: &Stream) -> Attempt<Option<Info>> {
    let started = Instant::now();
    loop {
        let waited = started.elapsed();
        let Some(info) = inspect(stream).await? else {
            return Ok(None);
        };
        // `active` is the time since the replica's last answer, or zero if it has given none.
        let has_answered =
            |peer: &&PeerInfo| !peer.offline && !peer.active.is_zero() && peer.active <= waited;
        let followers = info.cluster.iter().flat_map(|cluster| &cluster.replicas);
        let (online, all) = (
            1 + followers.filter(has_answered).count(),
            info.config.num_replicas,
        );
        if online >= all {
            return Ok(Some(info));
        }
        if waited > REPLICA_TIMEOUT {
            return Err(Fault::permanent(format_args!(
                "only {online} of its {all} replicas are online; start all NATS servers, and try again"
            )));
        }
        sleep(LONG_PAUSE).await;
    }
}

/// Whether a stream has no publications, but at most empty entries and markers of gaps.
async fn is_blank(stream: &Stream, info: &Info) -> Attempt<bool> {
    if Description::of(&info.config).is_none() {
        return Err(Fault::permanent(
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

/// Whether an uploaded stream still has every entry, apart from the first. That one has no
/// publication, and the upload deletes it if the start of its log was removed.
fn has_all_publications(info: &Info) -> bool {
    let extent = state::extent(&info.state);
    extent.removed <= 1 && info.state.messages == extent.last.saturating_sub(extent.removed)
}

/// Whether the stations have created a stream after this time, and it still has its first entry.
fn began_after(info: &Info, time: WallMs) -> bool {
    let extent = state::extent(&info.state);
    Description::of(&info.config).is_some_and(|found| found.upload.is_none())
        && extent.removed == 0
        && extent.oldest_at > Some(time)
}
