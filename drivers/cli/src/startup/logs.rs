//! Opens the message log of each kept (persistent) realm in a station's data folder, and decides
//! its age and size limits from the settings and from those that the log remembers.
//!
//! It tells the operator what each log will keep, and warns if a lower limit removes entries. It
//! also marks the folder's other logs, which will miss the publications of this run.

use std::path::Path;
use std::time::Duration;

use bytesize::ByteSize;
use tidings::store::{Event, Locate, Request};
use tidings::{RealmId, WallMs};
use tidings_tokio::{LogStore, Retention};

use super::kept_values;
use crate::settings::keep::{KeepSettings, age_text};
use crate::terminal::exit::Failure;
use crate::terminal::format::{self, count};
use crate::terminal::stderr::log;

/// Returns the log and the retention of each kept realm, and marks the folder's other logs.
pub(super) fn open(
    folder: &Path,
    keep: &KeepSettings,
) -> Result<Vec<(LogStore, Retention)>, Failure> {
    let realms = keep.realms().into_iter();
    let logs = realms.map(|(name, age)| open_one(folder, name, age, keep));
    let logs = logs.collect::<Result<Vec<_>, _>>()?;
    let kept: Vec<_> = logs.iter().map(|(store, _)| store.realm()).collect();
    LogStore::mark_unkept(folder, &kept);
    Ok(logs)
}

fn open_one(
    folder: &Path,
    name: &str,
    age: Option<Duration>,
    keep: &KeepSettings,
) -> Result<(LogStore, Retention), Failure> {
    let refuse = |error| Failure::usage(format!("cannot keep realm {name:?}: {error}"));
    let mut store = LogStore::open(folder, RealmId::of_name(name)).map_err(refuse)?;
    let contents = store.contents();
    let mut retention = contents.default_retention();
    retention.age = age.unwrap_or(retention.age);
    retention.bytes = keep.bytes().unwrap_or(retention.bytes);
    let refuses = keep.refuses_when_full();
    retention.refuses_when_full = refuses.unwrap_or(retention.refuses_when_full);
    let extent = contents.extent;
    log(format_args!(
        "keeping realm {name:?} {}, up to {}. its log has {} entries",
        how_long(retention.age),
        ByteSize(retention.bytes),
        count(extent.last.saturating_sub(extent.removed)),
    ));
    if retention.refuses_when_full {
        log(match extent.bytes < retention.bytes {
            true => format!("at that size, realm {name:?} refuses publications"),
            false => format!(
                "warning: realm {name:?} is full, and refuses publications. raise --keep-bytes"
            ),
        });
    } else if retention.age == Duration::MAX {
        log(format_args!(
            "warning: realm {name:?} is kept forever, but removes its oldest entries at that size. to refuse new ones instead, add --keep-full refuse"
        ));
    }
    let before = contents.retention().unwrap_or(retention);
    if retention.age < before.age {
        log(format_args!(
            "warning: realm {name:?} was kept {}. the shorter age removes at least {} entries",
            how_long(before.age),
            count(older_than(&mut store, retention.age)),
        ));
    }
    if retention.bytes < before.bytes && !retention.refuses_when_full {
        log(format_args!(
            "warning: realm {name:?} was kept up to {}. the smaller size removes its oldest {}",
            ByteSize(before.bytes),
            ByteSize(extent.bytes.saturating_sub(retention.bytes)),
        ));
    }
    kept_values::apply(&mut store, name, keep).map_err(refuse)?;
    Ok((store, retention))
}

/// Returns a lower bound on the number of such entries.
fn older_than(store: &mut LogStore, age: Duration) -> u64 {
    let after = store.contents().extent.removed;
    let age = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
    let locate = Locate {
        after,
        since: WallMs::new(format::now()).saturating_sub(age),
        filter: None,
    };
    match store.handle(Request::Locate(locate)) {
        Event::Located(located) => located.after - after,
        _ => 0,
    }
}

pub(crate) fn how_long(age: Duration) -> String {
    match age {
        Duration::MAX => age_text(age),
        _ => format!("for {}", age_text(age)),
    }
}
