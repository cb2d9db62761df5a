//! Builds and runs `benches/peers`, which has its own dependencies.

use std::env;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::line::Line;

/// Where this crate's sources are.
const HERE: &str = env!("CARGO_MANIFEST_DIR");

/// Runs the comparisons and returns their lines.
///
/// # Errors
/// The build or the run failed.
pub fn lines() -> io::Result<Vec<Line>> {
    let target = target()?;
    let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    eprintln!("building benches/peers (the first time takes minutes)");
    let built = Command::new(cargo)
        .args(["build", "--locked", "--profile", "dist", "--target-dir"])
        .arg(&target)
        // Build inside the repository, so that its cargo configuration applies.
        .current_dir(Path::new(HERE).join("peers"))
        .status()?;
    if !built.success() {
        return Err(io::Error::other("benches/peers does not build"));
    }
    let run = Command::new(target.join("dist/tidings-bench-peers"))
        .stderr(Stdio::inherit())
        .output()?;
    if !run.status.success() {
        return Err(io::Error::other("benches/peers failed"));
    }
    let said = String::from_utf8_lossy(&run.stdout);
    Ok(said.lines().filter_map(Line::parse).collect())
}

/// A target directory next to this program's own.
fn target() -> io::Result<PathBuf> {
    let program = env::current_exe()?;
    let target = program.parent().and_then(Path::parent);
    let target = target.ok_or_else(|| io::Error::other("no target directory"))?;
    Ok(target.join("peers"))
}
