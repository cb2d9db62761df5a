//! A realm that admits only its members, on a backbone.

use std::path::{Path, PathBuf};
use std::process::Output;

use crate::backbone::nats::Nats;
use crate::backbone::watched::Watched;
use crate::common::{folder, stderr, stdout, tidings};

/// A realm with the members Alice and Bob, and a station that stays up.
pub(crate) struct Realm {
    pub(crate) nats: Nats,
    pub(crate) folder: PathBuf,
    /// The value of `--trust`.
    pub(crate) trust: String,
    flags: Vec<String>,
    pub(crate) witness: Watched,
}

pub(crate) fn try_in(folder: &Path, line: &str) -> Output {
    let words: Vec<_> = line.split_whitespace().collect();
    tidings(&words).current_dir(folder).output().unwrap()
}

pub(crate) fn run_in(folder: &Path, line: &str) -> String {
    let output = try_in(folder, line);
    assert!(output.status.success(), "{line}: {}", stderr(&output));
    stdout(&output).trim().into()
}

impl Realm {
    pub(crate) fn start() -> Option<Self> {
        Self::on(Nats::start(""))
    }

    pub(crate) fn on(nats: Option<Nats>) -> Option<Self> {
        let (nats, folder) = (nats?, folder("realm"));
        let trust = run_in(&folder, "realm create demo realm.key");
        let flags = ["--trust", &trust, "--admit=members"];
        let realm = Self {
            witness: Watched::start(&nats.url(), &flags),
            nats,
            folder,
            flags: flags.into_iter().map(String::from).collect(),
            trust,
        };
        for name in ["alice", "bob"] {
            run_in(&realm.folder, &format!("keygen {name}"));
            realm.issue("admit", name);
        }
        Some(realm)
    }

    pub(crate) fn issue(&self, verb: &str, name: &str) {
        run_in(&self.folder, &self.issuing(verb, name));
    }

    pub(crate) fn issuing(&self, verb: &str, name: &str) -> String {
        let id = run_in(&self.folder, &format!("id {name}"));
        let at = &self.witness.address;
        format!("realm {verb} realm.key {id} --station {at}")
    }

    pub(crate) fn station(&self) -> Watched {
        let flags = Vec::from_iter(self.flags.iter().map(String::as_str));
        Watched::start(&self.nats.url(), &flags)
    }

    pub(crate) fn key(&self, name: &str) -> String {
        format!("--key={}", self.folder.join(name).display())
    }
}
