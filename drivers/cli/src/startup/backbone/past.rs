//! Lets `tidings up` notice that history is missing from NATS JetStream. Its folder remembers the
//! streams that it has used, and the local logs that it had before them.
//!
//! On a *backbone*, a realm's history is in a NATS stream, and an empty stream does not show
//! whether history is missing. So `tidings up` keeps a *bookmark* that identifies each realm's
//! stream. Before a start, `recall` gathers the bookmarks and any local log from before the move.
//! Afterwards, `remember` saves the new bookmarks, and warns if NATS has lost a stream or the local
//! log was never uploaded. It goes on saving them as the streams grow, so that the next start also
//! notices if NATS has lost only its last messages, as in a power cut.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use tidings::store::Contents;
use tidings::{RealmId, WallMs};
use tidings_nats::internal::{Bookmark, Lack, LocalLog, Past, RealmPast};
use tidings_store::internal::logs::{log_file, values_beyond_log};
use tidings_store::{LogStore, StateFile};
use tokio::sync::mpsc::Receiver;
use tokio::task::spawn_blocking;

use crate::commands::data::lacks;
use crate::files::textfile;
use crate::settings::backbone::{BOOKMARKS_FILE, Host};
use crate::settings::keep::KeepSettings;
use crate::terminal::exit::Failure;
use crate::terminal::format::{self, program};
use crate::terminal::stderr::log;

const MAX_FILE_BYTES: u64 = 1 << 20;

type Progress = Receiver<(RealmId, Bookmark)>;

/// The file `streams.json`: an object with the bookmark of each realm, under the realm's id.
#[derive(Debug, Default)]
pub(crate) struct Bookmarks(BTreeMap<String, Bookmark>);

impl Bookmarks {
    pub(crate) fn load(folder: &Path) -> Result<Self, Failure> {
        let file = folder.join(BOOKMARKS_FILE);
        let loaded = match textfile::read(&file, MAX_FILE_BYTES) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(BTreeMap::new()),
            Err(error) => Err(textfile::describe(&error)),
            Ok(text) => serde_json::from_str(&text).map_err(|_| {
                "it is damaged. restore it, or remove it if NATS has lost nothing".to_owned()
            }),
        };
        let refuse = |why| Failure::usage(format!("cannot use {}: {why}", file.display()));
        loaded.map(Self).map_err(refuse)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn get(&self, realm: RealmId) -> Option<&Bookmark> {
        self.0.get(&realm.to_string())
    }

    pub(crate) fn insert(&mut self, realm: RealmId, bookmark: Bookmark) {
        self.0.insert(realm.to_string(), bookmark);
    }

    pub(crate) fn save(&self, folder: &Path) -> Result<(), Failure> {
        let (file, text) = (folder.join(BOOKMARKS_FILE), serde_json::json!(self.0));
        StateFile::new(&file)
            .and_then(|state| state.replace(format!("{text:#}\n").as_bytes()))
            .map_err(|error| Failure::usage(format!("cannot write {}: {error}", file.display())))
    }
}

/// The name of a log's upload. It changes when the log grows.
pub(crate) fn upload_name(contents: &Contents) -> String {
    format!("{}-{}", contents.id, contents.extent.last)
}

pub(super) fn recall(host: &Host, keep: &KeepSettings) -> Result<Past, Failure> {
    let bookmarks = Bookmarks::load(&host.folder)?;
    let realms = keep
        .realms()
        .into_keys()
        .map(RealmId::of_name)
        .map(|realm| {
            let mut past = RealmPast::default();
            match bookmarks.get(realm) {
                Some(bookmark) => past.bookmark = Some(bookmark.clone()),
                None => past.local = local_log(&host.data, realm),
            }
            (realm, past)
        });
    Ok(Past {
        realms: realms.collect(),
        records: host.records.to_vec(),
        progress: None,
    })
}

/// The folder's log, unless it has none or all of it has expired.
fn local_log(data: &Path, realm: RealmId) -> Option<LocalLog> {
    let now = WallMs::new(format::now());
    if !log_file(data, realm).exists() {
        return None;
    }
    let Ok(store) = LogStore::open(data, realm) else {
        // Nobody can have uploaded it, and it may have had entries until now.
        return Some(LocalLog {
            name: String::new(),
            last_at: now,
        });
    };
    let contents = store.contents();
    let last_at = contents.wall_time(contents.extent.last_at).min(now);
    let age = u128::from(now.since(last_at).unsigned_abs());
    let is_wanted = contents
        .retention()
        .is_none_or(|kept| age <= kept.age.as_millis());
    let has_entries = contents.extent.oldest_at.is_some() && is_wanted;
    (has_entries || values_beyond_log(&store) > 0).then(|| LocalLog {
        name: upload_name(&contents),
        last_at,
    })
}

/// Saves the bookmarks of a start, and then each one from `progress` until the station closes.
pub(super) fn remember(host: &Host, keep: &KeepSettings, past: Past, progress: Progress) {
    let has_warned = save_start(host, keep, past).inspect_err(warn).is_err();
    tokio::spawn(save_progress(host.folder.clone(), progress, has_warned));
}

/// Warns once for each series of failures.
async fn save_progress(folder: PathBuf, mut progress: Progress, mut has_warned: bool) {
    let mut news = Vec::new();
    while progress.recv_many(&mut news, usize::MAX).await > 0 {
        let (folder, news) = (folder.clone(), std::mem::take(&mut news));
        let save = move || {
            let mut bookmarks = Bookmarks::load(&folder)?;
            for (realm, bookmark) in news {
                bookmarks.insert(realm, bookmark);
            }
            bookmarks.save(&folder)
        };
        let Ok(saved) = spawn_blocking(save).await else {
            return;
        };
        if !has_warned && let Err(failure) = &saved {
            warn(failure);
        }
        has_warned = saved.is_err();
    }
}

fn warn(failure: &Failure) {
    log(format_args!(
        "warning: a later start may not notice a lost stream: {failure}"
    ));
}

/// Saves the bookmarks of a start, and says what its streams lack.
fn save_start(host: &Host, keep: &KeepSettings, mut past: Past) -> Result<(), Failure> {
    let (program, folder) = (program(), host.folder.display());
    let mut bookmarks = Bookmarks::load(&host.folder)?;
    for name in keep.realms().into_keys() {
        let realm = RealmId::of_name(name);
        let Some(RealmPast {
            bookmark: Some(bookmark),
            is_marked,
            is_rolled_back,
            ..
        }) = past.realms.remove(&realm)
        else {
            continue;
        };
        match bookmark.lacks {
            _ if is_rolled_back => log(format_args!(
                "warning: NATS has lost the last entries of realm {name:?}, so readers get a gap. to survive a power cut, set sync_interval: always in NATS"
            )),
            Some(Lack::LocalLog) if log_file(&host.data, realm).exists() => log(format_args!(
                "warning: the history of realm {name:?} in {} is not served on a backbone, so readers get a gap. to serve it, stop up, and run {program} data upload {folder}",
                host.data.display()
            )),
            Some(Lack::EarlierStream) if is_marked && bookmark.upload.is_some() => {
                log(format_args!(
                    "warning: realm {name:?} was restored from an older backup than this host's last stream, so readers get a gap"
                ))
            }
            Some(Lack::EarlierStream) if is_marked => log(format_args!(
                "warning: NATS has lost the stream of realm {name:?}, so readers get a gap. to restore it, run {program} data upload on the newest backup"
            )),
            _ => {}
        }
        bookmarks.insert(realm, bookmark);
    }
    // A backup on which a host has started is a backup no longer.
    lacks::record(&host.folder, &[])?;
    bookmarks.save(&host.folder)
}
