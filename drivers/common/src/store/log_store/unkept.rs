//! Marks the logs of a data folder that a station is about to leave unused.

use std::fs;
use std::path::Path;

use tidings::RealmId;

use super::{LogStore, realm_of};

impl LogStore {
    /// Records in each log of `folder` whose realm is not among `kept` that it will miss
    /// publications. Its readers get a gap when the realm is kept again.
    ///
    /// Call it before the station starts. It logs a warning for each such log, which also says if
    /// the log cannot be marked.
    pub fn mark_unkept(folder: &Path, kept: &[RealmId]) {
        for file in fs::read_dir(folder).into_iter().flatten().flatten() {
            let name = file.file_name();
            let id = name.to_str().and_then(|name| name.strip_suffix(".sqlite"));
            let realm = id.and_then(realm_of);
            let Some(realm) = realm.filter(|realm| !kept.contains(realm)) else {
                continue;
            };
            let result = match Self::mark(folder, realm) {
                Ok(()) => "its readers will get a gap".to_owned(),
                Err(why) => format!("its readers will not be told, because {why}"),
            };
            tracing::warn!(
                target: "tidings",
                "{} is the log of a realm that this run does not keep, so it will miss \
                 publications. {result}. keep that realm again, or move its files away",
                file.path().display(),
            );
        }
    }

    fn mark(folder: &Path, realm: RealmId) -> Result<(), String> {
        let mut store = Self::open(folder, realm).map_err(|error| error.to_string())?;
        let commit = store.contents().mark_unkept();
        let commit = commit.ok_or("a newer release has written it")?;
        match store.log.commit(&store.rows, &commit) {
            true => Ok(()),
            false => Err("it cannot be written".into()),
        }
    }
}
