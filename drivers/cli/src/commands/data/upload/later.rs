//! Opens and checks the backup that `tidings data upload --followed-by` names.
//!
//! The upload appends its publications to those of the first folder, so they decide the last
//! values. It must therefore be a backup of the same realm that ends no earlier.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tidings::record::Subject;
use tidings::{KeyId, RealmId};
use tidings_store::internal::RECORDS_FILE;
use tidings_store::internal::logs::{log_file, realms_in};
use tidings_store::{LogStore, RecordStore};

use super::{check_complete, copy_unless, find_data, label};
use crate::commands::data::replacement::end_of;
use crate::commands::data::sending::Fallible;
use crate::commands::up::folder::Folder;
use crate::settings::config::Config;
use crate::settings::station::StationPart;

pub(super) struct Later {
    dir: PathBuf,
    pub(super) data: PathBuf,
    pub(super) realms: BTreeSet<RealmId>,
    /// Holds `data` if the backup is read-only.
    _scratch: Option<TempDir>,
}

impl Later {
    /// Refuses a backup with a realm that the data folder `first` lacks. The upload appends only to
    /// the logs of `first`, so it would leave that realm behind.
    pub(super) fn find(dir: &Path, first: &Path, settings: &StationPart) -> Fallible<Self> {
        let found = check_complete(dir, false).and_then(|()| find_data(dir, settings));
        let data = found.map_err(|why| format!("--followed-by {}: {why}", dir.display()))?;
        if data.canonicalize()? == first.canonicalize()? {
            let dir = dir.display();
            return Err(format!(
                "--followed-by {dir} is the folder to upload. name a later backup"
            )
            .into());
        }
        let realms = realms_in(&data);
        if let Some(&realm) = realms.difference(&realms_in(first)).next() {
            // A log has only its realm's id, but the later backup's own settings may have the name.
            let file = Folder::new(dir.to_owned()).station_file();
            let own = Config::load_or_default(Some(&file)).ok();
            return Err(format!(
                "only --followed-by {} has a log of realm {}. move {}* into a new folder, and upload that separately",
                dir.display(),
                label(realm, own.as_ref().map_or(settings, |own| &own.station)),
                log_file(&data, realm).display(),
            )
            .into());
        }
        let (data, scratch) = copy_unless(tempfile::tempfile_in(&data).is_ok(), data)?;
        Ok(Self {
            dir: dir.to_owned(),
            data,
            realms,
            _scratch: scratch,
        })
    }

    /// Checks that the backup can follow the logs of the first folder, whose records have these
    /// `signers`.
    pub(super) fn check(
        &self,
        first: &[LogStore],
        signers: &BTreeMap<RealmId, BTreeSet<KeyId>>,
        settings: &StationPart,
    ) -> Fallible<()> {
        let (dir, admitters) = (self.dir.display(), self.admitters()?);
        for store in first.iter().filter(|it| self.realms.contains(&it.realm())) {
            let (realm, name) = (store.realm(), label(store.realm(), settings));
            let keys = admitters.get(&realm).zip(signers.get(&realm));
            if keys.is_some_and(|(later, own)| !own.is_empty() && later.is_disjoint(own)) {
                return Err(format!(
                    "another key than this folder's has admitted the members of realm {name} in --followed-by {dir}. name a later backup of the same realm"
                )
                .into());
            }
            let later = LogStore::open(&self.data, realm)?;
            if later.contents().extent.last > 0 && end_of(&later) < end_of(store) {
                return Err(format!(
                    "realm {name} ends earlier in --followed-by {dir} than in this folder. swap the two, so that the later backup follows"
                )
                .into());
            }
        }
        Ok(())
    }

    /// The keys that have admitted the members of each realm.
    fn admitters(&self) -> Fallible<BTreeMap<RealmId, BTreeSet<KeyId>>> {
        let mut keys = BTreeMap::<_, BTreeSet<_>>::new();
        if self.data.join(RECORDS_FILE).exists() {
            for record in RecordStore::open(&self.data)?.loaded() {
                if matches!(record.statement().subject(), Subject::Member(_)) {
                    keys.entry(record.realm())
                        .or_default()
                        .insert(record.signer());
                }
            }
        }
        Ok(keys)
    }
}
