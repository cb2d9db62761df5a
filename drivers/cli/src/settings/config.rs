//! Loads and validates the TOML configuration file (`--config FILE`) of stations (servers) and
//! nodes (clients).
//!
//! Keys have the names of the core's settings. Paths are relative to the file's folder. Any error
//! in the file prevents the start.

use std::path::Path;

use tidings_common::files::NodeConfig;

use super::prepared;
use super::readers::report_error;
use super::station::StationPart;
use crate::files::tomlfile::{self, Context, Fault, Section};
use crate::terminal::exit::Failure;

/// A validated configuration.
#[derive(Debug, Default)]
pub(crate) struct Config {
    pub(crate) station: StationPart,
    pub(crate) node: NodeConfig,
}

impl Config {
    /// Loads `file`, or returns the defaults if there is none.
    pub(crate) fn load_or_default(file: Option<&Path>) -> Result<Self, Failure> {
        let Some(file) = file else {
            return Ok(Self::default());
        };
        Self::load(file).map_err(|faults| tomlfile::config_error(file, &faults).into())
    }

    /// Loads `file`, or returns every error in it.
    pub(crate) fn load(file: &Path) -> Result<Self, Vec<Fault>> {
        Self::parse(file, &tomlfile::read_config(file)?)
    }

    /// Like `load`, for a file that must suffice without flags.
    pub(crate) fn check(file: &Path) -> Result<Self, Vec<Fault>> {
        let text = tomlfile::read_config(file)?;
        if let Some(invited) = Self::invited(file, &text) {
            return invited;
        }
        prepared::parse(file, &text, |text| {
            tomlfile::parse(file, text, |top, context| {
                let config = Self::read(file, top, context);
                if context.faults.is_empty() {
                    report_error(context, "station.peers", config.station.start_conflict());
                }
                config
            })
        })
    }

    pub(crate) fn parse(file: &Path, text: &str) -> Result<Self, Vec<Fault>> {
        let toml =
            |text: &str| tomlfile::parse(file, text, |top, context| Self::read(file, top, context));
        Self::invited(file, text).unwrap_or_else(|| prepared::parse(file, text, toml))
    }

    /// Reads the output of `tidings invite --json`, if the text is JSON.
    fn invited(file: &Path, text: &str) -> Option<Result<Self, Vec<Fault>>> {
        let (station, file) = (StationPart::default(), file.to_owned());
        let (line, key) = (0, String::new());
        let node = NodeConfig::if_invitation(text)?;
        let config = node.map(|node| Self { station, node });
        Some(config.map_err(|what| {
            vec![Fault {
                file,
                line,
                key,
                what,
            }]
        }))
    }

    fn read(file: &Path, top: &mut Section<'_>, context: &mut Context<'_>) -> Self {
        let folder = file.parent().unwrap_or_else(|| Path::new(""));
        let mut config = Self::default();
        if let Some(section) = top.section("station", context) {
            config.station = StationPart::read(section, folder, context);
        }
        if let Some(section) = top.section("node", context) {
            config.node = NodeConfig::read(section, folder, context);
        }
        config
    }
}

#[cfg(test)]
mod tests;
