//! Unpacks the kept inputs into `corpus/`, where `cargo fuzz run` looks for them.

use std::fs::{self, File};
use std::io;
use std::process::Command;
use std::time::UNIX_EPOCH;

/// Cargo runs this script again if this file is missing, so a deleted `corpus/` comes back.
const MARKER: &str = "corpus/.unpacked";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_FUZZING").is_none() {
        return Ok(());
    }
    println!("cargo::rerun-if-changed=packed");
    println!("cargo::rerun-if-changed={MARKER}");
    let mut unpack = Command::new("python3");
    unpack.args(["pack.py", "unpack"]);
    for entry in fs::read_dir("packed")? {
        let name = entry?.file_name();
        unpack.args(name.to_string_lossy().strip_suffix(".txt"));
    }
    let status = unpack.status().expect("cannot run python3; install it");
    assert!(status.success(), "cannot unpack the corpus");
    // Cargo would take a date within this build for a change.
    File::create(MARKER)?.set_modified(UNIX_EPOCH)
}
