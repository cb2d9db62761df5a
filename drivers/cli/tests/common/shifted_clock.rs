//! A wall clock that a test can move while its processes run.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the environment that shifts a process's wall clock by the offset in the returned file,
/// such as `+1d`. `None` without libfaketime.
pub(crate) fn environment(folder: &Path) -> Option<(Vec<(&'static str, String)>, PathBuf)> {
    let library = library()?;
    let clock = folder.join("clock");
    fs::write(&clock, "+0").unwrap();
    let environment = vec![
        ("LD_PRELOAD", library),
        ("FAKETIME_TIMESTAMP_FILE", clock.display().to_string()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ];
    Some((environment, clock))
}

/// The path of libfaketime, if it is installed. The command `faketime` is unreliable, because it
/// fails if a killed process with the same id has left a semaphore.
pub(crate) fn library() -> Option<String> {
    let arch = std::env::consts::ARCH;
    // Debian installs the library there.
    let library = format!("/usr/lib/{arch}-linux-gnu/faketime/libfaketimeMT.so.1");
    if !fs::exists(&library).unwrap() {
        super::skip::skip("libfaketime is not installed");
        return None;
    }
    Some(library)
}

/// Replaces the offset. A process never finds the file empty.
pub(crate) fn set(clock: &Path, offset: &str) {
    let next = clock.with_extension("next");
    fs::write(&next, offset).unwrap();
    fs::rename(next, clock).unwrap();
}
