//! The `tidings` command. This module parses the command line and runs one subcommand.
//!
//! The crate is a library so that tests and fuzz targets can link it. It has no public interface.
//!
//! Each group of modules uses only the groups after it: `commands`, `startup`, `settings`, `files`,
//! `values` and `terminal`.

mod commands;
mod files;
#[cfg(feature = "__fuzz")]
#[doc(hidden)]
pub mod fuzz;
mod settings;
mod startup;
mod terminal;
mod values;

use std::future::Future;
use std::process::ExitCode;
use std::time::Duration;

use commands::cli::{self, Command};
use commands::data::DataCommand;
#[doc(hidden)]
pub use commands::subscribe::audit::Audit;
use commands::{
    bench, config, conformance, data, demo, distributor, explain, group, invite, manual,
    membership, publish, station, subscribe, up, verify, who,
};
use files::keyfile;
use terminal::exit::{self, Exit, Failure};
use terminal::signals::Shutdown;
use terminal::stderr;

/// Runs the command with the arguments of this process.
pub fn main() -> ExitCode {
    let outcome = match cli::parse() {
        Ok(cli) => run(cli.command),
        Err(ended) => ended,
    };
    let exit = outcome.unwrap_or_else(|failure| {
        stderr::log_at(tracing::Level::ERROR, &failure);
        failure.exit
    });
    stderr::flush(match Shutdown::is_requested() {
        true => stderr::SHORT_WAIT,
        false => stderr::LONG_WAIT,
    });
    exit.into()
}

fn run(command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Bench(command) => block_on(bench::run(command)),
        Command::Completions { shell } => manual::print_completions(shell),
        Command::Config(command) => config::run(command),
        Command::Conformance(args) => block_on(conformance::run(args)),
        Command::Data(DataCommand::Backup {
            dir,
            dest,
            backbone,
        }) => block_on(data::backup(&dir, &dest, &backbone)),
        Command::Data(DataCommand::Check { dir, json }) => data::check(&dir, json),
        Command::Data(DataCommand::Upload {
            dir,
            backbone,
            flags,
        }) => block_on(data::upload(&dir, &backbone, flags)),
        Command::Demo(args) => block_on(demo::run(args)),
        Command::Distributor(command) => block_on(distributor::run(command)),
        Command::Explain { code } => explain::run(code.as_deref()),
        Command::Group(command) => group::run(command),
        Command::Id { file } => exit::print(&format!("{}\n", keyfile::load(&file)?.node_id())),
        Command::Invite(args) => block_on(invite::run(args)),
        Command::Keygen { file } => {
            let key = keyfile::generate(&file)?;
            exit::print(&format!("{}\n", key.node_id()))
        }
        Command::Man { dir } => manual::write_pages(&dir),
        Command::Org(command) => block_on(membership::org(command)),
        Command::Outbox(command) => block_on(commands::outbox::run(command)),
        Command::Pub(args) => block_on(publish::run(args)),
        Command::Realm(command) => block_on(membership::realm(command)),
        Command::Record(command) => block_on(membership::record(command)),
        Command::Station(args) => block_on(station::run(args)),
        Command::Sub(args) => block_on(subscribe::run(args)),
        #[cfg(feature = "top")]
        Command::Top(args) => block_on(commands::top::run(args)),
        Command::Up(args) => block_on(up::run(args)),
        Command::Verify(args) => verify::run(&args),
        Command::Who(args) => block_on(who::run(args)),
    }
}

/// Runs an asynchronous subcommand. A thread that is blocked on input does not delay the exit.
fn block_on(command: impl Future<Output = Result<Exit, Failure>>) -> Result<Exit, Failure> {
    let runtime = startup::runtime::start()?;
    let outcome = runtime.block_on(async {
        Shutdown::install();
        command.await
    });
    runtime.shutdown_timeout(Duration::from_millis(200));
    outcome
}
