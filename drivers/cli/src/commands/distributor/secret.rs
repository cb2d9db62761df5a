//! Creates, loads and replaces the secret from which a distributor derives its keys.
//!
//! A *distributor* gives members the keys of a sealed (encrypted) group of topics. With a secret
//! beside its key file, it computes the key of each period, so a backup or another host can compute
//! the same one. The *marker* is a public file which shows that a secret must exist. A *rekey* adds
//! a new secret, and keeps the old ones for the history.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use tidings::WallMs;
use tidings::distributor::DistributorSecret;
use tidings_common::files::SecretFile;

use super::DEFAULT_ROTATION;
use super::audience::Audience;
use crate::terminal::exit::Failure;
use crate::terminal::format;
use crate::terminal::stderr::log;
use crate::values::{parse, time};

#[derive(Debug, Args)]
pub(crate) struct RekeyArgs {
    /// The distributor's key file, such as DIR/distributor.key
    #[arg(value_name = "KEYFILE", value_parser = parse::path_flag())]
    key: PathBuf,
    /// Seal with it only from then on, so that the file can reach every host first: a delay such
    /// as 1h, or a time such as 2026-12-01T08:00:00Z [default: at once]
    #[arg(long, value_name = "WHEN", value_parser = |text: &str| time::parse_future(text, format::now()))]
    at: Option<WallMs>,
    /// The length of a key period, 1m to 24h [default: as before]
    #[arg(long, value_name = "TIME", value_parser = parse::duration)]
    rotation: Option<Duration>,
}

/// Creates the secret and its marker beside a distributor's key file, unless they exist. It is safe
/// to repeat after a kill.
pub(crate) fn derive_keys(key_file: &Path) -> Result<(), Failure> {
    SecretFile::beside(key_file).create(DEFAULT_ROTATION)?;
    Ok(())
}

/// The files beside a distributor's key file of which another host needs copies. There are none
/// without a secret.
pub(crate) fn secret_files(key_file: &Path) -> Vec<PathBuf> {
    let file = SecretFile::beside(key_file);
    let existing = file.paths().into_iter().filter(|path| path.exists());
    existing.map(Path::to_owned).collect()
}

/// Loads the secrets at a start. The marker takes note of a secret that was copied here.
pub(super) fn load(file: &SecretFile) -> Result<Vec<DistributorSecret>, Failure> {
    let secrets = file.load()?;
    if let Some(first) = secrets.first() {
        // The folder may be read-only, and the secret works without its marker.
        file.create(first.rotation()).ok();
    }
    Ok(secrets)
}

/// Runs `tidings distributor rekey`.
pub(super) async fn rekey(args: &RekeyArgs) -> Result<(), Failure> {
    let file = SecretFile::beside(&args.key);
    if let Some(at) = args.at {
        file.rekey(args.rotation, args.at)?;
        let from = format::utc(at.as_millis());
        log_added(&file, &format!(" for the periods that begin from {from}"));
        return Ok(());
    }
    // A rekey is urgent, so a fault in the folder's other files is reported only afterwards.
    let audience = Audience::before_rekey(&args.key).await;
    file.rekey(args.rotation, None)?;
    log_added(&file, "");
    log(match audience? {
        None => {
            "publishers seal with it within a minute after the distributor has reached their station"
        }
        Some(audience) if audience.is_empty() => {
            "up is not running, so the new secret seals from its next start"
        }
        Some(audience) => {
            audience.confirm().await?;
            "the stations have heard, so publishers seal with the new secret within a minute"
        }
    });
    Ok(())
}

fn log_added(file: &SecretFile, scope: &str) {
    let [path, _] = file.paths();
    log(format_args!(
        "added a secret to {}{scope}. earlier backups lack it, so back the file up, and copy it to every other host",
        path.display()
    ));
}
