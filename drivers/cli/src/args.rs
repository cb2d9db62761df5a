//! Flags of the subcommands that run nodes, with their defaults and help texts.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Args, Subcommand, ValueEnum};
use tidings::code::SealPolicy;
use tidings::{KeyId, NodeId, RealmId, Sources, topic};

use crate::config::{Config, NodePart};
use crate::exit::Failure;
use crate::sealing::PullArgs;
use crate::template::Template;
use crate::{keyfile, parse, realm};

/// The default address of a station, for listening and for connecting.
pub(crate) const DEFAULT_LISTEN: &str = "tcp://127.0.0.1:7400";

#[derive(Debug, Subcommand)]
pub(crate) enum BenchCommand {
    /// Measure two stations, a publisher and a subscriber in this process
    Pair {
        /// Use TLS instead of plain loopback TCP
        #[arg(long)]
        tls: bool,
        #[command(flatten)]
        load: LoadArgs,
    },
    /// Publish at full speed, for a `bench sub` elsewhere
    Pub {
        #[command(flatten)]
        load: LoadArgs,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Receive what one `bench pub` publishes
    Sub {
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        node: NodeArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Report every error in a file, with its key and line
    Check {
        /// The configuration file
        #[arg(value_parser = path())]
        file: PathBuf,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
    /// Print a configuration with every key, its meaning and its default
    Example,
}

#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// Create the secret that a group's members share; anyone with the file can read the group
    Keygen {
        /// Seal this topic and all topics below it, such as demo/acme
        prefix: String,
        /// The file to create; an existing file is never overwritten
        #[arg(value_parser = path())]
        file: PathBuf,
        /// The realm [default: the first segment of the prefix]
        #[arg(long, value_name = "NAME")]
        realm: Option<String>,
        /// How often the keys change, 1m to 24h [default: 15m]
        #[arg(long, value_name = "TIME", value_parser = parse::duration)]
        rotation: Option<Duration>,
        /// Whether members require facts under the prefix to be sealed
        #[arg(long, value_enum, ignore_case = true, default_value_t = Policy::Required)]
        policy: Policy,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Policy {
    /// Refuse unsealed facts
    Required,
    /// Accept unsealed facts too
    Preferred,
    /// Do not ask publishers to seal
    Off,
}

impl From<Policy> for SealPolicy {
    fn from(policy: Policy) -> Self {
        match policy {
            Policy::Required => Self::Required,
            Policy::Preferred => Self::Preferred,
            Policy::Off => Self::Off,
        }
    }
}

/// Options that select the keys for sealing and opening.
#[derive(Debug, Args)]
pub(crate) struct SealArgs {
    /// Group keys from tidings group keygen; topics that they cover are always sealed
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) keys: Option<PathBuf>,
    /// The group to use [default: the longest prefix that covers the topic or filter]
    #[arg(long, value_name = "PREFIX")]
    pub(crate) group: Option<String>,
    #[command(flatten)]
    pub(crate) pull: PullArgs,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct LoadArgs {
    /// Number of facts
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = parse::within::<u64>(parse::count, 1..=100_000_000))]
    pub(crate) count: u64,
    /// Bytes of text in each fact
    #[arg(long, value_name = "BYTES", default_value_t = 100, value_parser = parse::within::<u32>(parse::size, 0..=65_536))]
    pub(crate) size: u32,
    /// Print the result as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Options of every subcommand that runs a node.
#[derive(Debug, Default, Args)]
pub(crate) struct NodeArgs {
    /// Read settings from the [node] table of this file; flags take precedence
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) config: Option<PathBuf>,
    /// The settings from `--config`.
    #[arg(skip)]
    pub(crate) file: NodePart,
    /// A station: tls://NODEID@HOST:PORT, or tcp://HOST:PORT on this host; repeatable [default:
    /// tcp://127.0.0.1:7400]
    #[arg(long = "station", value_name = "ADDRESS")]
    pub(crate) stations: Vec<String>,
    /// The node's key file; publishing also needs FILE.epoch or --epochs [default: a temporary key]
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) key: Option<PathBuf>,
    /// Where a publisher records the epochs of --key; created if missing [default: KEYFILE.epoch]
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) epochs: Option<PathBuf>,
    /// The realm [default: the first segment of the topic or filter]
    #[arg(long, value_name = "NAME")]
    pub(crate) realm: Option<String>,
    /// A realm and its key, as tidings realm create prints them; the node then looks up members and
    /// distributors at its stations; repeatable
    #[arg(long, value_name = "REALM=KEYID", value_parser = realm::parse_trust)]
    pub(crate) trust: Vec<(RealmId, KeyId)>,
    /// How long to wait for a station [default: 5s at the start, 5m when a publisher loses all
    /// stations]
    #[arg(long, value_name = "TIME", value_parser = parse::duration)]
    pub(crate) wait: Option<Duration>,
    /// Keepalive interval, 1s to 1h; two missed answers close the link [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = parse_probe)]
    pub(crate) probe: Option<Duration>,
}

impl NodeArgs {
    /// The epoch file of the key. A temporary key has none.
    pub(crate) fn epoch_file(&self) -> Option<PathBuf> {
        let key = self.key.as_ref()?;
        Some(
            self.epochs
                .clone()
                .unwrap_or_else(|| keyfile::epoch_file(key)),
        )
    }

    /// Whether the node has the key of a realm.
    pub(crate) fn trusts(&self, realm: RealmId) -> bool {
        self.trust.iter().any(|(trusted, _)| *trusted == realm)
    }

    /// Fills the options that the command line omits from the configuration file.
    pub(crate) fn apply_config(&mut self) -> Result<(), Failure> {
        self.file = Config::load_or_default(self.config.as_deref())?.node;
        if self.stations.is_empty() {
            self.stations.clone_from(&self.file.stations);
        }
        if self.stations.is_empty() {
            self.stations.push(DEFAULT_LISTEN.to_owned());
        }
        // A later key for the same realm replaces an earlier one.
        self.trust = [&self.file.trust[..], &self.trust].concat();
        self.epochs = self.epochs.take().or_else(|| self.file.epochs.clone());
        self.key = self.key.take().or_else(|| self.file.key.clone());
        self.realm = self.realm.take().or_else(|| self.file.realm.clone());
        Ok(())
    }
}

#[derive(Debug, Args)]
pub(crate) struct PubArgs {
    /// The topic, such as demo/hello
    pub(crate) topic: String,
    /// The file to publish; - is standard input
    #[arg(default_value = "-", value_parser = path())]
    pub(crate) file: PathBuf,
    /// Publish this text instead of reading a file
    #[arg(
        short,
        long,
        value_name = "TEXT",
        conflicts_with = "file",
        allow_hyphen_values = true
    )]
    pub(crate) message: Option<String>,
    /// Publish each JSON value; a value may span several lines
    #[arg(long, conflicts_with_all = ["lines", "raw"])]
    pub(crate) json: bool,
    /// Publish each line as text (the default)
    #[arg(long, conflicts_with = "raw")]
    pub(crate) lines: bool,
    /// Publish the whole input as one byte string
    #[arg(long)]
    pub(crate) raw: bool,
    /// What to do with a line that is not UTF-8, not JSON or too large
    #[arg(long, value_name = "ACTION", value_enum, ignore_case = true, default_value_t = OnInvalid::Stop, conflicts_with = "raw")]
    pub(crate) on_invalid: OnInvalid,
    /// Deliver each publication to one subscriber, in rotation; without ordering or gap notices
    #[arg(long)]
    pub(crate) one: bool,
    /// Maximum publications per second
    #[arg(long, value_name = "N", value_parser = parse::within::<u32>(parse::count, 1..=u32::MAX.into()))]
    pub(crate) rate: Option<u32>,
    /// How long a publication stays valid, one hour at most
    #[arg(long, value_name = "TIME", value_parser = parse::duration)]
    pub(crate) ttl: Option<Duration>,
    #[command(flatten)]
    pub(crate) seal: SealArgs,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OnInvalid {
    /// Stop, and name the line
    Stop,
    /// Skip the line and count it
    Skip,
    /// Publish the line as a byte string; stop if it is too large
    Bytes,
}

#[derive(Debug, Args)]
pub(crate) struct SubArgs {
    /// A topic or a quoted filter: * matches one segment, a final ** matches one or more
    pub(crate) filter: String,
    /// The publishers to accept: open, members, org:NAME, or node:ID (repeatable)
    #[arg(long, value_name = "SOURCE", required = true, value_parser = parse_source)]
    pub(crate) from: Vec<Source>,
    /// How one publisher's facts are ordered
    #[arg(long, value_enum, ignore_case = true, default_value_t = Order::Ordered)]
    pub(crate) mode: Order,
    /// Exit after this many facts
    #[arg(long, value_name = "N", value_parser = parse::within::<u64>(parse::count, 1..=u64::MAX))]
    pub(crate) count: Option<u64>,
    /// Save the position in this file, and resume from it on the next run
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) resume: Option<PathBuf>,
    /// Print one JSON object per fact or notice
    #[arg(long, conflicts_with = "raw")]
    pub(crate) json: bool,
    /// Print text and byte strings exactly as published, without separators
    #[arg(long)]
    pub(crate) raw: bool,
    /// Print each fact with a template of {topic}, {time}, {publisher}, {epoch}, {seq}, {late} and
    /// {payload}
    #[arg(long, value_name = "TEMPLATE", value_parser = Template::parse, conflicts_with_all = ["json", "raw"])]
    pub(crate) format: Option<Template>,
    /// A file that lists members and organisations, for --from members and org:NAME without --trust
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) sources: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) seal: SealArgs,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub(crate) enum Order {
    /// Deliver in order; wait for a missing fact, then report it
    Ordered,
    /// Deliver only facts that are newer than the last one
    #[value(alias = "latest-only")]
    LatestOnly,
    /// Deliver on arrival; still report missing facts
    #[value(alias = "as-arrives")]
    AsArrives,
}

impl From<Order> for tidings::Mode {
    fn from(order: Order) -> Self {
        match order {
            Order::Ordered => Self::Ordered,
            Order::LatestOnly => Self::LatestOnly,
            Order::AsArrives => Self::AsArrives,
        }
    }
}

/// One `--from`.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    Members,
    Node(NodeId),
    Open,
    Org(String),
}

pub(crate) fn parse_probe(text: &str) -> Result<Duration, String> {
    let every = parse::duration(text)?;
    (Duration::from_secs(1)..=Duration::from_secs(3600))
        .contains(&every)
        .then_some(every)
        .ok_or_else(|| "from 1s to 1h".to_owned())
}

/// Expands `~`, which a shell leaves alone in `--key=~/node.key`.
pub(crate) fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(|path| parse::path(Path::new(""), &path))
}

fn parse_source(text: &str) -> Result<Source, String> {
    let (kind, value) = text
        .split_once(':')
        .map_or((text, None), |(kind, value)| (kind, Some(value)));
    match (kind.trim().to_ascii_lowercase().as_str(), value) {
        ("members", None) => Ok(Source::Members),
        ("open", None) => Ok(Source::Open),
        ("node", Some(id)) => parse::node_id(id).map(Source::Node),
        ("org", Some(name)) if topic::is_topic_segment(name) => Ok(Source::Org(name.to_owned())),
        ("org", _) => Err("an organisation's name is one segment, such as org:acme".to_owned()),
        _ => parse::node_id(text)
            .map(Source::Node)
            .map_err(|_| "write open, members, org:NAME, or node: and 64 hex digits".to_owned()),
    }
}

/// Combines all `--from` options.
pub(crate) fn sources(from: &[Source]) -> Result<Sources, Failure> {
    let nodes: Option<Vec<NodeId>> = from
        .iter()
        .map(|source| match source {
            Source::Node(id) => Some(*id),
            _ => None,
        })
        .collect();
    match (nodes, from) {
        (Some(nodes), _) => Ok(Sources::Nodes(nodes)),
        (None, [Source::Members]) => Ok(Sources::Members),
        (None, [Source::Open]) => Ok(Sources::Open),
        (None, [Source::Org(name)]) => Ok(Sources::Org(name.clone())),
        (None, _) if from.iter().any(|source| matches!(source, Source::Open)) => {
            Err(Failure::usage(
                "cannot subscribe: --from open admits everyone, so a second --from has no effect. give one of the two",
            ))
        }
        (None, _) => Err(Failure::usage(
            "cannot subscribe: members and org:NAME cannot be combined with other sources. give one --from, or run one tidings sub for each",
        )),
    }
}

#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// Corrupt one subscriber's record, to show that the ledger detects it
    #[arg(long, value_enum, ignore_case = true, value_name = "HOW")]
    pub(crate) sabotage: Option<Sabotage>,
    /// Print only the ledger, as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// How long publishing takes, in seconds
    #[arg(long, value_name = "N", default_value_t = 9, value_parser = parse::within::<u64>(parse::count, 1..=600))]
    pub(crate) seconds: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Sabotage {
    /// Remove one received fact
    Drop,
    /// Count one received fact twice
    Dup,
    /// Exchange two received facts
    Swap,
}
