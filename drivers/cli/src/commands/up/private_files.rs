//! Makes the secret files in the folder of `tidings up` private again after `chmod -R g+rwX`, which
//! Kubernetes does to a volume at each mount. Otherwise `up` would refuse to start with them.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use tidings_common::files::KeyStore;
use tidings_common::formats::secret::is_private_file;

use super::folder::Folder;
use super::station_file;
use crate::commands::distributor::secret_files;
use crate::terminal::stderr::log;

/// The keys of `[station.backbone]` that name a secret file.
const LOGIN_KEYS: [&str; 4] = ["creds_file", "nkey_file", "password_file", "token_file"];

/// Takes the group's access away from each secret file, and then from the folder. The start refuses
/// the files that remain exposed.
pub(super) fn restore(folder: &Folder) {
    let Ok(root) = folder.path().canonicalize() else {
        return;
    };
    let mut restored = Vec::new();
    for file in secrets(folder) {
        // A link may lead out of the folder.
        if let Ok(file) = file.canonicalize()
            && let Ok(name) = file.strip_prefix(&root)
            && exclude_group(&file)
        {
            restored.push(name.display().to_string());
        }
    }
    if !restored.is_empty() {
        exclude_group(&root);
        log(format_args!(
            "warning: the group of these files in {folder} had access, so they are private again: {}",
            restored.join(", ")
        ));
    }
}

fn secrets(folder: &Folder) -> Vec<PathBuf> {
    let mut files = vec![
        folder.realm_key(),
        folder.org_key(),
        folder.station_key(),
        folder.distributor_key(),
        KeyStore::path_in(&folder.data()),
    ];
    // The marker beside the secret is public.
    files.extend(secret_files(&folder.distributor_key()).into_iter().take(1));
    // The settings do not load while a login is exposed, so this reads them as plain TOML.
    let settings = station_file::read(folder).unwrap_or_default();
    let login = |key| settings.get("station")?.get("backbone")?.get(key)?.as_str();
    let logins = LOGIN_KEYS.into_iter().filter_map(login);
    files.extend(logins.map(|name| folder.path().join(name)));
    files
}

/// Returns whether `path` belongs to this user, was shared with its group alone, and no longer is.
fn exclude_group(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| {
        found.uid() == rustix::process::geteuid().as_raw()
            && found.mode() & 0o007 == 0
            && !is_private_file(&found)
            && fs::set_permissions(path, Permissions::from_mode(found.mode() & 0o7700)).is_ok()
    })
}
