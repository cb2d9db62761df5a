//! Notices that a stream lacks history which a folder knows of, and tells its readers.
//!
//! A stream of layout 1 has no id. A folder therefore remembers the number and the time of one
//! message. A stream that ends before that number, or has given it out later, is another one.
//!
//! An upload that ends with a marker says so in its name, as `LOG restored`. If it has also kept
//! the publications of the stream that it replaced, the name of their save follows.

use std::collections::BTreeMap;

use async_nats::jetstream::stream::Info;
use serde::{Deserialize, Serialize};
use tidings::backbone::Entry;
use tidings::internal::backbone::Piece;
use tidings::record::Record;
use tidings::store::Extent;
use tidings::{RealmId, WallMs};

use crate::fault::Attempt;
use crate::layout::Description;
use crate::state;
use crate::stream::Stream;

/// The clocks of a cluster's servers may differ by this many milliseconds.
const CLOCK_SLACK_MS: u64 = 1000;
const RESTORED: &str = " restored";

/// The name of an upload of `log` that marks the log's end, and continues with a `save`.
pub fn restore_name(log: &str, save: Option<&str>) -> String {
    match save {
        Some(save) => format!("{log}{RESTORED} {save}"),
        None => format!("{log}{RESTORED}"),
    }
}

/// What a folder knows when its station starts.
#[derive(Debug, Default)]
pub struct Past {
    /// The kept realms.
    pub realms: BTreeMap<RealmId, RealmPast>,
    /// The current records that the folder has issued.
    pub records: Vec<Record>,
}

/// What a folder knows of one realm's history.
#[derive(Debug, Default)]
pub struct RealmPast {
    /// The stream of the last start.
    pub bookmark: Option<Bookmark>,
    /// The log from before the move to the backbone, if it has entries that are still wanted.
    pub local: Option<LocalLog>,
    /// Whether this start has marked a gap.
    pub is_marked: bool,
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
    /// The history before this stream, if the stream does not have it.
    pub lacks: Option<Lack>,
}

/// Where the history is, or was, that a stream lacks.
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
    /// The records with which the station starts. Revocations always count at once. Memberships
    /// come from the folder only if the streams are new, or else members would be refused.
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

    /// Whether this is the same stream, and has not been rolled back before the bookmark.
    pub(crate) fn is_in(&self, info: &Info) -> bool {
        let extent = state::extent(&info.state);
        Self::at_end_of(info).upload == self.upload
            && extent.last >= self.sequence
            && !self.precedes(&extent)
    }

    /// Whether a stream began after the bookmark was made.
    pub(crate) fn precedes(&self, extent: &Extent) -> bool {
        let latest = WallMs::new(self.stored_at).saturating_add(CLOCK_SLACK_MS);
        extent.removed < self.sequence && extent.oldest_at > Some(latest)
    }
}

/// Appends a marker if the stream lacks a part of the past. Returns what the folder knows now.
pub(crate) async fn reconcile(stream: &Stream, past: &RealmPast) -> Attempt<RealmPast> {
    let known = past.bookmark.as_ref().map_or(0, |old| old.sequence);
    let mut info = stream.info_with(known).await?;
    let is_same = past.bookmark.as_ref().is_some_and(|old| old.is_in(&info));
    let mut writer = stream.writer(&info);
    // An empty stream shows neither a time nor a number. NATS dates the heartbeat.
    if info.state.messages == 0 {
        append(stream, writer.heartbeat(WallMs::new(0))).await?;
        info = stream.info_with(info.state.last_sequence + 1).await?;
    }
    let (mut bookmark, extent) = (Bookmark::at_end_of(&info), state::extent(&info.state));
    let loss = match (&past.bookmark, &past.local) {
        (Some(old), _) if is_same => {
            bookmark.lacks = old.lacks;
            None
        }
        (Some(old), _) if old.upload == bookmark.upload && !old.precedes(&extent) => {
            Some((Lack::EarlierStream, extent.last_at))
        }
        // A restore has marked its own end. The upload of a backup from before the move has not.
        (Some(_), _) if bookmark.is_restore() => None,
        // Each host names the same time, so a reader gets one gap for all their markers.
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
