//! Defines the subcommands, and parses the command line.
//!
//! It also shortens usage errors to one line, and refuses a secret that was pasted in place of a
//! path.

use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, Subcommand};
use tidings_common::secrets;

use super::bench::args::BenchCommand;
use super::config::ConfigCommand;
use super::conformance::ConformanceArgs;
use super::data::DataCommand;
use super::demo::args::DemoArgs;
use super::distributor::DistributorCommand;
use super::group::GroupCommand;
use super::help;
use super::invite::InviteArgs;
use super::membership::{OrgCommand, RealmCommand, RecordCommand};
use super::outbox::OutboxCommand;
use super::publish::args::PubArgs;
use super::station::StationArgs;
use super::subscribe::args::SubArgs;
#[cfg(feature = "top")]
use super::top::TopArgs;
use super::up::UpArgs;
use super::verify::VerifyArgs;
use super::who::WhoArgs;
use crate::settings::node_args::NodeArgs;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::logging::{self, LogArgs};
use crate::terminal::stderr;
use crate::values::parse;

/// Publish and subscribe with a notice for everything that may be missing.
#[derive(Debug, Parser)]
#[command(name = "tidings", version, arg_required_else_help = true)]
#[command(
    after_help = "Exit codes: 0 done, 1 a fact may have been lost or a check failed, 2 usage, 3 no station, 4 refused.\n\
    Facts go to standard output, everything else to standard error."
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
    #[command(flatten)]
    log: LogArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Measure throughput and latency, and check that every fact arrives
    #[command(subcommand)]
    Bench(BenchCommand),
    /// Print a completion script for a shell
    Completions {
        /// The shell
        #[arg(ignore_case = true)]
        shell: clap_complete::Shell,
    },
    /// Check a configuration file, or print an example with every key
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Run the test vectors, or test another subscriber or station
    Conformance(ConformanceArgs),
    /// Back up a station's folder, check it, or upload it to a backbone
    #[command(subcommand)]
    Data(DataCommand),
    /// Run stations, publishers and subscribers through a series of outages
    Demo(DemoArgs),
    /// Run an organisation's key distributor, or remove nodes from its groups
    #[command(subcommand)]
    Distributor(DistributorCommand),
    /// Explain a notice, refusal or reason code; without a code, list them all
    Explain {
        /// The code's name or number
        code: Option<String>,
    },
    /// Create the keys of a sealed group
    #[command(subcommand)]
    Group(GroupCommand),
    /// Print the node id of a key file
    Id {
        /// The key file
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
    },
    /// Admit a member to the realm of tidings up and write its files, or revoke one
    Invite(InviteArgs),
    /// Create a secret key in FILE and its epoch file FILE.epoch; keep the two together
    Keygen {
        /// The key file to create; an existing file is never overwritten
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
    },
    /// Write the man pages into a folder
    Man {
        /// The folder; created if missing
        #[arg(value_parser = parse::path_flag())]
        dir: PathBuf,
    },
    /// Create an organisation, and delegate, revoke and grant in its name
    #[command(subcommand)]
    Org(OrgCommand),
    /// Show, print, send or drop the facts that wait in a node's outbox
    #[command(subcommand)]
    Outbox(OutboxCommand),
    /// Publish a message, lines of text, JSON values or a whole file
    Pub(PubArgs),
    /// Create a realm, and admit and revoke its members and organisations
    #[command(subcommand)]
    Realm(RealmCommand),
    /// Renew, find and inspect the records of realms and organisations
    #[command(subcommand)]
    Record(RecordCommand),
    /// Run a station until Ctrl-C
    Station(StationArgs),
    /// Subscribe, print facts in order, and report any that may be missing
    Sub(SubArgs),
    /// Show the links, members, peers, topics, rates and lag of a station, live
    #[cfg(feature = "top")]
    Top(TopArgs),
    /// Run a private realm from one folder until Ctrl-C
    ///
    /// It runs a station, the renewal of memberships and a distributor.
    Up(UpArgs),
    /// Check the signatures and the completeness of a file from sub --json --signed
    Verify(VerifyArgs),
    /// List the members of a private realm, and whether each is connected
    Who(WhoArgs),
}

impl Command {
    /// Whether this subcommand runs unattended, so that it logs warnings by default.
    fn is_service(&self) -> bool {
        matches!(self, Self::Distributor(_) | Self::Station(_) | Self::Up(_))
    }

    /// The node options, if this subcommand runs a node.
    fn node(&mut self) -> Option<&mut NodeArgs> {
        match self {
            Self::Bench(BenchCommand::Pub { node, .. } | BenchCommand::Sub { node, .. }) => {
                Some(node)
            }
            Self::Distributor(DistributorCommand::Run(args)) => Some(&mut args.node),
            Self::Outbox(OutboxCommand::Send(args)) => Some(&mut args.node),
            Self::Pub(args) => Some(&mut args.node),
            Self::Sub(args) => Some(&mut args.node),
            _ => None,
        }
    }
}

/// Parses the command line and loads its configuration file. `Err` is the result of a run that ends
/// here, after help, the version or a usage error.
pub(crate) fn parse() -> Result<Cli, Result<Exit, Failure>> {
    let arguments = std::env::args_os().skip(1);
    let arguments = Vec::from_iter(arguments.map(|word| word.to_string_lossy().into_owned()));
    refuse_secrets(&arguments).map_err(|why| Err(usage(&why)))?;
    let mut cli = Cli::try_parse().map_err(|error| match error.kind() {
        ErrorKind::DisplayHelp => print(&arranged_help(error)),
        ErrorKind::DisplayVersion => print(&error.to_string()),
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            arranged_help(error).lines().for_each(stderr::log);
            Ok(Exit::Usage)
        }
        _ => Err(usage(&one_line(&error.to_string()))),
    })?;
    logging::init(&cli.log, cli.command.is_service());
    if let Some(node) = cli.command.node() {
        node.apply_config().map_err(Err)?;
    }
    Ok(cli)
}

/// Parses the command line again, to get the help that it asks for in its arranged form.
fn arranged_help(plain: clap::Error) -> String {
    let arranged = help::arrange(Cli::command()).try_get_matches().err();
    arranged.unwrap_or(plain).to_string()
}

/// Refuses the contents of a secret file anywhere but in a message. A parser might quote a part of
/// them, and a run might take them for a file's name or a topic.
fn refuse_secrets(arguments: &[String]) -> Result<(), String> {
    let (mut words, mut is_next) = (Vec::new(), false);
    for word in arguments {
        let has_flag = word.starts_with("-m") || word.starts_with("--message=");
        if !(is_next || has_flag) || secrets::check(word).is_ok() {
            words.push(word.as_str());
        }
        is_next = word == "-m" || word == "--message";
    }
    // Without quotes, a shell splits the contents into words.
    secrets::check(&words.join(" "))
}

fn usage(why: &str) -> Failure {
    let path = subcommand_path();
    Failure::usage(format!(
        "cannot read the command line: {why}. see {path} --help"
    ))
}

/// Clap's message without its usage block.
fn one_line(message: &str) -> String {
    let lines = message
        .lines()
        .take_while(|line| !line.starts_with("Usage: "));
    let why: Vec<&str> = lines
        .filter(|line| !line.starts_with("For more information"))
        .map(|line| line.trim().trim_start_matches("error: "))
        .filter(|line| !line.is_empty())
        .collect();
    why.join(" ")
}

/// The subcommand path on the command line, as far as it is valid.
fn subcommand_path() -> String {
    let all = Cli::command();
    let (mut command, mut path) = (&all, "tidings".to_owned());
    for word in std::env::args_os().skip(1) {
        let Some(next) = command.find_subcommand(&word) else {
            break;
        };
        path = format!("{path} {}", next.get_name());
        command = next;
    }
    path
}
