//! Names, reads and writes the files in the folder of `tidings up`, so that all subcommands agree
//! on its layout.
//!
//! `up`, `invite` and `data` find a realm's keys, settings and members through `Folder`. The
//! *operator's file* is the node configuration with which the operator's commands reach the
//! station. An `Issuer` is a key that signs membership records. Among those are the *terms*, which
//! say when a node was a member, and under which name.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use tidings::NodeId;
use tidings_common::files::NodeConfig;
use tidings_store::{StateFile, StateFileError};

use crate::commands::membership::{Issuer, Terms};
use crate::files::textfile;
use crate::files::tomlfile::{quoted, read_text};
use crate::terminal::exit::Failure;
use crate::values::parse;

const OPERATOR_HEAD: &str = "\
# For the --config of tidings realm, org, record and distributor. Invitations copy its keys.
# tidings up rewrites this file when the station's address changes.
";

#[derive(Clone, Debug)]
pub(crate) struct Folder(PathBuf);

/// The keys of a folder, and the group that they serve.
#[derive(Debug)]
pub(crate) struct Realm {
    pub(crate) group: String,
    pub(crate) issuer: Issuer,
    pub(crate) org_issuer: Issuer,
}

impl Folder {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// The `[node]` table with the group, the realm's key and the station's address. `up` writes
    /// the group first, the key once all keys exist, and the address once it listens.
    pub(crate) fn operator_file(&self) -> PathBuf {
        self.0.join("operator.toml")
    }

    pub(crate) fn station_file(&self) -> PathBuf {
        self.0.join("station.toml")
    }

    pub(crate) fn realm_key(&self) -> PathBuf {
        self.0.join("realm.key")
    }

    pub(crate) fn org_key(&self) -> PathBuf {
        self.0.join("org.key")
    }

    pub(crate) fn station_key(&self) -> PathBuf {
        self.0.join("station.key")
    }

    pub(crate) fn distributor_key(&self) -> PathBuf {
        self.0.join("distributor.key")
    }

    pub(crate) fn removed_file(&self) -> PathBuf {
        self.distributor_key().with_added_extension("removed")
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.0.join("data")
    }

    /// Holds `NAME.id` for each invited node.
    pub(crate) fn members(&self) -> PathBuf {
        self.0.join("members")
    }

    /// Holds the files about each [untrusted station](super::untrusted).
    pub(crate) fn untrusted(&self) -> PathBuf {
        self.0.join("untrusted")
    }

    pub(super) fn last_start_file(&self) -> PathBuf {
        self.0.join("last-start.toml")
    }

    /// The name of each invited node.
    pub(crate) fn names(&self, issuer: &Issuer) -> BTreeMap<NodeId, String> {
        with_terms(self.filed_names(), issuer)
    }

    /// The names in [`members`](Self::members). Of several names for one node, the newest counts.
    pub(crate) fn filed_names(&self) -> BTreeMap<NodeId, String> {
        let files = fs::read_dir(self.members()).into_iter().flatten().flatten();
        let mut named = Vec::from_iter(files.filter_map(|file| {
            let name = file.file_name().to_str()?.strip_suffix(".id")?.to_owned();
            let node = read_id(&file.path()).ok()??;
            Some((file.metadata().ok()?.modified().ok()?, node, name))
        }));
        named.sort();
        named
            .into_iter()
            .map(|(_, node, name)| (node, name))
            .collect()
    }

    /// Reads the operator's file, if there is one.
    pub(crate) fn operator(&self) -> Result<Option<NodeConfig>, Failure> {
        let file = Some(self.operator_file()).filter(|file| file.exists());
        // `up --group` writes an emptied file again.
        let load = |file: PathBuf| match read_text(&file)?.trim() {
            "" => Ok(NodeConfig::default()),
            _ => NodeConfig::load(&file),
        };
        Ok(file.map(load).transpose()?)
    }

    /// Replaces the operator's file. This host's station comes first.
    pub(crate) fn write_operator(&self, realm: &Realm, stations: &[String]) -> Result<(), Failure> {
        let table = realm.node_table(stations);
        write(&self.operator_file(), &format!("{OPERATOR_HEAD}{table}"))
    }

    /// Gives a new file or folder to the owner of this folder, as when root has created it.
    pub(crate) fn hand_over(&self, path: &Path) {
        // Only root may give a file away, and any other user has created it as its owner.
        StateFile::copy_owner(&self.0, path).ok();
    }

    /// Opens the keys, and checks that they are the ones which the members trust.
    pub(crate) fn realm(&self, operator: &NodeConfig) -> Result<Realm, Failure> {
        self.require(&[self.realm_key(), self.org_key()])?;
        let issuer = Issuer::open_realm(&self.realm_key())?;
        let (org_issuer, org) = Issuer::open_org(&self.org_key())?;
        let realm = Realm {
            group: operator.group.clone().unwrap_or_default(),
            issuer,
            org_issuer,
        };
        if !operator.trust.contains(&realm.issuer.trust()) || realm.org() != org {
            return Err(Failure::usage(format!(
                "cannot use {self}: its keys do not match the trust and the group in operator.toml. restore the folder"
            )));
        }
        Ok(realm)
    }

    /// Fails if a key is missing. A new one would lock all members out.
    pub(super) fn require(&self, keys: &[PathBuf]) -> Result<(), Failure> {
        match keys.iter().find(|key| !key.exists()) {
            Some(key) => Err(Failure::usage(format!(
                "cannot use {self}: {} is missing. restore it, or start again in a new folder",
                key.display()
            ))),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.display().fmt(f)
    }
}

impl Realm {
    pub(crate) fn org(&self) -> &str {
        self.group.split('/').nth(1).unwrap_or_default()
    }

    /// The start of a configuration file for a node of this realm.
    pub(crate) fn node_table(&self, stations: &[String]) -> String {
        let stations = stations_line(stations);
        let (trust, group) = (quoted(&self.issuer.public_name()), quoted(&self.group));
        format!("[node]\n{stations}trust = [{trust}]\ngroup = {group}\n")
    }
}

/// Adds the names in the issuer's terms, which take precedence. They include those that other hosts
/// gave, and those that have passed to another node.
pub(super) fn with_terms(
    mut names: BTreeMap<NodeId, String>,
    issuer: &Issuer,
) -> BTreeMap<NodeId, String> {
    let of_terms = Terms::new(issuer).names();
    names.extend(of_terms.into_iter().flatten());
    names
}

/// The line of a `[node]` table that lists these stations.
pub(crate) fn stations_line(stations: &[String]) -> String {
    let quoted = Vec::from_iter(stations.iter().map(|address| quoted(address)));
    format!("stations = [{}]\n", quoted.join(", "))
}

/// Reads a file of [`Folder::members`], if it exists.
pub(crate) fn read_id(file: &Path) -> Result<Option<NodeId>, Failure> {
    let id = match textfile::read(file, 1024) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => Err(textfile::describe(&error)),
        Ok(text) => parse::node(&text),
    };
    id.map(Some)
        .map_err(|why| Failure::usage(format!("cannot use {}: {why}", file.display())))
}

/// Replaces a file atomically.
pub(crate) fn write(file: &Path, text: &str) -> Result<(), Failure> {
    StateFile::new(file)
        .and_then(|state| state.replace(text.as_bytes()))
        .map_err(|error| unwritable(file, error))
}

pub(crate) fn unwritable(path: &Path, error: impl Into<StateFileError>) -> Failure {
    Failure::usage(format!("cannot write {}: {}", path.display(), error.into()))
}
