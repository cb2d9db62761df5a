//! Lets `tidings who` ask as the realm's operator, with the settings and the key in the folder of
//! `tidings up`.
//!
//! The folder also supplies what the stations cannot: the members that they do not list, such as
//! those whose membership has lapsed, and the names that only the folder has.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use tidings::NodeId;
use tidings::internal::issuer::Standing;
use tidings::presence::Member;

use super::rows::Row;
use crate::commands::membership::{Issuer, Terms, member, now};
use crate::commands::up::folder::Folder;
use crate::files::keyfile;
use crate::settings::node_args::NodeArgs;
use crate::terminal::exit::Failure;

/// The operator's file in a folder that must also have the realm's key.
pub(super) fn config_in(dir: &Path) -> Result<PathBuf, Failure> {
    let folder = Folder::new(dir.to_owned());
    for file in [folder.operator_file(), folder.realm_key()] {
        if let Err(error) = file.metadata() {
            return Err(Failure::usage(format!(
                "cannot read {}: {error}. name the folder of tidings up, or pass a member's --config",
                file.display()
            )));
        }
    }
    Ok(folder.operator_file())
}

pub(super) struct Operator {
    folder: Folder,
    issuer: Issuer,
}

impl Operator {
    /// Opens the folder whose operator's file is the `--config`, unless the node has another key.
    pub(super) fn of(args: &NodeArgs) -> Result<Option<Self>, Failure> {
        let Some(dir) = args.config.as_deref().and_then(Path::parent) else {
            return Ok(None);
        };
        let folder = Folder::new(dir.to_owned());
        let has_other_key = args
            .key
            .as_ref()
            .is_some_and(|key| *key != folder.realm_key());
        if has_other_key || args.config != Some(folder.operator_file()) {
            return Ok(None);
        }
        let issuer = Issuer::open_realm(&folder.realm_key())?;
        Ok(Some(Self { folder, issuer }))
    }

    pub(super) fn key_file(&self) -> PathBuf {
        self.folder.realm_key()
    }

    /// The id of the folder's distributor, unless its key is on another host.
    pub(super) fn distributor(&self) -> Option<NodeId> {
        Some(keyfile::load(self.folder.distributor_key()).ok()?.node_id())
    }

    /// The folder's active and lapsed members that the stations have not `listed`.
    pub(super) fn unlisted(&self, listed: &[Member]) -> Result<Vec<Row>, Failure> {
        let listed = BTreeSet::from_iter(listed.iter().map(|member| member.id));
        let others = self.issuer.issued_to(|node| !listed.contains(&node))?;
        let reasons = BTreeMap::from_iter(others.values().filter_map(|issued| {
            let reason = match issued.standing(now(), None).0 {
                Standing::Active => "not_listed",
                Standing::Lapsed => "lapsed",
                Standing::Revoked | Standing::Ended => return None,
            };
            Some((member(&issued.record)?, reason))
        }));
        let mut names = match reasons.is_empty() {
            true => BTreeMap::new(),
            false => Terms::new(&self.issuer).names_of(|node| reasons.contains_key(&node))?,
        };
        let row = |(id, reason)| Row::unlisted(id, names.remove(&id), reason);
        Ok(reasons.into_iter().map(row).collect())
    }
}
