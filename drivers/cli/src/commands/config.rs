//! `tidings config`: checks a configuration file, or prints an example.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use serde_json::json;

use crate::files::tomlfile::Fault;
use crate::settings::config::Config;
use crate::settings::example;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::stderr::log;
use crate::values::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Report every error in a file, with its key and line
    Check {
        /// The configuration file
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
    /// Print a configuration with every key, its meaning and its default
    Example,
}

/// Runs `tidings config`.
pub(crate) fn run(command: ConfigCommand) -> Result<Exit, Failure> {
    match command {
        ConfigCommand::Check { file, json } => check(&file, json),
        ConfigCommand::Example => print(example::TEXT),
    }
}

fn check(file: &Path, json: bool) -> Result<Exit, Failure> {
    let checked = Config::check(file);
    if let Ok(config) = &checked {
        for (key, why) in config.station.admission.idle_rules() {
            log(format_args!("warning: station.{key}: {why}"));
        }
    }
    let faults = checked.err().unwrap_or_default();
    if json {
        print(&as_json(file, &faults))?;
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

/// The result of checking `file`, as a JSON object.
fn as_json(file: &Path, faults: &[Fault]) -> String {
    let faults: Vec<_> = faults
        .iter()
        .map(|fault| json!({ "line": fault.line, "key": fault.key, "what": fault.what }))
        .collect();
    let found =
        json!({ "file": file.display().to_string(), "valid": faults.is_empty(), "faults": faults });
    format!("{found}\n")
}
