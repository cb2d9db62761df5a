//! Finds the *untrusted stations* of a folder of `tidings up`. These servers relay for the folder's
//! members from other hosts, and have none of its keys.
//!
//! `operator.toml` lists such a station after the folder's own, so the services of `up` and
//! `tidings invite` use both. `untrusted/NAME.id` marks it as untrusted, and `untrusted/NAME.toml`
//! is a copy of the settings that it was last given. `untrusted/NAME.connected` has its id once
//! `up` has reached it. From then on it has *taken over*: the folder's own station refuses members,
//! because the two exchange no facts.

mod settings;
mod watch;

use std::path::PathBuf;
use std::{fs, io};

use tidings::NodeId;
use tidings_common::StationAddress;

pub(super) use self::watch::Watch;
use super::folder::{Folder, read_id};
use crate::terminal::exit::Failure;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Untrusted {
    pub(crate) name: String,
    pub(crate) id: NodeId,
    /// As in the operator's file.
    pub(crate) address: String,
}

impl Untrusted {
    /// The untrusted stations in the operator's file, in its order.
    pub(crate) fn of(folder: &Folder) -> Result<Vec<Self>, Failure> {
        let marks = folder.untrusted();
        let files = match fs::read_dir(&marks) {
            Ok(files) => files.flatten(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => {
                let why = tidings_store::open_files::describe(&error, "check its permissions");
                return Err(Failure::usage(format!(
                    "cannot read {}: {why}",
                    marks.display()
                )));
            }
        };
        let mut named = Vec::new();
        for file in files {
            // An archive from macOS adds a hidden `._NAME.id`.
            if let Some(name) = file.file_name().to_string_lossy().strip_suffix(".id")
                && !name.starts_with('.')
            {
                named.extend(read_id(&file.path())?.map(|id| (id, name.to_owned())));
            }
        }
        let stations = folder.operator()?.unwrap_or_default().stations;
        let untrusted = stations.into_iter().filter_map(|address| {
            let pin = StationAddress::parse(&address).ok()?.pin?;
            let (id, name) = named.iter().find(|(id, _)| *id == pin)?.clone();
            Some(Self { name, id, address })
        });
        Ok(untrusted.collect())
    }

    /// Whether `up` has ever connected to one of the folder's present untrusted stations.
    pub(super) fn has_taken_over(folder: &Folder) -> Result<bool, Failure> {
        for station in Self::of(folder)? {
            if read_id(&station.connected_file(folder))? == Some(station.id) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The host and the port at which members reach it, as the operator's file spells them. An IPv6
    /// address has brackets. `StationAddress` cannot supply this, because it keeps a host name
    /// private and normalises an IP address.
    pub(crate) fn endpoint(&self) -> (&str, &str) {
        let endpoint = self.address.rsplit('@').next().unwrap_or_default();
        let endpoint = endpoint.trim().trim_end_matches('/');
        endpoint.rsplit_once(':').unwrap_or_default()
    }

    pub(crate) fn id_file(&self, folder: &Folder) -> PathBuf {
        folder.untrusted().join(format!("{}.id", self.name))
    }

    pub(crate) fn connected_file(&self, folder: &Folder) -> PathBuf {
        folder.untrusted().join(format!("{}.connected", self.name))
    }

    pub(crate) fn settings_file(&self, folder: &Folder) -> PathBuf {
        folder.untrusted().join(format!("{}.toml", self.name))
    }
}
