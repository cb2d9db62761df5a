//! Generates shell completions and man pages from the definition of the command line.

use std::path::Path;

use clap::CommandFactory;
use clap_complete::Shell;

use super::cli::Cli;
use crate::terminal::exit::{Exit, Failure, print};

pub(crate) fn print_completions(shell: Shell) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "tidings", &mut script);
    print(&String::from_utf8_lossy(&script))
}

pub(crate) fn write_pages(dir: &Path) -> Result<Exit, Failure> {
    std::fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), dir))
        .map_err(|error| {
            let dir = dir.display();
            Failure::usage(format!(
                "cannot write the man pages to {dir}: {error}. name a writable folder"
            ))
        })?;
    Ok(Exit::Done)
}
