//! Writes the folder `./NAME` from which an invited member connects, and the file that records its
//! name.
//!
//! `tidings invite` writes the member's key, its *grant* (a signed permission to fetch encryption
//! keys) and its configuration into this folder, called its *home*. It fills a *draft* under a
//! temporary name, and renames that at the end. The *id file* `members/NAME.id` stays in the folder
//! of `tidings up`, and maps the name to the node's id.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use tempfile::TempDir;
use tidings::NodeId;
use tidings_common::internal::check_tally;
use unicode_normalization::UnicodeNormalization;

use crate::commands::up::folder::{Folder, unwritable, write};
use crate::commands::up::issuers::Realm;
use crate::commands::up::station_file;
use crate::files::keyfile;
use crate::files::tomlfile::quoted;
use crate::terminal::exit::Failure;
use crate::values::parse;

pub(super) const KEY: &str = "node.key";
pub(super) const GRANT: &str = "node.grant";
pub(super) const CONFIG: &str = "node.toml";

/// The flags that write no member's configuration.
const WITHOUT_HOME: [&str; 12] = [
    "station",
    "untrusted",
    "json",
    "inviter",
    "read",
    "since",
    "list",
    "former",
    "renew",
    "all",
    "revoke",
    "stolen",
];

/// The flags that give a member an outbox.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct OutboxArgs {
    /// Let the member store its facts in NAME/outbox until a station has them
    #[arg(long, conflicts_with_all = WITHOUT_HOME)]
    outbox: bool,
    /// Give the member an outbox that signs a list of its facts this often, so that readers can
    /// prove that they have all
    #[arg(long, value_name = "TIME", value_parser = parse_tally, conflicts_with_all = WITHOUT_HOME)]
    tally: Option<Duration>,
}

fn parse_tally(text: &str) -> Result<Duration, String> {
    let every = parse::duration(text)?;
    check_tally(every)?;
    Ok(every)
}

/// Fails with the reason if something has the name of the member's folder.
pub(super) fn check_free(name: &str) -> Result<(), String> {
    match Path::new(name).symlink_metadata() {
        Ok(_) => Err(format!(
            "./{name} exists, and is never overwritten. move it away"
        )),
        Err(_) => Ok(()),
    }
}

/// Creates a member's folder under a temporary name, so that it appears whole or not at all.
pub(super) fn draft(within: &Path, name: &str) -> Result<TempDir, Failure> {
    let draft = tempfile::Builder::new()
        .prefix(".tidings-")
        .tempdir_in(within);
    draft.map_err(|error| unwritable(Path::new(name), error))
}

/// Returns `id`, or else creates a key in the folder and returns its id.
pub(super) fn node(home: &Path, id: Option<NodeId>) -> Result<NodeId, Failure> {
    id.map_or_else(|| Ok(keyfile::generate(home.join(KEY))?.node_id()), Ok)
}

/// Writes the member's grants and its configuration.
pub(super) fn fill(
    home: &Path,
    folder: &Folder,
    realm: &Realm,
    stations: &[String],
    outbox: OutboxArgs,
    grants: &str,
) -> Result<(), Failure> {
    write(&home.join(GRANT), grants)?;
    let table = realm.node_table(stations);
    let mut text = format!("{table}key = \"{KEY}\"\ngrant = \"{GRANT}\"\n");
    if let Some(filter) = station_file::unsealed(folder, realm) {
        text += &format!("unsealed = [{}]\n", quoted(&filter));
    }
    if outbox.outbox || outbox.tally.is_some() {
        text += "outbox = \"outbox\"\n";
    }
    if let Some(every) = outbox.tally {
        text += &format!("tally = \"{}\"\n", humantime::format_duration(every));
    }
    write(&home.join(CONFIG), &text)
}

/// Gives a drafted folder its name.
pub(super) fn finish(draft: TempDir, name: &str) -> Result<(), Failure> {
    fs::rename(draft.path(), name).map_err(|error| unwritable(Path::new(name), error))?;
    drop(draft.keep());
    Ok(())
}

/// Creates the folder of the id files, unless it exists.
pub(super) fn prepare_ids(folder: &Folder) -> Result<(), Failure> {
    let members = folder.members();
    if !members.is_dir() {
        fs::create_dir_all(&members).map_err(|error| unwritable(&members, error))?;
        folder.hand_over(&members);
    }
    Ok(())
}

/// Keyboards and file systems differ in how they compose accents. An existing name stays.
pub(super) fn spelling(folder: &Folder, name: String) -> String {
    match id_file(folder, &name).exists() {
        true => name,
        false => name.nfc().collect(),
    }
}

pub(super) fn id_file(folder: &Folder, name: &str) -> PathBuf {
    folder.members().join(format!("{name}.id"))
}

pub(super) fn save_id(folder: &Folder, name: &str, node: NodeId) -> Result<(), Failure> {
    let file = id_file(folder, name);
    write(&file, &format!("{node}\n"))?;
    folder.hand_over(&file);
    Ok(())
}
