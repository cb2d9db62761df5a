//! Prepares standard output for a secret. A shell creates the file of `>FILE` with its own umask,
//! which usually lets every user read it.

use super::exit::Failure;

/// If standard output is a file, takes away the access of its group and of other users.
#[cfg(unix)]
pub(crate) fn make_private() -> Result<(), Failure> {
    use std::fs::{File, Permissions};
    use std::io;
    use std::os::fd::AsFd;
    use std::os::unix::fs::PermissionsExt;

    let restrict = || {
        let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let found = file.metadata()?;
        let mode = found.permissions().mode();
        match found.is_file() && mode & 0o077 != 0 {
            true => file.set_permissions(Permissions::from_mode(mode & 0o700)),
            false => Ok(()),
        }
    };
    restrict().map_err(|error: io::Error| {
        Failure::usage(format!(
            "cannot make the file of standard output private, and it would hold a secret key: {error}. if another user owns it, as with sudo -u, run chmod 600 on it as that user, and repeat the command"
        ))
    })
}

/// A file inherits its access from its folder here.
#[cfg(not(unix))]
pub(crate) fn make_private() -> Result<(), Failure> {
    Ok(())
}
