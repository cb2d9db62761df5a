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
use crate::terminal::stderr::log;

/// A validated configuration.
#[derive(Debug, Default)]
pub(crate) struct Config {
    pub(crate) station: StationPart,
    pub(crate) node: NodeConfig,
    has_station_table: bool,
}

impl Config {
    /// Loads `file`, or returns the defaults if there is none.
    pub(crate) fn load_or_default(file: Option<&Path>) -> Result<Self, Failure> {
        let Some(file) = file else {
            return Ok(Self::default());
        };
        let unusable = |faults: Vec<Fault>| Failure::from(tomlfile::config_error(file, &faults));
        let text = tomlfile::read_config(file).map_err(unusable)?;
        if text.trim().is_empty() {
            log(format_args!("warning: {} is empty", file.display()));
        }
        Self::parse(file, &text).map_err(unusable)
    }

    /// Like `load_or_default`, for a node, whose file must not be empty.
    pub(crate) fn load_node(file: Option<&Path>) -> Result<NodeConfig, Failure> {
        let Some(file) = file else {
            return Ok(NodeConfig::default());
        };
        let config = Self::parse(file, &NodeConfig::read_text(file)?);
        let config = config.map_err(|faults| tomlfile::config_error(file, &faults))?;
        Ok(config.node)
    }

    /// Like `load_or_default`, for `tidings station`. A file without `[station]` is the wrong file
    /// or has lost its rules, so it must not start a station with the defaults.
    pub(crate) fn load_station(file: Option<&Path>) -> Result<Self, Failure> {
        let config = Self::load_or_default(file)?;
        match file {
            Some(file) if !config.has_station_table => Err(Failure::usage(format!(
                "cannot use {}: it has no [station] table. name the station's file, or add that table",
                file.display()
            ))),
            _ => Ok(config),
        }
    }

    /// Loads a file that must suffice without flags, or returns every error in it.
    pub(crate) fn check(file: &Path) -> Result<Self, Vec<Fault>> {
        let text = tomlfile::read_config(file)?;
        if let Some(invited) = Self::invited(file, &text) {
            return invited;
        }
        prepared::parse(file, &text, |text| {
            tomlfile::parse(file, text, |top, context| {
                let mut config = Self::read(file, top, context);
                if text.trim().is_empty() {
                    context.report_at(
                        0,
                        "",
                        "the file is empty. tidings config example prints one",
                    );
                }
                if context.faults.is_empty() {
                    check_start(&mut config.station, context);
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
        let config = node.map(|node| Self {
            station,
            node,
            has_station_table: false,
        });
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
            config.has_station_table = true;
        }
        if let Some(section) = top.section("node", context) {
            config.node = NodeConfig::read(section, folder, context);
        }
        config
    }
}

/// Reports what prevents a start without flags. Flags can correct these faults, so a file that is
/// being loaded may have them.
fn check_start(station: &mut StationPart, context: &mut Context<'_>) {
    report_error(context, "station.peers", station.start_conflict());
    #[cfg(feature = "backbone")]
    report_error(context, "station.backbone", station.backbone.fault());
    for (key, why) in station.check_deployment() {
        context.report(&format!("station.{key}"), why);
    }
}

#[cfg(test)]
mod tests;
