//! The steps of admitting members to a realm that `tidings invite NAME` and
//! `tidings invite --names` share.
//!
//! To *admit* a node is to sign its membership record and send that to the stations. If none
//! answers, the record is only *listed*, which means saved beside the realm's key, and `tidings up`
//! sends it at its next start. A node's *term* is the record of when it was a member, and under
//! which name.

use std::time::Duration;

use tidings::NodeId;
use tidings::record::Statement;
use tidings_store::{StateFile, StateFileError, StateFileLock};

use crate::commands::membership::{self, DeliveryArgs, Issuer, TermNotes};
use crate::commands::up::folder::{Folder, unwritable};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::stderr::log;

/// How long to wait for another command that invites the same name.
pub(super) const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Keeps other commands from giving any name, until the result is dropped. A run with `--names`
/// holds this lock, because it cannot hold an open file for each of its names.
pub(super) fn lock_all_names(folder: &Folder) -> Result<StateFileLock, Failure> {
    let file = folder.members().join(".all");
    let lock = StateFile::new(&file).and_then(|state| state.lock(LOCK_TIMEOUT));
    lock.map_err(|error| match error {
        StateFileError::InUse => Failure::usage(format!(
            "cannot invite: a run with --names is using {folder}. wait until it has ended"
        )),
        other => unwritable(&folder.members(), other),
    })
}

/// Admits the nodes. Without a station, it lists them for the next start of `up`.
pub(super) async fn admit(
    (folder, issuer): (&Folder, &Issuer),
    nodes: &[NodeId],
    life: Option<Duration>,
    notes: TermNotes,
    delivery: DeliveryArgs,
) -> Result<Exit, Failure> {
    let members = Vec::from_iter(nodes.iter().map(|&node| Statement::Member { node }));
    let delivery = delivery.noting(notes.clone());
    match membership::send(issuer, members.clone(), life, delivery).await {
        Err(failure) if failure.exit == Exit::NoStation => {
            membership::save(issuer, members, life, notes)?;
            Ok(postpone(folder))
        }
        other => other,
    }
}

/// Logs that an admission waits for a station, which is no failure.
pub(super) fn postpone(folder: &Folder) -> Exit {
    log(postponed(folder, "the admission"));
    Exit::Done
}

pub(super) fn postponed(folder: &Folder, what: &str) -> String {
    let program = format::program();
    format!("no station answers. {what} takes effect when you start {program} up {folder}")
}
