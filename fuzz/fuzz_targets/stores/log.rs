//! Starts a station on a log that a release has stored, and then reads, extends and checks the log.

use std::fs::{self, File};
use std::ops::ControlFlow;
use std::path::Path;

use tidings::crypto::SecretKey;
use tidings::internal::fakes::entropy;
use tidings::store::{Commit, Entry, Event, Locate, Read, Request, Retention};
use tidings::{Instant, Now, RealmId, Seed, Station, StationConfig, WallMs};
use tidings_common::internal::logs::log_file;
use tidings_common::{LogStore, data};

use crate::Damage;

macro_rules! log {
    ($folder:literal) => {
        tidings_fuzz::stored!(
            $folder,
            "/2a97516c354b68848cdbd8f54a226a0a55b21ed138e207ad6c5cbb9c00aa5aea.sqlite"
        )
    };
}

pub(crate) const FILES: [&[u8]; 5] = [
    log!("log-v1"),
    log!("log-v2"),
    log!("log-v3"),
    log!("log-v4"),
    log!("usage-v1"),
];
const TABLES: [&str; 8] = [
    "meta", "entries", "spans", "marks", "buckets", "listings", "kept", "usage",
];
/// Shortly after these logs were written.
const TODAY: WallMs = WallMs::new(1_798_848_000_000);

/// Returns whether the log was read and extended without a failure.
pub(crate) fn check(folder: &Path, genuine: &[u8], damage: Damage<'_>) -> bool {
    let realm = RealmId::of_name("demo");
    let path = log_file(folder, realm);
    fs::write(&path, genuine).unwrap();
    // The first commit would otherwise write this reserve.
    let spare = File::create(path.with_extension("spare")).unwrap();
    spare.set_len(8 << 20).unwrap();
    damage.apply(&path, &TABLES);
    // The signatures of the larger logs would take most of the time.
    if genuine.len() < 40_000 {
        data::check(folder, |_, _| ControlFlow::Continue(())).ok();
    }
    let Ok(mut store) = LogStore::open(folder, realm) else {
        return false;
    };
    start_station(&mut store);

    let extent = store.contents().extent;
    let filter = Some("demo/**".into());
    let (after, since) = (extent.removed, extent.last_at);
    store.handle(Request::Locate(Locate {
        after,
        since,
        filter,
    }));
    let (entries, values) = (read(&mut store, after, false), read(&mut store, 0, true));
    let Some(old) = entries.iter().chain(&values).flatten().next() else {
        return false;
    };
    let entry = Entry {
        number: extent.last + 1,
        stored_at: extent.last_at.saturating_add(1),
        ..old.clone()
    };
    let commit = Commit {
        entries: vec![(entry.clone(), None)],
        state: None,
        remove_before: extent.last_at,
        max_bytes: u64::MAX,
        usage: None,
    };
    if let Event::Committed {
        is_stored: false, ..
    } = store.handle(Request::Commit(commit))
    {
        return false;
    }
    let appended = read(&mut store, extent.last, false);
    assert!(appended.iter().all(|read| *read == [entry.clone()]));
    entries
        .and(values)
        .and(appended)
        .and(read(&mut store, 0, true))
        .is_some()
}

/// The core decodes the state and the daily counts.
fn start_station(store: &mut LogStore) {
    let config = StationConfig::new(SecretKey::from_seed([1; 32]));
    let config = config.keep(store.realm(), Retention::default(), store.contents());
    let config = config.keep_last(store.realm(), store.kept_values());
    if let Ok(config) = config.build() {
        let now = Now::new(Instant::ORIGIN, TODAY);
        _ = Station::new(config, Seed::new([2; 32]), entropy(3), now).handle_timeout(now);
    }
}

/// Reads to the end of the log. Returns `None` if the store reports damage.
fn read(store: &mut LogStore, mut after: u64, last_values: bool) -> Option<Vec<Entry>> {
    let (until, mut entries) = (store.contents().extent.last, Vec::new());
    // An edit can claim more numbers than anybody could read.
    for _ in 0..100 {
        if after >= until {
            return Some(entries);
        }
        let request = Read {
            after,
            until,
            filter: None,
            last_values,
            max_bytes: 1 << 16,
        };
        let Event::Read(page) = store.handle(Request::Read(request)) else {
            return None;
        };
        assert!(page.through <= until);
        for entry in &page.entries {
            assert!(after < entry.number && entry.number <= page.through);
            after = entry.number;
        }
        if page.is_damaged {
            return None;
        }
        after = page.through;
        entries.extend(page.entries);
    }
    None
}
