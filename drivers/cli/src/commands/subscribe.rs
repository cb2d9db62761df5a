//! `tidings sub`: subscribes, and prints the verified messages (*facts*) to standard output.
//! Notices of a possible loss or a change of state, and a ledger, go to standard error.
//!
//! This file checks the flags, starts the node and subscribes. `reader.rs` then runs the main loop.
//! The *ledger* is the closing line, which counts what was delivered and what may be missing.

mod advice;
mod anycasts;
pub(super) mod args;
pub(crate) mod audit;
mod checkpoints;
mod history;
pub(crate) mod journal;
mod missing;
mod output;
mod position;
mod print;
mod reader;
mod station_timeout;
pub(crate) mod template;

use tidings::{RealmId, Refusal, Sources, Subscribe, topic};
use tidings_common::CheckpointFile;
use tidings_common::files::SourcesFile;
use tidings_tokio::NodeError;

use crate::files::keyfile;
use crate::startup::{node, sealing};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::realm;
use args::{Order, SubArgs};
use audit::Audit;
use output::{Output, Prepared};
use reader::Reader;

/// Runs `tidings sub`.
pub(crate) async fn run(args: SubArgs) -> Result<Exit, Failure> {
    let filter = args.filter.as_str();
    let refuse = |why: &str| Failure::usage(format!("cannot subscribe to {filter:?}: {why}"));
    topic::check_filter(filter).map_err(|fault| {
        refuse(&format!(
            "{fault}. a filter is 1 to 16 segments joined by /; {WILDCARDS}"
        ))
    })?;
    if topic::is_system(filter) {
        return Err(refuse(node::SYSTEM_TOPIC));
    }
    if let Some(hint) = topic::wildcard_hint(filter) {
        log(format_args!("hint: {hint}"));
    }
    let realm = realm::select(args.node.realm.as_deref(), filter)?;
    let sources = args::sources(&args.from)?;
    let demand = args.complete.demand();
    if demand.is_some() && args.mode != Order::Ordered {
        return Err(refuse("--complete needs --mode ordered"));
    }
    let position_file = args
        .resume
        .as_ref()
        .map(|path| CheckpointFile::open(path, realm, filter))
        .transpose()?;
    // This precedes the log, which may go to the same file.
    let output = Prepared::new(args.resume.as_deref(), !args.raw)?;
    let mut sealing = sealing::choose(&args.seal, &args.node, realm, filter)?;
    sealing.extras.sources = allowed_publishers(&args, &sources)?;
    let node = node::start_reader(sealing.config.clone(), sealing.extras.clone())?;

    let summary = format!("hears {filter} from {sources}");
    let mut request = Subscribe::new(realm, filter, sources).mode(args.mode.into());
    if args.worker {
        request = request.worker();
    }
    // The reader then also gets the tallies, by which it dates each loss.
    if args.signed || demand.is_some_and(|demand| demand.from.is_some()) {
        request = request.with_conflicts();
    }
    if let Some(demand) = demand {
        request = request.demanding(demand, args.history.ends());
    }
    if let Some(file) = &position_file {
        request = file.resume(request)?;
    }
    let group = sealing.begin_join(&node)?;
    let has_keys = async || {
        let keys = Shutdown::cancels(sealing.await_keys(&node, group, &args.node)).await;
        keys.transpose().map(|keys| keys.is_some())
    };
    // Subscribing before the keys are there saves two round trips. But on a slow link, each step
    // of the request for keys would queue behind a replay, which can be of any length.
    let replays = args.history.replays() || args.resume.is_some();
    if replays && !has_keys().await? {
        return Ok(stopped_early(&args));
    }
    let subscription = node.read_with(args.history.apply(request)).subscribe();
    let subscription =
        subscription
            .map(tidings_tokio::Reader::from)
            .map_err(|error| match error {
                NodeError::Refused(Refusal::BadUntil) => {
                    refuse("--since is later than --until. swap the two")
                }
                NodeError::UnknownMembers => refuse(&format!("{error}. {MEMBER_FLAGS}")),
                _ => refuse(&format!("{error}. correct the filter or the sources")),
            })?;
    if !replays && !has_keys().await? {
        return Ok(stopped_early(&args));
    }
    let connected = Shutdown::cancels(node::connected(&node, &args.node)).await;
    if connected.transpose()?.is_none() && !node::has_connected(&node) {
        return Ok(stopped_early(&args));
    }
    keyfile::log_identity(node.id(), sealing.config.has_key());
    log(summary);
    Reader::new(
        &args,
        node,
        subscription,
        position_file,
        Output::start(output),
    )
    .run()
    .await
}

/// Ends a run that a signal stopped before it could read.
fn stopped_early(args: &SubArgs) -> Exit {
    log(Audit::default().close(args.mode.into(), None, 0).0);
    Exit::NoStation
}

const MEMBER_FLAGS: &str = "on the command line, pass --trust REALM=KEYID, or --sources FILE with [[realm]], name = \"REALM\" and members = [\"NODEID\"]";
const WILDCARDS: &str = "* matches one whole segment, and a final ** matches one or more";

/// Loads the sources file, if `sources` needs one and the run has one.
fn allowed_publishers(args: &SubArgs, sources: &Sources) -> Result<Option<SourcesFile>, Failure> {
    if !sources.needs_lookups() {
        return Ok(None);
    }
    let realm = realm::name(args.node.realm.as_deref(), &args.filter);
    if args.node.trusts(RealmId::of_name(realm)) {
        return match args.sources {
            None => Ok(None),
            Some(_) => Err(Failure::usage(format!(
                "cannot subscribe: both --sources and a trusted key define the members of {realm:?}. keep one of the two"
            ))),
        };
    }
    if let Sources::Name(_) = sources {
        return Err(Failure::usage(
            "cannot subscribe: name:NAME needs the realm's key, which signs the names. pass a member's --config, or --trust REALM=KEYID",
        ));
    }
    let Some(file) = args.sources.as_ref().or(args.node.file.sources.as_ref()) else {
        return Ok(None);
    };
    let publishers = SourcesFile::load(file)?;
    publishers.check(file, realm, sources)?;
    Ok(Some(publishers))
}
