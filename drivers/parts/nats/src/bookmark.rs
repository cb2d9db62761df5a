//! Detects at startup that a realm's stream lacks history, and gives its readers a *gap*, a notice
//! that publications may be missing.
//!
//! NATS may have lost or rolled back the stream while the station was down, and a stream of layout
//! 1 has no id that would show this. The station's folder therefore stores a *bookmark*: the
//! sequence number and the time of one message. If the stream ends before that number, or has
//! assigned it at a later time, history is missing. `reconcile` then appends a *marker*, which
//! readers receive as a gap. It does the same if the folder has a local log that was never
//! uploaded. While the station runs, `progress` moves the bookmark to the stream's end.
//!
//! An upload that restores a backup appends that marker itself, and shows this by the name `LOG
//! restored`. If it has also kept the publications of the stream that it replaced, the name of that
//! copy (its *save*) follows.

mod progress;
mod rollback;

use std::collections::BTreeMap;

use async_nats::jetstream::stream::Info;
use serde::{Deserialize, Serialize};
use tidings::backbone::Entry;
use tidings::internal::backbone::Piece;
use tidings::record::Record;
use tidings::store::Extent;
use tidings::{RealmId, WallMs};
use tokio::sync::mpsc;

pub(crate) use self::progress::follow;
use crate::fault::Attempt;
use crate::layout::Description;
use crate::state;
use crate::stream::Stream;

/// The clocks of a cluster's servers may differ by this many milliseconds.
const CLOCK_SLACK_MS: u64 = 1000;
const RESTORED: &str = " restored";

/// The name of an upload that restores `log`, appends a marker, and then sends `save`, if any.
pub fn restore_name(log: &str, save: Option<&str>) -> String {
    match save {
        Some(save) => format!("{log}{RESTORED} {save}"),
        None => format!("{log}{RESTORED}"),
    }
}

/// What a station's folder has stored from earlier runs.
#[derive(Debug, Default)]
pub struct Past {
    /// The kept realms.
    pub realms: BTreeMap<RealmId, RealmPast>,
    /// The current records that the folder has issued.
    pub records: Vec<Record>,
    /// Gets each newer bookmark while the station runs, for the folder to store.
    pub progress: Option<mpsc::Sender<(RealmId, Bookmark)>>,
}

/// What a station's folder has stored about the history of one realm.
#[derive(Debug, Default)]
pub struct RealmPast {
    /// Identifies the stream that the previous start used.
    pub bookmark: Option<Bookmark>,
    /// The log from before the move to the backbone, if it has entries that are still wanted.
    pub local: Option<LocalLog>,
    /// Whether this start has appended a marker.
    pub is_marked: bool,
    /// Whether that marker is for the end of a stream that NATS still has.
    pub is_rolled_back: bool,
}

/// A log in a data folder.
#[derive(Clone, Debug)]
pub struct LocalLog {
    /// The name that its upload has.
    pub name: String,
    /// When its newest entry was stored.
    pub last_at: WallMs,
}

/// Identifies a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bookmark {
    /// The number of one message.
    sequence: u64,
    /// When NATS stored that message, in Unix milliseconds.
    stored_at: u64,
    /// The name of the upload with which the stream began.
    pub upload: Option<String>,
    /// Set if the realm has earlier history that this stream lacks.
    pub lacks: Option<Lack>,
}

/// Where the history that a stream lacks was stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Lack {
    /// In the folder's own log, which nobody has uploaded.
    LocalLog,
    /// In a stream that is lost.
    EarlierStream,
}

impl Past {
    /// Returns the records with which the station starts. It always takes the folder's revocations.
    /// It takes the other records only if a stream is new, because NATS then lacks the memberships
    /// too, and the station would refuse its members.
    pub(crate) fn take_records(&mut self) -> Vec<Record> {
        let is_new = self.realms.values().any(|realm| realm.is_marked);
        self.records
            .retain(|record| is_new || record.is_tombstone());
        std::mem::take(&mut self.records)
    }
}

impl Bookmark {
    pub(crate) fn at_end_of(info: &Info) -> Self {
        let extent = state::extent(&info.state);
        Self {
            sequence: extent.last,
            stored_at: extent.last_at.as_millis(),
            upload: Description::of(&info.config).and_then(|found| found.upload),
            lacks: None,
        }
    }

    /// Whether the stream began with an upload of the log that has this name.
    pub fn began_with(&self, log: &str) -> bool {
        let upload = self.upload.as_deref();
        upload.and_then(|name| name.split(RESTORED).next()) == Some(log)
    }

    fn is_restore(&self) -> bool {
        (self.upload.as_deref()).is_some_and(|name| name.contains(RESTORED))
    }

    /// Whether `info` describes the bookmarked stream, and that still reaches the bookmark.
    pub(crate) fn is_in(&self, info: &Info) -> bool {
        self.names_stream_of(info) && info.state.last_sequence >= self.sequence
    }

    /// Whether `info` describes the bookmarked stream, whose end may be lost.
    fn names_stream_of(&self, info: &Info) -> bool {
        Self::at_end_of(info).upload == self.upload && !self.precedes(&state::extent(&info.state))
    }

    /// Whether a stream began after the bookmark was made.
    pub(crate) fn precedes(&self, extent: &Extent) -> bool {
        self.precedes_by(extent, CLOCK_SLACK_MS)
    }

    /// Like `precedes`, for a stream that is known to differ, so that clocks cause no false alarm.
    pub(crate) fn is_replaced_by(&self, extent: &Extent) -> bool {
        self.precedes_by(extent, 0)
    }

    fn precedes_by(&self, extent: &Extent, slack_ms: u64) -> bool {
        let latest = WallMs::new(self.stored_at).saturating_add(slack_ms);
        extent.removed < self.sequence && extent.oldest_at > Some(latest)
    }
}

/// Appends a marker if the stream lacks history that `past` knows of. Returns the updated `past`.
pub(crate) async fn reconcile(stream: &Stream, past: &RealmPast) -> Attempt<RealmPast> {
    let known = past.bookmark.as_ref().map_or(0, |old| old.sequence);
    let mut info = stream.info_with(known).await?;
    let is_same = past.bookmark.as_ref().is_some_and(|old| old.is_in(&info));
    let mut writer = stream.writer(&info);
    let mut is_rolled_back = false;
    // A bookmark needs a message, so append an empty entry. NATS gives it a number and a time.
    if info.state.messages == 0 {
        append(stream, writer.heartbeat(WallMs::new(0))).await?;
        info = stream.info_with(info.state.last_sequence + 1).await?;
    }
    let (mut bookmark, extent) = (Bookmark::at_end_of(&info), state::extent(&info.state));
    let loss = match (&past.bookmark, &past.local) {
        (Some(old), _) if is_same || old.names_stream_of(&info) => {
            let until = rollback::find(stream, old, &info, is_same).await?;
            bookmark.lacks = old.lacks;
            is_rolled_back = until.is_some() && !old.is_replaced_by(&extent);
            // A new leader may have reported an earlier end than the stream has.
            if until.is_none() && bookmark.sequence < old.sequence {
                bookmark = old.clone();
            }
            until.map(|until| (Lack::EarlierStream, until))
        }
        // A restore has appended its own marker. A plain upload of an older backup has not, and is
        // handled by the next arm.
        (Some(_), _) if bookmark.is_restore() => None,
        // All hosts use the same time, so a reader gets one gap for all their markers.
        (Some(_), _) => Some((
            Lack::EarlierStream,
            extent.oldest_at.unwrap_or(extent.last_at),
        )),
        (None, Some(local)) if !bookmark.began_with(&local.name) => {
            Some((Lack::LocalLog, local.last_at))
        }
        (None, _) => None,
    };
    if let Some((lack, until)) = loss {
        append(stream, writer.write(&[Piece::Hole(until)])).await?;
        bookmark.lacks = Some(lack);
    }
    Ok(RealmPast {
        bookmark: Some(bookmark),
        local: past.local.clone(),
        is_marked: loss.is_some(),
        is_rolled_back,
    })
}

async fn append(stream: &Stream, entries: Vec<Entry>) -> Attempt<()> {
    for entry in entries {
        stream.append(entry.bytes).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Bookmark, Lack};

    #[test]
    fn a_bookmark_of_the_first_format_keeps_its_meaning() {
        for (text, lack) in [
            ("local_log", Lack::LocalLog),
            ("earlier_stream", Lack::EarlierStream),
        ] {
            let stored =
                format!(r#"{{"sequence":7,"stored_at":9,"upload":"1f-3","lacks":"{text}"}}"#);
            let expected = Bookmark {
                sequence: 7,
                stored_at: 9,
                upload: Some("1f-3".into()),
                lacks: Some(lack),
            };
            assert_eq!(serde_json::from_str::<Bookmark>(&stored).unwrap(), expected);
        }
    }
}
