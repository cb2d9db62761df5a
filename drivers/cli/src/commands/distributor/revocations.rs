//! Finds the revoked members in the local file of records that a realm's key has signed, so that
//! the *distributor*, the service that hands out encryption keys, denies them keys.
//!
//! The distributor otherwise learns of a revocation only from its stations, and a station that is
//! dishonest, or was restored from a backup, does not show it.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use tidings::{NodeId, WallMs};

use crate::commands::membership::{Issuer, member};
use crate::commands::up::folder::Folder;
use crate::settings::node_args::NodeArgs;
use crate::terminal::exit::Failure;
use crate::terminal::format;
use crate::terminal::stderr::log;

/// How often a distributor looks for a change of the list.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Opens the `realm.key` beside the key or the configuration file of `args`, if they trust it.
pub(super) fn find_issuer(args: &NodeArgs) -> Option<Issuer> {
    let beside = |file: &Path| Folder::new(file.with_file_name(""));
    let mut why = None;
    for folder in args.key.iter().chain(&args.config).map(|file| beside(file)) {
        let key = folder.realm_key();
        if key.exists() {
            match Issuer::open_to_read(&key) {
                Ok(issuer) if args.trust.contains(&issuer.trust()) => return Some(issuer),
                Ok(_) => {}
                Err(failure) => why = Some(failure.to_string()),
            }
        } else if folder.operator_file().exists() {
            why.get_or_insert_with(|| format!("{} is missing", key.display()));
        }
    }
    log(format_args!(
        "warning: {}. this distributor learns of revocations only from its stations, so also run {} distributor remove for each",
        why?,
        format::program()
    ));
    None
}

/// The members with a current tombstone. An older one has outlasted the membership that it revoked,
/// and another copy of the key may have admitted the node since.
pub(super) fn revoked(issuer: &Issuer) -> Result<BTreeSet<NodeId>, Failure> {
    let (tombstones, now) = (issuer.tombstones()?, WallMs::new(format::now()));
    let current = tombstones.iter().filter(|it| now < it.retain_until());
    Ok(current.filter_map(member).collect())
}
