//! The flags of `tidings sub`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, ValueEnum};
use tidings::{NodeId, Sources, topic};

use super::history::HistoryArgs;
use super::template::Template;
use crate::settings::complete::CompleteArgs;
use crate::settings::node_args::NodeArgs;
use crate::settings::sealing::SealArgs;
use crate::terminal::exit::Failure;
use crate::values::parse;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("origin").multiple(true)))]
pub(crate) struct SubArgs {
    /// A topic or a quoted filter: * matches one segment, a final ** matches one or more
    pub(crate) filter: String,
    /// The publishers to accept: open, invited (members at the date of each fact, with their
    /// names), members (those of today), name:NAME (invited under that name), org:NAME, or
    /// node:ID (repeatable)
    #[arg(long, value_name = "SOURCE", required = true, value_parser = parse_source)]
    pub(crate) from: Vec<Source>,
    /// How one publisher's facts are ordered
    #[arg(long, value_enum, ignore_case = true, default_value_t = Order::Ordered)]
    pub(crate) mode: Order,
    /// Exit after this many facts
    #[arg(long, value_name = "N", value_parser = parse::within::<u64>(parse::count, 1..=u64::MAX))]
    pub(crate) count: Option<u64>,
    /// Save the position in this file, and resume from it on the next run; a saved position wins
    /// over --since and --last
    #[arg(long, value_name = "FILE", group = "origin", value_parser = parse::path_flag())]
    pub(crate) resume: Option<PathBuf>,
    /// Also take the anycasts of pub --one, each once the output has taken the last one
    #[arg(long)]
    pub(crate) worker: bool,
    #[command(flatten)]
    pub(crate) history: HistoryArgs,
    #[command(flatten)]
    pub(crate) complete: CompleteArgs,
    /// Print one JSON object per fact or notice
    #[arg(long, conflicts_with = "raw")]
    pub(crate) json: bool,
    /// With --json, add the signed bytes of each fact, with --from invited the publishers' terms,
    /// and with --complete their tallies, for tidings verify
    #[arg(long, requires = "json", conflicts_with_all = ["raw", "format"])]
    pub(crate) signed: bool,
    /// Print text and byte strings exactly as published, without separators
    #[arg(long)]
    pub(crate) raw: bool,
    /// Print each fact with a template of {topic}, {time}, {publisher}, {name}, {epoch}, {seq},
    /// {late} and {payload}
    #[arg(long, value_name = "TEMPLATE", value_parser = Template::parse, conflicts_with_all = ["json", "raw"])]
    pub(crate) format: Option<Template>,
    /// A file that lists members and organisations, for --from members and org:NAME without --trust
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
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
    Invited,
    Members,
    Name(String),
    Node(NodeId),
    Open,
    Org(String),
}

pub(crate) fn parse_source(text: &str) -> Result<Source, String> {
    let (kind, value) = text
        .split_once(':')
        .map_or((text, None), |(kind, value)| (kind, Some(value)));
    match (kind.trim().to_ascii_lowercase().as_str(), value) {
        ("invited", None) => Ok(Source::Invited),
        ("members", None) => Ok(Source::Members),
        ("open", None) => Ok(Source::Open),
        ("name", Some(name)) => parse::member_name(name).map(Source::Name),
        ("node", Some(id)) => parse::node_id(id).map(Source::Node),
        ("org", Some(name)) if topic::is_topic_segment(name) => Ok(Source::Org(name.to_owned())),
        ("org", _) => Err("an organisation's name is one segment, such as org:acme".to_owned()),
        _ => parse::node_id(text).map(Source::Node).map_err(|_| {
            "write open, invited, members, name:NAME, org:NAME, or node: and 64 hex digits"
                .to_owned()
        }),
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
        (None, [Source::Invited]) => Ok(Sources::Invited),
        (None, [Source::Members]) => Ok(Sources::Members),
        (None, [Source::Name(name)]) => Ok(Sources::Name(name.clone())),
        (None, [Source::Open]) => Ok(Sources::Open),
        (None, [Source::Org(name)]) => Ok(Sources::Org(name.clone())),
        (None, _) if from.iter().any(|source| matches!(source, Source::Open)) => {
            Err(Failure::usage(
                "cannot subscribe: --from open admits everyone, so a second --from has no effect. give one of the two",
            ))
        }
        (None, _) => Err(Failure::usage(
            "cannot subscribe: invited, members, name:NAME and org:NAME cannot be combined with other sources. give one --from, or run one tidings sub for each",
        )),
    }
}
