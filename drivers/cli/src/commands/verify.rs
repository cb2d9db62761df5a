//! `tidings verify`: checks files of signed facts (received messages), as `sub --json --signed`
//! exports them, so that an auditor need not trust whoever made the export.
//!
//! It prints the ranges of each publisher's sequence numbers that the files prove complete. `Audit`
//! does the check, and this file has the flags, the messages and the exit code.

mod input;
mod report;

use std::io::{self, BufReader, IsTerminal};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tidings::code::UnprovenReason;
use tidings::{KeyId, NodeId, Notice, RealmId, Sources};
use tidings_common::NodeSettings;
use tidings_common::formats::parse::counted;
use tidings_common::json::VerifyError;
use tidings_common::json::internal::{Fault, Remark};
use tidings_common::node::audit::{Audit, AuditError, Files, Names, Options, Passed};
use tidings_tokio::{Node, NodeError};

use self::input::Input;
use self::report::Style;
use super::subscribe::args::{Source, parse_source, sources};
use crate::settings::complete::CompleteArgs;
use crate::settings::node_args::NodeArgs;
use crate::startup::{node, runtime, sealing};
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format::count;
use crate::terminal::progress::Throttle;
use crate::terminal::stderr::{LONG_WAIT, flush, log};
use crate::values::{parse, realm};

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// The output of sub --json --signed, or - for standard input. Several files are checked
    /// together, in any order
    #[arg(value_name = "FILE", required = true, value_parser = parse::path_flag())]
    files: Vec<PathBuf>,
    /// Required. The publishers to accept: invited (members at the date of each fact), node:ID
    /// (repeatable), or open
    #[arg(long, value_name = "SOURCE", value_parser = parse_source)]
    from: Vec<Source>,
    /// A realm and its key, whose terms name the publishers and decide --from invited; repeatable
    #[arg(long, value_name = "REALM=KEYID", value_parser = realm::parse_trust)]
    trust: Vec<(RealmId, KeyId)>,
    /// A member's node.toml, to get the keys of sealed facts from the distributor, and the current
    /// terms from the stations
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    config: Option<PathBuf>,
    /// Keys from tidings group keygen or --save-keys, to check sealed facts
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    keys: Option<PathBuf>,
    /// After a pass, add the keys that opened the facts to this file, for a later check with --keys
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    save_keys: Option<PathBuf>,
    /// With --config, how long to wait for a station or a distributor [default: 5s for the first
    /// station, 20s later]
    #[arg(long, value_name = "TIME", requires = "config", value_parser = parse::duration)]
    wait: Option<Duration>,
    /// The export began with last values, as with sub --last, so a sequence may start at any number
    #[arg(long)]
    last: bool,
    #[command(flatten)]
    complete: CompleteArgs,
    /// With --complete, the topics of which the file must have every fact
    #[arg(
        long,
        value_name = "FILTER",
        requires = "complete",
        default_value = "**"
    )]
    topics: String,
    /// With --complete, a publisher that must have a proof, so that it cannot be hidden;
    /// repeatable, and required unless --from lists the publishers
    #[arg(long, value_name = "ID", requires = "complete", value_delimiter = ',', value_parser = parse_publisher)]
    require: Vec<NodeId>,
    /// With --complete, accept that this publisher has given up an outbox, whose last facts are
    /// then unproved; repeatable
    #[arg(long, value_name = "ID", requires = "complete", value_delimiter = ',', value_parser = parse_publisher)]
    new_outbox: Vec<NodeId>,
}

fn parse_publisher(text: &str) -> Result<NodeId, &'static str> {
    match parse_source(tidings_text::without_mark(text)) {
        Ok(Source::Node(id)) => Ok(id),
        _ => Err(
            "write the publisher's id, which is 64 hex digits. tidings invite FOLDER --list --former shows them",
        ),
    }
}

/// Runs `tidings verify`.
pub(crate) fn run(args: &VerifyArgs) -> Result<Exit, Failure> {
    let sources = accepted(&args.from)?;
    let mut node = NodeArgs {
        config: args.config.clone(),
        trust: args.trust.clone(),
        wait: args.wait,
        ..NodeArgs::default()
    };
    node.apply_config()?;
    let audit = Audit::new(Options {
        sources: sources.clone(),
        trust: node.trust.clone(),
        config: args.config.as_ref().map(|_| node.file.clone()),
        keys: args.keys.clone(),
        save_keys: args.save_keys.clone(),
        wait: args.wait,
        complete: (args.complete.demand()).map(|demand| (args.topics.clone(), demand)),
    })?;
    let audit = audit.require(&args.require).new_outboxes(&args.new_outbox);
    let audit = audit.last(args.last);
    if audit.has_weak_demand() {
        return Err(Failure::usage(
            "cannot verify: --complete needs a time and the publishers, or the newest facts or a whole publisher could be missing. write --complete=1h or --complete=DATE, and add --require ID for each publisher. tidings invite FOLDER --list --former shows the ids",
        ));
    }
    let mut files = Files::new(&args.files, Input::open);
    let opened = files.open_next();
    opened.map_err(|error| failure(args, &files, VerifyError::Read(error).into()))?;
    let settings = audit.settings()?;
    let check = |node: Option<&Node>| {
        let mut throttle = Throttle::if_terminal();
        let mut show = |terms: Option<(usize, usize)>| {
            if let Some(((done, all), throttle)) = terms.zip(throttle.as_mut()) {
                throttle.show_if_due(|| {
                    let (done, all) = (count(done as u64), count(all as u64));
                    format!("fetched {done} of {all} terms")
                });
            }
            Ok(())
        };
        let input = BufReader::with_capacity(1 << 16, &mut files);
        let passed = audit.run(input, node, &mut show);
        passed.map_err(|error| failure(args, &files, error))
    };
    let passed = match settings {
        Some(settings) => with_node(settings, &node, check)?,
        None => check(None)?,
    };
    // This message also replaces the progress row.
    log(match sources {
        Sources::Open if node.trust.is_empty() => {
            "any publisher was accepted. compare the ids below, or name them with --from node:ID"
        }
        Sources::Open => "any publisher was accepted. --from invited accepts only members",
        Sources::Invited => {
            "each fact is from a member at its date. a term shows no revocation or theft after its own date"
        }
        _ => "each fact is from a listed publisher",
    });
    log_lookups(args, &passed);
    let style = Style {
        filter: &args.topics,
        has_last_values: args.last,
        is_terminal: io::stdout().is_terminal(),
    };
    if !style.is_terminal {
        log_warnings(&passed.report.remarks);
    }
    print(&style.describe(&passed.report))
}

fn accepted(from: &[Source]) -> Result<Sources, Failure> {
    match sources(from) {
        _ if from.is_empty() => Err(Failure::usage(
            "cannot verify without --from, because anybody can sign a file. add --from invited for the members, --from node:ID for each publisher, or --from open for anybody",
        )),
        Ok(known @ (Sources::Invited | Sources::Nodes(_) | Sources::Open)) => Ok(known),
        _ => Err(Failure::usage(
            "cannot verify: --from takes open or invited alone, or node:ID. use invited for the members, or list each as node:ID",
        )),
    }
}

/// Runs `check` on this thread, while other threads run a connected node.
fn with_node<T>(
    settings: NodeSettings,
    args: &NodeArgs,
    check: impl FnOnce(Option<&Node>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let runtime = runtime::start()?;
    let result = runtime.block_on(async {
        let node = node::start_with(settings)?;
        node::connected(&node, args).await?;
        let result = check(Some(&node));
        node.abort().await;
        result
    });
    // The lookup of a host name may still be running.
    runtime.shutdown_background();
    result
}

fn failure(args: &VerifyArgs, files: &Files<'_, Input>, mut error: AuditError) -> Failure {
    let file = files.name(files.locate(&mut error));
    match &error {
        AuditError::Verify(VerifyError::Incomplete {
            findings, proofs, ..
        }) => {
            let style = Style {
                filter: &args.topics,
                has_last_values: args.last,
                is_terminal: io::stderr().is_terminal(),
            };
            log_all(&style.describe_failure(findings, proofs));
            if args.config.is_none() && findings.faults.iter().any(ends_early) {
                log(
                    "hint: if that key was revoked, add --config FILE. a revocation in the file counts only if it was signed after the demanded time",
                );
            }
            let line = format!("cannot verify {file}: it is not proved complete");
            return Failure::new(Exit::Lost, line);
        }
        AuditError::Verify(VerifyError::Line {
            term: Some(term), ..
        }) => {
            report::describe_term(term).into_iter().for_each(log);
        }
        _ => {}
    }
    let exit = match &error {
        AuditError::Verify(VerifyError::Read(_) | VerifyError::TemporaryFile(_)) => Exit::Usage,
        AuditError::Verify(_) => Exit::Lost,
        AuditError::Node(NodeError::File(error)) => return error.clone().into(),
        AuditError::Node(NodeError::Unreachable(_)) => Exit::NoStation,
        AuditError::Node(error) => return sealing::no_keys(error),
        AuditError::Key(..) | AuditError::Term(_) => Exit::Refused,
    };
    Failure::new(exit, format!("cannot verify {file}: {error}"))
}

fn ends_early(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Loss(Notice::Unproven {
            reason: UnprovenReason::EndsEarly,
            ..
        })
    )
}

/// Waits for the log after each batch, because a full queue would drop the first lines.
fn log_all(lines: &[String]) {
    for batch in lines.chunks(1000) {
        batch.iter().for_each(log);
        flush(LONG_WAIT);
    }
}

/// Repeats the warnings that a user must see although the report goes elsewhere.
fn log_warnings(remarks: &[Remark]) {
    for remark in remarks {
        if matches!(
            remark,
            Remark::Stolen(_) | Remark::TermsUnknown | Remark::NoTopic
        ) {
            log(report::warning(remark, &Names::default()));
        }
    }
}

fn log_lookups(args: &VerifyArgs, passed: &Passed) {
    if passed.unconfirmed > 0 {
        log(format_args!(
            "warning: the stations have no term for {} that is current, so a later revocation or theft would be missed. that is normal once the realm's history of a former member has expired. otherwise check the stations' clocks, and that the renewal reaches them",
            counted(passed.unconfirmed as u64, "publisher")
        ));
    }
    if let Some(file) = &args.save_keys {
        let (keys, file) = (counted(passed.saved as u64, "key"), file.display());
        log(format_args!("saved {keys} in {file}, for --keys"));
    }
}
