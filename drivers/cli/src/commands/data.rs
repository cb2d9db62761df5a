//! `tidings data`: backs up and checks a station's folder of logs, membership records and keys. It
//! also uploads the logs and records to a *backbone*, the NATS JetStream streams that stations
//! share, to move a station there or to restore a backup.

#[cfg(feature = "backbone")]
mod download;
mod keys;
pub(crate) mod lacks;
#[cfg(not(feature = "backbone"))]
mod no_backbone;
mod progress;
#[cfg(feature = "backbone")]
mod replacement;
mod report;
#[cfg(feature = "backbone")]
mod saves;
#[cfg(feature = "backbone")]
mod sending;
mod source;
#[cfg(feature = "backbone")]
mod upload;

use std::path::{Path, PathBuf};

use bytesize::ByteSize;
use clap::{Args, Subcommand};
use tidings_store::data::{self, StoreReport};
use tidings_store::internal::{RECORDS_FILE, backup_with};

#[cfg(not(feature = "backbone"))]
use self::no_backbone::{self as download, self as upload};
use self::progress::show_progress;
use self::source::BackboneArgs;
pub(crate) use self::upload::run as upload;
use crate::settings::backbone::BOOKMARKS_FILE;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format::{count, program};
use crate::terminal::stderr::log;
use crate::values::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum DataCommand {
    /// Copy a folder with its logs, records and keys, and what its backbone has, whether or not
    /// its station runs; exits with 1 if the copy is incomplete
    Backup {
        /// A station's data folder, or a folder that contains it, such as that of tidings up
        #[arg(value_parser = parse::path_flag())]
        dir: PathBuf,
        /// The folder to create; to restore it, start the station on it, or upload it
        #[arg(value_parser = parse::path_flag())]
        dest: PathBuf,
        #[command(flatten)]
        backbone: BackboneArgs,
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
    /// Write a stopped folder's history, records and limits to a backbone, in front of the
    /// publications that have come since
    Upload {
        /// The folder of tidings up, a station's data folder, or a backup
        #[arg(value_parser = parse::path_flag())]
        dir: PathBuf,
        #[command(flatten)]
        backbone: BackboneArgs,
        #[command(flatten)]
        flags: UploadFlags,
    },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct UploadFlags {
    /// The size limit of each stream [default: the larger of its log's and its own]
    #[arg(long, value_name = "SIZE", value_parser = parse::size)]
    keep_bytes: Option<u64>,
    /// Upload a realm with --keep-last, although a backbone has no values beyond its log
    #[arg(long)]
    drop_kept_values: bool,
    /// Upload a backup that was made while its backbone was away
    #[arg(long)]
    incomplete: bool,
    /// Append the publications of a later backup of the same realm, after a gap
    #[arg(long, value_name = "DIR", value_parser = parse::path_flag())]
    followed_by: Option<PathBuf>,
}

/// Runs `tidings data backup`. The runtime only listens for signals, so that a backup that is
/// interrupted removes its files.
pub(crate) async fn backup(dir: &Path, dest: &Path, args: &BackboneArgs) -> Result<Exit, Failure> {
    let mut lacks = Vec::new();
    let settings = match args
        .may_name_one(dir)
        .then(|| args.settings(dir))
        .transpose()
    {
        // A mistake in the folder's own file must not prevent the backup of its keys.
        Err(failure) if args.config.is_none() => {
            lacks.push(format!("all that is on a backbone: {failure}"));
            None
        }
        loaded => loaded?.filter(|settings| settings.backbone.is_requested()),
    };
    let progress = show_progress("copying");
    let copied = match &settings {
        Some(settings) => backup_with(dir, dest, progress, |copy| {
            download::add_to(copy, dir, settings).map(|missing| lacks = missing)
        }),
        None => data::backup(dir, dest, progress),
    };
    let copied = copied
        .map_err(|error| Failure::usage(format!("cannot back up {}: {error}", dir.display())))?;
    lacks::record(dest, &lacks)?;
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
    let hosts = copied
        .iter()
        .filter(|(name, _)| name.ends_with(BOOKMARKS_FILE));
    for inner in hosts.filter_map(|(name, _)| name.parent().filter(|it| *it != Path::new(""))) {
        let host = dir.join(inner);
        let lack = [format!(
            "the backbone of {}. back up that folder itself",
            host.display()
        )];
        lacks::record(&dest.join(inner), &lack)?;
        lacks.extend(lack);
    }
    if lacks.is_empty() {
        return Ok(Exit::Done);
    }
    let why = format!(
        "{} is incomplete, but has the folder's keys. keep your earlier backup, and make another. the copy lacks {}",
        dest.display(),
        lacks.join(", and ")
    );
    Err(Failure::new(Exit::Lost, why))
}

/// Runs `tidings data check`.
pub(crate) fn check(dir: &Path, json: bool) -> Result<Exit, Failure> {
    let stores = data::check(dir, show_progress("checking"))
        .map_err(|error| Failure::usage(format!("cannot check {}: {error}", dir.display())))?;
    let mut keys = keys::check(dir, &stores);
    keys.extend(lacks::of(dir).map(|lack| keys::Damage {
        file: lacks::FILE.into(),
        why: format!("this backup lacks {lack}"),
    }));
    // This also replaces the progress row.
    log(format_args!("checked {}", dir.display()));
    if stores.is_empty() {
        log(format_args!(
            "it has only keys and lists, and neither {RECORDS_FILE} nor a log"
        ));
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
