//! The flags for end-to-end encryption. They select a *sealed group*, whose topics share a key, and
//! say where its keys come from.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use tidings::NodeId;
use tidings::code::SealPolicy;

use crate::values::parse;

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
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    pub(crate) keys: Option<PathBuf>,
    /// The only group to use [default: for each topic, the longest prefix that covers it]
    #[arg(long, value_name = "PREFIX")]
    pub(crate) group: Option<String>,
    #[command(flatten)]
    pub(crate) pull: PullArgs,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct PullArgs {
    /// Fetch the keys of --group from its distributor with the grants in this file; a replaced file
    /// is read again
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag(), requires = "group", conflicts_with = "keys")]
    pub(crate) grant: Option<PathBuf>,
    /// Accept keys only from this node [default: the distributor that --trust leads to]
    #[arg(long, value_name = "NODEID", value_parser = parse::node_id, requires = "grant")]
    pub(crate) distributor: Option<NodeId>,
}
