//! Names, reads and writes the files in the folder of `tidings up`, so that all subcommands agree
//! on its layout.
//!
//! `up`, `invite` and `data` find a realm's keys, settings and members through `Folder`. The
//! *operator's file* is the node configuration with which the operator's commands reach the
//! station.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use tidings::NodeId;
use tidings_common::files::NodeConfig;
use tidings_store::{StateFile, StateFileError};

use crate::files::textfile;
use crate::files::tomlfile::{quoted, read_text};
use crate::terminal::exit::Failure;
use crate::values::parse;

#[derive(Clone, Debug)]
pub(crate) struct Folder(PathBuf);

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

    /// Gives a new file or folder to the owner of this folder, as when root has created it.
    pub(crate) fn hand_over(&self, path: &Path) {
        // Only root may give a file away, and any other user has created it as its owner.
        StateFile::copy_owner(&self.0, path).ok();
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
