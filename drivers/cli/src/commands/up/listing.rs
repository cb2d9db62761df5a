//! Makes the distributor (key server) of `tidings up` give keys only to the members that its folder
//! lists, and not to one that only an untrusted station knows. Such a station serves the members
//! from another host, without the folder's keys.
//!
//! A folder that was restored from a backup lacks the members who were invited since, while its
//! untrusted station still has their membership records. The folder cannot adopt such a record,
//! because that station could hide the member's revocation. So the operator must invite the member
//! again.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use tidings::NodeId;
use tidings::distributor::DistributorConfig;

use super::folder::Folder;
use crate::commands::membership::Issuer;
use crate::terminal::exit::Failure;
use crate::terminal::format::program;
use crate::terminal::stderr::log;

/// The most nodes that the log names in one run.
const MAX_WARNINGS: usize = 1024;

/// Restricts a distributor to the members in the folder's list.
pub(super) fn restrict(
    config: DistributorConfig,
    folder: &Folder,
) -> Result<DistributorConfig, Failure> {
    let (issuer, folder) = (Issuer::open_realm(&folder.realm_key())?, folder.to_string());
    let warned = Mutex::new(BTreeSet::new());
    Ok(config.only_listed(move |node: NodeId| {
        let why = match issuer.rules().membership(node) {
            Ok(Some(_)) => return true,
            Ok(None) => format!(
                "{folder} does not list it, as after a restore. if it should be a member, run {} invite {folder} NAME --id {node}",
                program()
            ),
            Err(failure) => failure.to_string(),
        };
        let mut warned = warned.lock().unwrap_or_else(PoisonError::into_inner);
        if warned.len() < MAX_WARNINGS && warned.insert(node) {
            log(format_args!("warning: node {node} gets no keys: {why}"));
        }
        false
    }))
}
