//! The configuration file of stations and nodes (`--config FILE`).
//!
//! Keys have the names of the core's settings. Paths are relative to the file's folder. Any error
//! in the file prevents the start.

use std::path::Path;

use super::node::NodePart;
use super::station::StationPart;
use crate::files::textfile;
use crate::files::tomlfile::{self, Fault};
use crate::terminal::exit::Failure;

const MAX_BYTES: u64 = 1 << 20;

/// A validated configuration.
#[derive(Debug, Default)]
pub(crate) struct Config {
    pub(crate) station: StationPart,
    pub(crate) node: NodePart,
}

impl Config {
    /// Loads `file`, or returns the defaults if there is none.
    pub(crate) fn load_or_default(file: Option<&Path>) -> Result<Self, Failure> {
        let Some(file) = file else {
            return Ok(Self::default());
        };
        Self::load(file).map_err(|faults| {
            let first = tomlfile::first(&faults);
            Failure::usage(format!(
                "{first}. see tidings config check {}",
                file.display()
            ))
        })
    }

    /// Loads `file`, or returns every error in it.
    pub(crate) fn load(file: &Path) -> Result<Self, Vec<Fault>> {
        let text = textfile::read(file, MAX_BYTES).map_err(|error| {
            let what = format!("cannot be read: {}", textfile::describe(&error));
            vec![Fault {
                file: file.to_owned(),
                line: 0,
                key: String::new(),
                what,
            }]
        })?;
        Self::parse(file, &text)
    }

    fn parse(file: &Path, text: &str) -> Result<Self, Vec<Fault>> {
        let folder = file.parent().unwrap_or_else(|| Path::new(""));
        tomlfile::parse(file, text, |top, context| {
            let mut config = Self::default();
            if let Some(section) = top.section("station", context) {
                config.station = StationPart::read(section, folder, context);
            }
            if let Some(section) = top.section("node", context) {
                config.node = NodePart::read(section, folder, context);
            }
            config
        })
    }
}

#[cfg(test)]
mod tests;
