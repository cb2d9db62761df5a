//! The flags of `tidings pub`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use tidings_common::files::NodeConfig;

use crate::settings::node_args::NodeArgs;
use crate::settings::sealing::SealArgs;
use crate::values::parse;

#[derive(Debug, Args)]
pub(crate) struct PubArgs {
    /// The topic, such as demo/hello
    pub(crate) topic: String,
    /// The file to publish; - is standard input
    #[arg(default_value = "-", value_parser = parse::path_flag())]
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
    /// Publish the payloads in the output of tidings outbox print, unchanged. Its facts must have
    /// been stored for this topic, or for OLD
    #[arg(long, value_name = "OLD", require_equals = true, conflicts_with_all = ["message", "json", "lines", "raw", "clear"])]
    pub(crate) stored: Option<Option<String>>,
    /// Remove the topic's last value, by publishing null; reads no input
    #[arg(long, conflicts_with_all = ["file", "message", "json", "lines", "raw", "on_invalid", "one", "ttl"])]
    pub(crate) clear: bool,
    /// What to do with a line that is not UTF-8, not JSON or too large
    #[arg(long, value_name = "ACTION", value_enum, ignore_case = true, default_value_t = OnInvalid::Stop, conflicts_with = "raw")]
    pub(crate) on_invalid: OnInvalid,
    /// Hand each publication to one free sub --worker, in any order. Waits while workers are busy.
    /// Exits with 4 if there is no worker, or none takes a job for the time of --wait
    #[arg(long)]
    pub(crate) one: bool,
    /// Maximum publications per second, such as 1000 or 0.5
    #[arg(long = "rate", value_name = "N", value_parser = parse::rate)]
    pub(crate) interval: Option<Duration>,
    /// How long a publication stays valid, one hour at most
    #[arg(long, value_name = "TIME", value_parser = parse::duration)]
    pub(crate) ttl: Option<Duration>,
    /// Store each publication in this folder, and send it when a station can be reached; needs a
    /// lasting key [default: node.outbox of --config]
    #[arg(long, value_name = "DIR", value_parser = parse::path_flag(), conflicts_with = "one")]
    pub(crate) outbox: Option<PathBuf>,
    /// With an outbox, sign a list of the sent facts this often, so that readers can prove that
    /// they have all; the outbox remembers this [default: node.tally of --config]
    #[arg(long, value_name = "TIME", value_parser = parse::duration, conflicts_with_all = ["one", "ttl"])]
    pub(crate) tally: Option<Duration>,
    /// Allow plaintext on these topics, although the node has a group; repeatable
    /// [default: node.unsealed of --config]
    #[arg(long, value_name = "FILTER", value_parser = NodeConfig::parse_unsealed)]
    pub(crate) unsealed: Vec<String>,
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
