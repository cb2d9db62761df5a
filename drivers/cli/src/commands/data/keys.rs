//! Checks the key files, and the files of signed records, that lie beside the databases of a
//! station's folder or backup. Without them, a restored copy is of no use.
//!
//! `tidings data check` calls this after it has checked the databases. An *issuer* is the key of a
//! realm or an organisation, and its *lists* are the files with the records that it has signed.
//! `periods` is the file in which a *distributor*, the key service, stores a group's encryption
//! keys. A secret that cannot be checked because of its permissions causes only a warning.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use tidings_common::files::{KeyStore, SecretFile};
use tidings_store::data::StoreReport;

use crate::commands::membership::{Issuer, Terms};
use crate::commands::up::folder::Folder;
use crate::files::keyfile;
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;

/// The key files of `up` that have no list of records.
const NODE_KEYS: [&str; 2] = ["distributor.key", "station.key"];
const ISSUER_KEYS: [&str; 2] = ["org.key", "realm.key"];

/// A file that is damaged or missing.
pub(super) struct Damage {
    /// The file, relative to the checked folder.
    pub(super) file: PathBuf,
    pub(super) why: String,
}

/// Checks the folder of each store, and those above it within `root`.
pub(super) fn check(root: &Path, stores: &[StoreReport]) -> Vec<Damage> {
    let mut files = Vec::from_iter(stores.iter().map(|store| store.file.clone()));
    if files.is_empty() {
        files = key_stores(root, Path::new(""));
    }
    let folders = files.iter().flat_map(|file| file.ancestors().skip(1));
    let mut found = Findings {
        root,
        damage: Vec::new(),
    };
    for folder in BTreeSet::from_iter(folders) {
        let logs = stores.iter().filter(|store| store.file.starts_with(folder));
        let mut extents = logs.filter_map(|store| store.log.as_ref()?.extent);
        found.check_folder(
            &root.join(folder),
            extents.any(|extent| extent.oldest_at.is_some()),
        );
    }
    found.damage
}

/// The distributors' stores at or below `folder`, relative to `root`. The check of the other stores
/// has refused links that form a loop.
fn key_stores(root: &Path, folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(root.join(folder))
        .into_iter()
        .flatten()
        .flatten();
    let inner = entries.filter(|entry| entry.path().is_dir());
    let inner = inner.flat_map(|entry| key_stores(root, &folder.join(entry.file_name())));
    let own = Some(KeyStore::path_in(folder)).filter(|file| root.join(file).exists());
    inner.chain(own).collect()
}

struct Findings<'a> {
    root: &'a Path,
    damage: Vec<Damage>,
}

impl Findings<'_> {
    fn check_folder(&mut self, folder: &Path, has_facts: bool) {
        let periods = KeyStore::path_in(folder);
        if periods.exists() {
            self.check(&periods, &periods, || Ok(KeyStore::check(folder)?));
        }
        for key in keys_with(folder, &["secret", "derived"]) {
            let file = SecretFile::beside(key);
            let [path, _] = file.paths();
            self.check(path, path, || Ok(file.load().map(drop)?));
        }
        let up = Folder::new(folder.to_owned());
        let is_up = up.operator_file().exists();
        let mut issuers = keys_with(folder, &["records"]);
        if is_up {
            issuers.extend(ISSUER_KEYS.map(|name| folder.join(name)));
            self.check_up(&up, has_facts);
        }
        for key in issuers {
            self.check_issuer(&key, is_up);
        }
    }

    fn check_up(&mut self, folder: &Folder, has_facts: bool) {
        for key in NODE_KEYS.map(|name| folder.path().join(name)) {
            self.check(&key, &key, || Ok(keyfile::load(&key).map(drop)?));
        }
        // A distributor with random keys may store nothing before a member has asked for one.
        let secret = SecretFile::beside(folder.distributor_key());
        let is_expected = has_facts || secret.paths().iter().any(|path| path.exists());
        let periods = KeyStore::path_in(&folder.path().join("data"));
        if is_expected && !periods.exists() {
            self.add(&periods, "it is missing. facts under its keys stay sealed");
        }
    }

    /// Verifies every record in the lists of an issuer. Those of `up` have its own records.
    fn check_issuer(&mut self, key: &Path, is_up: bool) {
        let mut opened = None;
        self.check(&key.with_added_extension("records"), key, || {
            let issuer = opened.insert(Issuer::open_to_read(key)?);
            match issuer.issued()?.is_empty() && is_up {
                true => Err(Failure::usage("it lists no record")),
                false => Ok(()),
            }
        });
        if let Some(terms) = opened.as_ref().map(Terms::new) {
            self.check(&key.with_added_extension("terms"), key, || {
                terms.all().map(drop)
            });
        }
    }

    /// Runs the check of `file`, which reads `secret`. The permissions of a copy are no damage.
    fn check(&mut self, file: &Path, secret: &Path, run: impl FnOnce() -> Result<(), Failure>) {
        match run() {
            Ok(()) => {}
            Err(failure) if has_wrong_permissions(secret) => {
                log(format_args!(
                    "warning: {} is not checked: {failure}",
                    file.display()
                ));
            }
            Err(failure) => self.add(file, &failure.to_string()),
        }
    }

    fn add(&mut self, file: &Path, why: &str) {
        self.damage.push(Damage {
            file: file.strip_prefix(self.root).unwrap_or(file).to_owned(),
            why: why.to_owned(),
        });
    }
}

/// The key files in a folder beside which there is a file with one of these further extensions.
fn keys_with(folder: &Path, extensions: &[&str]) -> BTreeSet<PathBuf> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    let named = files.map(|file| file.path()).filter(|path| {
        let extension = path.extension();
        extension.is_some_and(|own| extensions.iter().any(|wanted| own == *wanted))
    });
    let keys = named.map(|path| path.with_extension(""));
    keys.filter(|key| key.is_file()).collect()
}

/// Whether this user cannot read a secret file, or others can.
fn has_wrong_permissions(secret: &Path) -> bool {
    let Some(found) = secret.metadata().ok().filter(fs::Metadata::is_file) else {
        return false;
    };
    !tidings_common::formats::secret::is_private_file(&found) || File::open(secret).is_err()
}
