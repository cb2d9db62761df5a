//! The flags and settings from which `tidings data backup` and `upload` learn how to reach the
//! *backbone*, the NATS JetStream servers on which stations store their logs.

use std::path::{Path, PathBuf};

use clap::Args;

use crate::settings::backbone::BackboneSettings;
use crate::settings::config::Config;
use crate::settings::station::StationPart;
use crate::terminal::exit::Failure;
use crate::values::parse;

#[derive(Clone, Debug, Args)]
#[command(
    mut_arg("servers", |arg| arg.help("The NATS servers: nats://HOST:PORT or tls://HOST:PORT [default: those of the configuration file]")),
    mut_arg("realms", |arg| arg.help("A realm to include; repeatable [default: the kept realms]"))
)]
pub(crate) struct BackboneArgs {
    /// Read the backbone, its login and the kept realms from this file [default: DIR/station.toml]
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    pub(super) config: Option<PathBuf>,
    #[command(flatten)]
    pub(super) backbone: BackboneSettings,
}

impl BackboneArgs {
    /// Whether the flags or the folder's file mention a backbone. Other backups need no settings.
    pub(super) fn may_name_one(&self, dir: &Path) -> bool {
        let is_setting = |line: &str| line.contains("backbone") && !line.trim().starts_with('#');
        let text = crate::files::tomlfile::read_config(&dir.join("station.toml"));
        self.config.is_some()
            || self.backbone.is_requested()
            || text.is_ok_and(|text| text.lines().any(is_setting))
    }

    /// The settings of the file, with the flags applied.
    pub(super) fn settings(&self, dir: &Path) -> Result<StationPart, Failure> {
        let own = Some(dir.join("station.toml")).filter(|file| file.exists());
        let file = self.config.as_deref().or(own.as_deref());
        let mut settings = Config::load_or_default(file)?.station;
        #[cfg(unix)]
        if let (None, Some(own)) = (&self.config, &own) {
            check_owners(own, &settings.backbone.files())?;
        }
        settings.backbone.override_with(self.backbone.clone());
        Ok(settings)
    }
}

/// A service must not be able to make root send the secrets of others to a server of its choice.
#[cfg(unix)]
fn check_owners(config: &Path, named: &[PathBuf]) -> Result<(), Failure> {
    use std::os::unix::fs::MetadataExt;
    let author = config.metadata().map(|found| found.uid()).ok();
    let is_trusted = [Some(0), Some(rustix::process::geteuid().as_raw())].contains(&author);
    let is_foreign = |file: &&PathBuf| {
        let found = file.metadata();
        found.is_ok_and(|found| Some(found.uid()) != author && found.mode() & 0o004 == 0)
    };
    match named.iter().find(is_foreign).filter(|_| !is_trusted) {
        Some(file) => Err(Failure::usage(format!(
            "{} and {} have different owners. run this as the owner of the former, or name it with --config",
            config.display(),
            file.display()
        ))),
        None => Ok(()),
    }
}
