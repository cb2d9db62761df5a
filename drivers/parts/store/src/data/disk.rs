//! Checks the free disk space, so that a backup does not fill the disk of a running station. The
//! check works only on Unix.

use std::path::Path;

/// The room that a backup leaves to a station, in bytes.
pub(super) const RESERVE: u64 = 32 << 20;

/// Returns how many MiB are missing to write `bytes` into `folder`, if any are.
#[cfg(unix)]
pub(super) fn shortfall(folder: &Path, bytes: u64) -> Option<u64> {
    let disk = rustix::fs::statvfs(folder)
        .ok()
        .filter(|disk| disk.f_blocks > 0)?;
    let missing = bytes.saturating_sub(disk.f_bavail.saturating_mul(disk.f_frsize));
    (missing > 0).then(|| missing.div_ceil(1 << 20))
}

#[cfg(unix)]
pub(super) fn is_shared(first: &Path, second: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    let device = |path: &Path| path.metadata().map(|found| found.dev()).ok();
    device(first) == device(second)
}

#[cfg(not(unix))]
pub(super) fn shortfall(_: &Path, _: u64) -> Option<u64> {
    None
}

#[cfg(not(unix))]
pub(super) fn is_shared(_: &Path, _: &Path) -> bool {
    true
}
