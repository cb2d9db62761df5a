//! `tidings data`: backs up and checks a station's folder.

mod keys;
mod report;

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytesize::ByteSize;
use clap::Subcommand;
use tidings_common::data::{self, StoreReport};

use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format::{count, program, stderr_is_terminal};
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::{log, progress};
use crate::values::parse;

/// How often a terminal shows the progress, and how often a log gets a line for it.
const ROW_INTERVAL: Duration = Duration::from_millis(250);
const LINE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Subcommand)]
pub(crate) enum DataCommand {
    /// Copy a folder with its logs, records and keys, whether or not its station runs
    Backup {
        /// A station's data folder, or a folder that contains it, such as that of tidings up
        #[arg(value_parser = parse::path_flag())]
        dir: PathBuf,
        /// The folder to create; to restore it, start the station on it
        #[arg(value_parser = parse::path_flag())]
        dest: PathBuf,
    },
    /// Verify every checksum and signature of a backup or a stopped folder, and change nothing
    Check {
        /// A backup, or the folder of a stopped station
        #[arg(value_parser = parse::path_flag())]
        dir: PathBuf,
        /// Print one JSON object for each log, each record store, and each damaged key file or list
        #[arg(long)]
        json: bool,
    },
}

/// Runs `tidings data backup`. The runtime only listens for signals, so that a backup that is
/// interrupted removes its files.
pub(crate) async fn backup(dir: &Path, dest: &Path) -> Result<Exit, Failure> {
    let copied = data::backup(dir, dest, show_progress("copying"))
        .map_err(|error| Failure::usage(format!("cannot back up {}: {error}", dir.display())))?;
    let is_key = |name: &Path| name.extension().is_some_and(|extension| extension == "key");
    if !copied.iter().any(|(name, _)| is_key(name)) {
        log(format_args!(
            "warning: {} has no .key file. if the station's key is elsewhere, back it up too",
            dir.display()
        ));
    }
    log(format_args!(
        "copied {} files, {}. keep the copy private, and verify it with {} data check {}",
        count(copied.len() as u64),
        ByteSize(copied.iter().map(|(_, bytes)| bytes).sum()),
        program(),
        dest.display(),
    ));
    Ok(Exit::Done)
}

/// Runs `tidings data check`.
pub(crate) fn check(dir: &Path, json: bool) -> Result<Exit, Failure> {
    let stores = data::check(dir, show_progress("checking"))
        .map_err(|error| Failure::usage(format!("cannot check {}: {error}", dir.display())))?;
    let keys = keys::check(dir, &stores);
    // This also replaces the progress row.
    log(format_args!("checked {}", dir.display()));
    if stores.is_empty() {
        log("it has only keys and lists, as on a backbone, and neither records.redb nor a log");
    }
    let describe = if json { report::json } else { report::text };
    let damaged = keys.iter().map(|damage| report::damaged_keys(damage, json));
    print(
        &stores
            .iter()
            .map(describe)
            .chain(damaged)
            .collect::<String>(),
    )?;
    if !stores.iter().all(StoreReport::is_intact) || !keys.is_empty() {
        let why = format!(
            "{} is damaged. restore a backup that passes this check",
            dir.display()
        );
        return Err(Failure::new(Exit::Lost, why));
    }
    Ok(Exit::Done)
}

fn show_progress(verb: &str) -> impl FnMut(&Path, f64) -> ControlFlow<()> {
    let (is_terminal, mut shown) = (stderr_is_terminal(), Instant::now());
    move |file, done| {
        if shown.elapsed()
            >= if is_terminal {
                ROW_INTERVAL
            } else {
                LINE_INTERVAL
            }
        {
            shown = Instant::now();
            // The whole name of a log would wrap the row.
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            let row = format!(
                "{verb} {:.16}: {:.0} %",
                name.escape_debug().to_string(),
                100.0 * done
            );
            if is_terminal { progress(row) } else { log(row) }
        }
        match Shutdown::is_requested() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }
}
