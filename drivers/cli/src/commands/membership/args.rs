//! The arguments of `tidings realm`, `tidings org` and `tidings record`, the commands that manage
//! membership.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use tidings::record::{Statement, Subject};
use tidings::{KeyId, NodeId, RealmId, Start, WallMs, topic};

use super::TermNotes;
use crate::settings::node_args::NodeArgs;
use crate::terminal::exit::Failure;
use crate::terminal::format;
use crate::values::time::parse_since;
use crate::values::{parse, realm};

#[derive(Debug, Subcommand)]
pub(crate) enum RealmCommand {
    /// Create a realm's key in FILE and its list of records in FILE.records; print the value for
    /// --trust
    Create {
        /// The realm's name, usually the first segment of its topics
        #[arg(value_parser = parse_realm_name)]
        name: String,
        /// The key file; an existing key is kept and used
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
    },
    /// Print the value for --trust
    Id {
        /// The realm's key file
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
    },
    /// Admit members and organisations
    Admit {
        /// The realm's key file
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
        /// A node id, or org:NAME=KEYID as tidings org create prints it
        #[arg(required = true, value_parser = parse_admitted)]
        who: Vec<Statement>,
        /// End after this time and never renew [default: 30d for members and 6h for organisations,
        /// renewable]
        #[arg(long = "for", value_name = "TIME", value_parser = parse::duration)]
        life: Option<Duration>,
        #[command(flatten)]
        delivery: DeliveryArgs,
    },
    /// Revoke members and organisations
    Revoke {
        /// The realm's key file
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
        /// A node id, or org:NAME
        #[arg(required = true, value_parser = parse_subject)]
        who: Vec<Subject>,
        #[command(flatten)]
        stolen: StolenArg,
        #[command(flatten)]
        delivery: DeliveryArgs,
    },
    /// Print a grant that lets a member fetch the keys of restricted groups
    Grant {
        #[command(flatten)]
        grant: GrantArgs,
        /// The grant covers the groups at or below this prefix, such as demo/acme/payroll
        #[arg(value_parser = parse::prefix)]
        prefix: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum OrgCommand {
    /// Create an organisation's key in FILE and its list of records in FILE.records; print the
    /// value for tidings realm admit
    Create {
        /// The organisation's name, which is the second segment of its groups
        #[arg(value_parser = parse_org)]
        name: String,
        /// The key file; an existing key is kept and used
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
        /// The organisation's realm
        #[arg(long, value_name = "NAME", value_parser = parse_realm_name)]
        realm: String,
    },
    /// Print the value for tidings realm admit
    Id {
        /// The organisation's key file
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
    },
    /// Let nodes publish for the organisation
    Delegate {
        /// The organisation's key file
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
        /// Node ids
        #[arg(required = true, value_parser = parse::node)]
        nodes: Vec<NodeId>,
        /// Also let the nodes distribute the organisation's group keys
        #[arg(long)]
        distributor: bool,
        /// End after this time and never renew [default: 30m, renewable]
        #[arg(long = "for", value_name = "TIME", value_parser = parse::duration)]
        life: Option<Duration>,
        #[command(flatten)]
        delivery: DeliveryArgs,
    },
    /// Revoke delegations
    Revoke {
        /// The organisation's key file
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
        /// Node ids
        #[arg(required = true, value_parser = parse::node)]
        nodes: Vec<NodeId>,
        #[command(flatten)]
        delivery: DeliveryArgs,
    },
    /// Print a grant that lets a member fetch the keys of the organisation's groups
    Grant(GrantArgs),
}

#[derive(Debug, Subcommand)]
pub(crate) enum RecordCommand {
    /// Ask the stations about a member, an organisation or a delegate; exit with 4 if it is not
    /// valid
    Find(FindArgs),
    /// List the records that a key has issued
    List {
        /// The key file of a realm or an organisation
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
        /// List the grants instead, with the latest for each node and scope
        #[arg(long)]
        grants: bool,
        /// List the terms instead: when each node was a member, and under which name
        #[arg(long, conflicts_with = "grants")]
        terms: bool,
        /// Print one JSON object per record
        #[arg(long)]
        json: bool,
    },
    /// Send records that were signed with --offline to the stations
    Put {
        /// A file of records
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
        #[command(flatten)]
        stations: StationsArgs,
    },
    /// Renew the records that have passed a third of their life, and send all records to the
    /// stations
    Renew(RenewArgs),
    /// Verify and describe a file of records or grants
    Show {
        /// A file of records or grants
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
        /// Print one JSON object per record or grant
        #[arg(long)]
        json: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct GrantArgs {
    /// The issuer's key file
    #[arg(value_parser = parse::path_flag())]
    pub(super) file: PathBuf,
    /// The member's node id
    #[arg(value_parser = parse::node)]
    pub(super) node: NodeId,
    /// How long the grant is valid, at most 30d
    #[arg(long = "for", value_name = "TIME", default_value = "30d", value_parser = parse::duration)]
    pub(super) life: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct FindArgs {
    /// A member's node id, or org:NAME
    #[arg(value_parser = parse_subject)]
    pub(super) who: Subject,
    /// Find the organisation's delegation to this node
    #[arg(long, value_name = "NODE", value_parser = parse::node)]
    pub(super) delegate: Option<NodeId>,
    /// Find the organisation's running distributors
    #[arg(long, conflicts_with = "delegate")]
    pub(super) distributors: bool,
    /// The realm and its key [default: the only entry of node.trust]
    #[arg(long, value_name = "REALM=KEYID", value_parser = realm::parse_trust)]
    pub(super) trust: Option<(RealmId, KeyId)>,
    /// Print one JSON object per record
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) stations: StationsArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RenewArgs {
    /// Key files of realms and organisations
    #[arg(required = true, value_parser = parse::path_flag())]
    pub(super) files: Vec<PathBuf>,
    /// Repeat at this interval until Ctrl-C, also through outages; 1m suits every type of record
    #[arg(long, value_name = "TIME", value_parser = parse_interval)]
    pub(super) every: Option<Duration>,
    /// Serve /metrics with the number of grants that end soon, such as on 127.0.0.1:7402
    #[arg(long, value_name = "HOST:PORT", requires = "every", value_parser = parse::socket_address)]
    pub(super) metrics: Option<SocketAddr>,
    /// Do not warn of the grants that a distributor with --extend-grants extends
    #[arg(long)]
    pub(super) extend_grants: bool,
    #[command(flatten)]
    pub(super) stations: StationsArgs,
}

#[derive(Debug, Args)]
pub(crate) struct StolenArg {
    /// The key was stolen: never admit it again, and refuse its facts from WHEN on, an age such as
    /// 2h or a time such as 2026-12-01T08:00:00Z [default: all its facts]
    #[arg(long, value_name = "WHEN", num_args = 0..=1, require_equals = true, default_missing_value = "start", value_parser = |text: &str| parse_since(text, format::now()))]
    stolen: Option<Start>,
}

impl StolenArg {
    /// The time of the theft, if there was one.
    pub(crate) fn since(&self) -> Option<WallMs> {
        self.stolen.map(|start| match start {
            Start::Time(time) => time,
            _ => WallMs::new(0),
        })
    }
}

#[derive(Debug, Args)]
pub(crate) struct DeliveryArgs {
    /// Print the records for tidings record put, instead of sending them
    #[arg(long, conflicts_with = "stations")]
    pub(super) offline: bool,
    #[command(flatten)]
    pub(super) to: StationsArgs,
    /// Whether the results go to the log, because standard output has another use.
    #[arg(skip)]
    pub(super) is_quiet: bool,
    /// Whether the renewal repeats tombstones too.
    #[arg(skip)]
    pub(super) renews_tombstones: bool,
    /// Whether there are too many records for a line each, or to begin again after an interruption.
    #[arg(skip)]
    pub(super) is_bulk: bool,
    /// Whether the subjects are known to exist, even if the key's list lacks them.
    #[arg(skip)]
    pub(super) is_confirmed: bool,
    #[arg(skip)]
    pub(super) notes: TermNotes,
}

impl DeliveryArgs {
    /// Sends to the stations of a configuration file.
    pub(crate) fn to(config: PathBuf, is_quiet: bool) -> Self {
        let to = StationsArgs {
            config: Some(config),
            stations: Vec::new(),
            wait: None,
        };
        Self {
            offline: false,
            to,
            is_quiet,
            renews_tombstones: false,
            is_bulk: false,
            is_confirmed: false,
            notes: TermNotes::default(),
        }
    }

    /// Adds a name or a theft to the terms of the records.
    pub(crate) fn noting(self, notes: TermNotes) -> Self {
        Self { notes, ..self }
    }

    /// Keeps the stations from ever forgetting the tombstone of a member.
    pub(crate) fn lasting(self) -> Self {
        Self {
            renews_tombstones: true,
            ..self
        }
    }

    /// Sets whether the subjects are known to exist, so that none can be a typing error.
    pub(crate) fn confirmed(self, is_confirmed: bool) -> Self {
        Self {
            is_confirmed,
            ..self
        }
    }

    /// Lists the records before it sends them, and prints no line for each.
    pub(crate) fn in_bulk(self) -> Self {
        Self {
            is_bulk: true,
            ..self
        }
    }
}

#[derive(Clone, Debug, Args)]
pub(crate) struct StationsArgs {
    /// Read settings from the [node] table of this file; flags take precedence
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    config: Option<PathBuf>,
    /// A station: tls://NODEID@HOST:PORT, or tcp://HOST:PORT on this host; repeatable [default:
    /// tcp://127.0.0.1:7400]
    #[arg(long = "station", value_name = "ADDRESS", value_delimiter = ',')]
    stations: Vec<String>,
    /// How long to wait for a station [default: 5s]
    #[arg(long, value_name = "TIME", value_parser = parse::duration)]
    wait: Option<Duration>,
}

impl StationsArgs {
    /// Loads the configuration file, and returns the settings for a node.
    pub(super) fn load(self) -> Result<NodeArgs, Failure> {
        let mut args = NodeArgs {
            config: self.config,
            stations: self.stations,
            wait: self.wait,
            ..NodeArgs::default()
        };
        args.apply_config()?;
        Ok(args)
    }
}

fn parse_realm_name(name: &str) -> Result<String, String> {
    realm::parse(name).map(|_| name.to_owned())
}

fn parse_org(name: &str) -> Result<String, String> {
    match topic::is_topic_segment(name) && name.len() <= 255 && !name.contains('=') {
        true => Ok(name.to_owned()),
        false => Err("an organisation's name is one segment of up to 255 bytes without =".into()),
    }
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let every = Some(parse::duration(text)?).filter(|every| every.as_secs() >= 1);
    every.ok_or_else(|| "at least 1s".to_owned())
}

/// Parses a node id or `org:NAME`. A key id after the name is ignored.
fn parse_subject(text: &str) -> Result<Subject, String> {
    match text.trim().strip_prefix("org:") {
        Some(org) => parse_org(org.split('=').next().unwrap_or(org)).map(Subject::Directory),
        None => parse::node(text).map(Subject::Member),
    }
}

fn parse_admitted(text: &str) -> Result<Statement, String> {
    match (parse_subject(text)?, text.split_once('=')) {
        (Subject::Member(node), _) => Ok(Statement::Member { node }),
        (Subject::Directory(org), Some((_, key))) => Ok(Statement::Directory {
            org,
            org_key: parse::key_id(key)?,
        }),
        _ => Err("write org:NAME=KEYID, as tidings org id prints it".to_owned()),
    }
}
