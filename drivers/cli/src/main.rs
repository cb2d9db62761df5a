//! The `tidings` command. This module parses the command line and runs one subcommand.

mod admission;
mod args;
mod audit;
mod bench;
mod blocking;
mod command;
mod config;
mod conformance;
mod demo;
mod distributor;
mod exit;
mod explain;
mod format;
mod groupfile;
mod json;
mod keyfile;
mod logging;
mod manual;
mod membership;
mod missing;
mod monitor;
mod node;
mod output;
mod parse;
mod payload;
mod print;
mod publish;
mod realm;
mod resume;
mod sealing;
mod signals;
mod signedfile;
mod sourcefile;
mod station;
mod stderr;
mod subscribe;
mod template;
mod textfile;
mod top;

use std::future::Future;
use std::process::ExitCode;
use std::time::Duration;

use args::{ConfigCommand, GroupCommand};
use command::Command;
use exit::{Exit, Failure};
use signals::Shutdown;

fn main() -> ExitCode {
    let outcome = match command::parse() {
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
        Command::Config(ConfigCommand::Check { file, json }) => config::check(&file, json),
        Command::Config(ConfigCommand::Example) => config::print_example(),
        Command::Conformance(args) => block_on(conformance::run(args)),
        Command::Demo(args) => block_on(demo::run(args)),
        Command::Distributor(command) => block_on(distributor::run(command)),
        Command::Explain { code } => explain::run(code.as_deref()),
        Command::Group(GroupCommand::Keygen {
            prefix,
            file,
            realm,
            rotation,
            policy,
        }) => groupfile::generate(&file, &prefix, realm.as_deref(), rotation, policy.into()),
        Command::Id { file } => exit::print(&format!("{}\n", keyfile::load(&file)?.node_id())),
        Command::Keygen { file } => {
            let key = keyfile::generate(&file)?;
            exit::print(&format!("{}\n", key.node_id()))
        }
        Command::Man { dir } => manual::write_pages(&dir),
        Command::Org(command) => block_on(membership::org(command)),
        Command::Pub(args) => block_on(publish::run(args)),
        Command::Realm(command) => block_on(membership::realm(command)),
        Command::Record(command) => block_on(membership::record(command)),
        Command::Station(args) => block_on(station::run(args)),
        Command::Sub(args) => block_on(subscribe::run(args)),
        Command::Top(args) => block_on(top::run(args)),
    }
}

/// Runs an asynchronous subcommand. A thread that is blocked on input does not delay the exit.
fn block_on(command: impl Future<Output = Result<Exit, Failure>>) -> Result<Exit, Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| {
            Failure::usage(format!(
                "cannot start the runtime: {error}. check the limits on threads and open files"
            ))
        })?;
    let outcome = runtime.block_on(async {
        Shutdown::install();
        command.await
    });
    runtime.shutdown_timeout(Duration::from_millis(200));
    outcome
}
