//! The configuration file of stations and nodes (`--config FILE`).
//!
//! Keys have the names of the core's settings. Paths are relative to the file's folder. Any error
//! in the file prevents the start.

mod defaults;
mod example;
mod node;
pub(crate) mod reading;
mod station;
pub(crate) mod values;

use std::path::Path;

use crate::exit::{Exit, Failure, print};
use crate::stderr::log;
use crate::textfile;
pub(crate) use node::NodePart;
use reading::Fault;
pub(crate) use station::StationPart;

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
            let first = reading::first(&faults);
            Failure::usage(format!(
                "{first}. see tidings config check {}",
                file.display()
            ))
        })
    }

    /// Loads `file`, or returns every error in it.
    fn load(file: &Path) -> Result<Self, Vec<Fault>> {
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
        reading::parse(file, text, |top, context| {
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

/// Runs `tidings config example`.
pub(crate) fn print_example() -> Result<Exit, Failure> {
    print(example::TEXT)
}

/// Runs `tidings config check`.
pub(crate) fn check(file: &Path, json: bool) -> Result<Exit, Failure> {
    let faults = Config::load(file).err().unwrap_or_default();
    if json {
        print(&reading::json(file, &faults))?;
    } else {
        faults.iter().for_each(log);
        if faults.is_empty() {
            print(&format!("{}: valid\n", file.display()))?;
        }
    }
    Ok(if faults.is_empty() {
        Exit::Done
    } else {
        Exit::Usage
    })
}

#[cfg(test)]
mod tests;
