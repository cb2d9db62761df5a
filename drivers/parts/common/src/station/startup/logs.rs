//! Opens the message log of each kept (persistent) realm in a station's data folder, and decides
//! its age and size limits from the settings and from those that the log remembers.
//!
//! It tells the operator what each log will keep, and warns if a lower limit removes entries. It
//! refuses a folder that has the log of another realm, because that realm's publishers would go on
//! succeeding while nothing is stored.

use std::path::Path;
use std::time::Duration;

use bytesize::ByteSize;
use tidings::RealmId;
use tidings::store::{Contents, Event, Locate, Request, Retention};
use tidings_store::LogStore;
use tidings_store::internal::logs::{log_file, realms_in};
use tidings_text::grouped as count;

use super::kept_values;
use crate::formats::FileError;
use crate::station::StationLog;
use crate::station::settings::keep::{KeepSettings, age_text};

/// Returns the log and the retention of each kept realm.
pub(super) fn open(
    folder: &Path,
    keep: &KeepSettings,
    log: &StationLog,
) -> Result<Vec<(LogStore, Retention)>, FileError> {
    let realms = keep.realms().into_iter();
    let logs = realms.map(|(name, age)| open_one(folder, name, age, keep, log));
    logs.collect()
}

/// Call this before any log is created, so that a mistyped name leaves none behind.
pub(super) fn check_all_are_kept(folder: &Path, keep: &KeepSettings) -> Result<(), FileError> {
    let kept = Vec::from_iter(keep.realms().into_keys().map(RealmId::of_name));
    match realms_in(folder).iter().find(|it| !kept.contains(it)) {
        Some(&realm) => Err(FileError::new(format!(
            "cannot start: {} is the log of a realm that this run does not keep, so nothing more would be stored. keep that realm with --keep REALM or the setting keep, or move {:.8}* out of that folder",
            log_file(folder, realm).display(),
            realm.to_string(),
        ))),
        None => Ok(()),
    }
}

fn open_one(
    folder: &Path,
    name: &str,
    age: Option<Duration>,
    keep: &KeepSettings,
    log: &StationLog,
) -> Result<(LogStore, Retention), FileError> {
    let refuse = |error| FileError::new(format!("cannot keep realm {name:?}: {error}"));
    let mut store = LogStore::open(folder, RealmId::of_name(name)).map_err(refuse)?;
    let contents = store.contents();
    let mut retention = contents.default_retention();
    let is_new = contents.retention().is_none() && contents.extent.last == 0;
    let age = age.or_else(|| keep.first_age(name).filter(|_| is_new));
    retention.age = age.unwrap_or(retention.age);
    retention.bytes = keep.bytes().unwrap_or(retention.bytes);
    let refuses = keep.refuses_when_full();
    retention.refuses_when_full = refuses.unwrap_or(retention.refuses_when_full);
    let extent = contents.extent;
    let policy = match retention.refuses_when_full {
        true => ", and begins to refuse publications at 7/8 of that size",
        false => "",
    };
    log.note(format_args!(
        "keeping realm {name:?} {}, up to {}. its log has {} entries{policy}",
        how_long(retention.age),
        ByteSize(retention.bytes),
        count(extent.last.saturating_sub(extent.removed)),
    ));
    log_policy(name, retention, &contents, refuses.is_some(), log);
    let before = contents.retention().unwrap_or(retention);
    if retention.age < before.age {
        log.note(format_args!(
            "warning: realm {name:?} was kept {}. the shorter age removes at least {} entries",
            how_long(before.age),
            count(older_than(&mut store, retention.age)),
        ));
    }
    if retention.bytes < before.bytes && !retention.refuses_when_full {
        log.note(format_args!(
            "warning: realm {name:?} was kept up to {}. the smaller size removes its oldest {}",
            ByteSize(before.bytes),
            ByteSize(extent.bytes.saturating_sub(retention.bytes)),
        ));
    }
    kept_values::apply(&mut store, name, keep, log).map_err(refuse)?;
    Ok((store, retention))
}

/// Warns of a policy that the operator may not expect. `is_set` tells whether the settings chose
/// it.
fn log_policy(
    name: &str,
    retention: Retention,
    contents: &Contents,
    is_set: bool,
    log: &StationLog,
) {
    let refuses = retention.refuses_when_full;
    if !is_set && !contents.states_policy() && contents.extent.last > 0 {
        log.note(match refuses {
            true => format!(
                "realm {name:?} no longer removes its oldest entries when it is full. to go on doing so, add --keep-full evict"
            ),
            false => format!(
                "warning: realm {name:?} was full already, so it goes on removing its oldest entries. to refuse new ones instead, raise --keep-bytes and add --keep-full refuse"
            ),
        });
    } else if !refuses && retention.age == Duration::MAX {
        log.note(format_args!(
            "warning: realm {name:?} is kept forever, but removes its oldest entries at that size. to refuse new ones instead, add --keep-full refuse"
        ));
    }
    if refuses && retention.is_full_at(contents.extent.bytes) {
        log.note(format_args!(
            "warning: realm {name:?} is full, and refuses publications. raise --keep-bytes"
        ));
    }
}

/// Returns a lower bound on the number of such entries.
fn older_than(store: &mut LogStore, age: Duration) -> u64 {
    let after = store.contents().extent.removed;
    let age = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
    let locate = Locate {
        after,
        since: crate::clock::wall().saturating_sub(age),
        filter: None,
    };
    match store.handle(Request::Locate(locate)) {
        Event::Located(located) => located.after - after,
        _ => 0,
    }
}

pub fn how_long(age: Duration) -> String {
    match age {
        Duration::MAX => age_text(age),
        _ => format!("for {}", age_text(age)),
    }
}
