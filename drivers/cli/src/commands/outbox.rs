//! `tidings outbox`: shows, prints, sends and drops the messages in an *outbox*, the folder in
//! which a publisher stores them until a station accepts them. An operator uses it to inspect,
//! rescue or clear a backlog.

mod printing;

use std::fmt::Write;
use std::path::PathBuf;
use std::time::Duration;

use bytesize::ByteSize;
use clap::{Args, Subcommand};
use serde_json::json;
use tidings_common::formats::parse::counted;
use tidings_common::internal::has_nothing_to_send;
use tidings_common::node::outbox::{self, Status, TopicStatus};
use tidings_tokio::{Node, NodeError, Target};

use crate::settings::config::Config;
use crate::settings::node_args::NodeArgs;
use crate::startup::node;
use crate::startup::outbox::drain;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format::{self, printable, printable_json, program};
use crate::terminal::stderr::log;
use crate::values::parse;

/// The text shows this many topics, those with the oldest facts first.
const SHOWN_TOPICS: usize = 20;

const PRINT_HELP: &str = "\
It needs no key and no station, and deletes nothing. It exits with 1 if some facts are damaged
or have been deleted. Each line has these fields:

  topic             The fact's topic
  stored_at         When it was stored, in Unix milliseconds
  ttl_ms            Its time to live, if it was given one
  set_aside         Why it was set aside, if it was
  may_have_arrived  true if it was sent without an answer, so that readers may have it
  payload           Its value, unencrypted. A byte string appears as {\"bytes\":\"HEX\"}
  payload_cbor      The exact payload in hex, which pub --stored publishes

To publish the facts of a replaced sensor with the new key:
  tidings outbox print old/outbox >facts.jsonl
  tidings pub demo/acme/pump facts.jsonl --stored --config pump/node.toml

To move facts from a wrong topic to the right one:
  tidings outbox print pump/outbox --topic demo/acme/pmup >facts.jsonl
  tidings pub demo/acme/pump facts.jsonl --stored=demo/acme/pmup --config pump/node.toml
  tidings outbox drop pump/outbox --topic demo/acme/pmup";

#[derive(Debug, Subcommand)]
pub(crate) enum OutboxCommand {
    /// Delete the facts that were set aside, or the waiting facts of one topic
    Drop {
        #[command(flatten)]
        folder: ConfiguredFolder,
        /// Delete the waiting facts of this topic instead; readers may never learn of them
        #[arg(long, value_name = "TOPIC")]
        topic: Option<String>,
    },
    /// Print the waiting and the set-aside facts as JSON lines, for pub --stored
    #[command(after_help = PRINT_HELP)]
    Print {
        #[command(flatten)]
        folder: ConfiguredFolder,
        /// Print only the facts of this topic
        #[arg(long, value_name = "TOPIC")]
        topic: Option<String>,
    },
    /// Send the waiting facts, for as long as that makes progress
    Send(Box<SendArgs>),
    /// Show how many facts wait, for how long, and why
    Status {
        #[command(flatten)]
        folder: ConfiguredFolder,
        /// Print one JSON object
        #[arg(long)]
        json: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Folder {
    /// The outbox [default: node.outbox of --config]
    #[arg(value_parser = parse::path_flag())]
    dir: Option<PathBuf>,
    /// The same, as for pub
    #[arg(long, value_name = "DIR", value_parser = parse::path_flag(), conflicts_with = "dir")]
    outbox: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct ConfiguredFolder {
    #[command(flatten)]
    folder: Folder,
    /// Take the outbox from the [node] table of this file
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    config: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    #[command(flatten)]
    folder: Folder,
    /// Group keys from tidings group keygen, for the facts that were stored with them
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    keys: Option<PathBuf>,
    /// The group whose keys --grant fetches
    #[arg(long, value_name = "PREFIX", requires = "grant")]
    group: Option<String>,
    /// Fetch the keys of --group from its distributor with the grants in this file
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag(), requires = "group")]
    grant: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

impl Folder {
    fn or(self, configured: Option<PathBuf>) -> Result<PathBuf, Failure> {
        self.dir.or(self.outbox).or(configured).ok_or_else(|| {
            Failure::usage("no outbox is named. give its folder, or --config with node.outbox")
        })
    }
}

impl ConfiguredFolder {
    fn path(self) -> Result<PathBuf, Failure> {
        let config = Config::load_node(self.config.as_deref())?;
        self.folder.or(config.outbox)
    }
}

/// Runs `tidings outbox`.
pub(crate) async fn run(command: OutboxCommand) -> Result<Exit, Failure> {
    match command {
        OutboxCommand::Drop { folder, topic } => {
            let dropped = counted(
                outbox::drop_facts(&folder.path()?, topic.as_deref())?,
                "fact",
            );
            match topic {
                Some(topic) => log(format_args!("dropped {dropped} of {topic:?}")),
                None => log(format_args!("dropped {dropped} that had been set aside")),
            }
            Ok(Exit::Done)
        }
        OutboxCommand::Print { folder, topic } => printing::run(&folder.path()?, topic.as_deref()),
        OutboxCommand::Send(args) => send(*args).await,
        OutboxCommand::Status { folder, json } => {
            let mut status = outbox::status(&folder.path()?)?;
            status.topics.sort_by_key(|topic| topic.oldest);
            print(&if json {
                as_json(&status)
            } else {
                as_text(&status)
            })
        }
    }
}

async fn send(args: SendArgs) -> Result<Exit, Failure> {
    let (mut config, file) = (args.node.merged(), &args.node.file);
    let folder = args.folder.or(file.outbox.clone())?;
    // Opening a node would create an outbox under a mistyped name.
    let before = waiting(&outbox::status(&folder)?);
    (config.outbox, config.tally) = (Some(folder.clone()), file.tally);
    config.realm.clone_from(&args.node.realm);
    config.keys = args.keys.or_else(|| file.keys.clone());
    config.group = args.group.or_else(|| file.group.clone());
    config.grant = args.grant.or_else(|| file.grant.clone());
    let failure = |error: NodeError| Failure::usage(error.to_string());
    // A timer may run this command every minute, and opening an outbox writes to its disk.
    if has_nothing_to_send(&config) {
        log("sent 0 facts");
        return Ok(Exit::Done);
    }
    let settings = Target::from(config).settings().map_err(failure)?;
    let node = Node::open(node::with_logs(settings)).await;
    let node = node.map_err(failure)?;

    let left = drain(&node, &folder, args.node.wait, node::CONNECT_TIMEOUT).await;
    let is_connected = node::is_connected(&node);
    node::close(&node).await;
    match left? {
        None => {
            log(format_args!("sent {}", counted(before, "fact")));
            Ok(Exit::Done)
        }
        Some(error @ NodeError::NotDrained { waiting, .. }) => {
            let exit = match (waiting, is_connected) {
                (0, _) => Exit::Lost,
                (_, true) => Exit::Refused,
                (_, false) => Exit::NoStation,
            };
            Err(Failure::new(exit, error.to_string()))
        }
        Some(error) => Err(failure(error)),
    }
}

fn waiting(status: &Status) -> u64 {
    let facts = status
        .topics
        .iter()
        .filter(|it| !tidings::topic::is_tally(&it.topic));
    facts.map(|topic| topic.waiting).sum()
}

/// The age of a topic's oldest fact, in whole seconds.
fn age(topic: &TopicStatus) -> Option<u64> {
    Some(format::now().saturating_sub(topic.oldest?.as_millis()) / 1000)
}

fn as_text(status: &Status) -> String {
    let (facts, size) = (counted(waiting(status), "fact"), ByteSize(status.bytes));
    let mut text = format!("waiting: {facts}; {size} in use\n");
    for topic in status.topics.iter().take(SHOWN_TOPICS) {
        let (name, count) = (printable(&topic.topic), format::count(topic.waiting));
        write!(text, "  {name}: {count}").ok();
        if let Some(age) = age(topic).map(Duration::from_secs) {
            write!(text, ", the oldest for {}", humantime::format_duration(age)).ok();
        }
        if let Some(cause) = &topic.cause {
            write!(text, "\n    last attempt: {}", printable(cause)).ok();
        }
        text.push('\n');
    }
    if let more @ 1.. = status.topics.len().saturating_sub(SHOWN_TOPICS) {
        let more = counted(more as u64, "more topic");
        writeln!(text, "  and {more}; --json lists all").ok();
    }
    if status.set_aside > 0 {
        let (facts, program) = (counted(status.set_aside, "fact"), program());
        writeln!(
            text,
            "set aside: {facts}; {program} outbox drop deletes them, and outbox print shows them"
        )
        .ok();
        for note in &status.notes {
            writeln!(text, "  {}", printable(note)).ok();
        }
    }
    text
}

fn as_json(status: &Status) -> String {
    let topics = status.topics.iter().map(|topic| {
        json!({
            "topic": topic.topic,
            "waiting": topic.waiting,
            "oldest_seconds": age(topic),
            "cause": topic.cause,
        })
    });
    let line = json!({
        "node": status.node.to_string(),
        "waiting": waiting(status),
        "oldest_seconds": status.topics.iter().filter_map(age).max(),
        "set_aside": status.set_aside,
        "bytes": status.bytes,
        "topics": Vec::from_iter(topics),
    });
    printable_json(&line.to_string()) + "\n"
}
