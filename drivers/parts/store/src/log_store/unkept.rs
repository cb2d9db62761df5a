//! Marks the message logs in a data folder whose realms (namespaces of topics) the starting station
//! is not configured to keep on disk.
//!
//! Those logs will miss the publications of this run. The mark makes the next station that keeps
//! the realm give its readers a *gap*, the notice that publications may be missing.

use std::path::Path;

use tidings::RealmId;

use super::{LogStore, log_file, realms_in};

impl LogStore {
    /// Records in each log of `folder` whose realm is not among `kept` that it will miss
    /// publications. Its readers get a gap when the realm is kept again.
    ///
    /// Call it before the station starts. It logs a warning for each such log, which also says if
    /// the log cannot be marked.
    pub fn mark_unkept(folder: &Path, kept: &[RealmId]) {
        for &realm in realms_in(folder).iter().filter(|it| !kept.contains(it)) {
            let result = match Self::mark(folder, realm) {
                Ok(()) => "its readers will get a gap".to_owned(),
                Err(why) => format!("its readers will not be told, because {why}"),
            };
            tracing::warn!(
                target: "tidings",
                "{} is the log of a realm that this run does not keep, so it will miss \
                 publications. {result}. keep that realm again, or move its files away",
                log_file(folder, realm).display(),
            );
        }
    }

    fn mark(folder: &Path, realm: RealmId) -> Result<(), String> {
        let mut store = Self::open(folder, realm).map_err(|error| error.to_string())?;
        let commit = store.contents().mark_unkept();
        let commit = commit.ok_or("a newer release has written it")?;
        match store.log.commit(&store.rows, &commit) {
            Some(_) => Ok(()),
            None => Err("it cannot be written".into()),
        }
    }
}
