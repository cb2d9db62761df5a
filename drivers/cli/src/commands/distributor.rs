//! `tidings distributor`: runs a key distributor, and edits its removed set.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use tidings::distributor::{DistributorConfig, DistributorStatus, NotReady, Restriction};
use tidings::record::RecordError;
use tidings::{NodeId, RealmId};
use tidings_common::files::KeyStore;
use tidings_tokio::{Distributor, DistributorError, Node, RemovedFile, StaticResolver};
use tokio::time::Instant;

use crate::files::keyfile;
use crate::settings::keep;
use crate::settings::node_args::NodeArgs;
use crate::settings::sealing::Policy;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::{parse, realm};

/// How often the command reads the removed file and the distributor's status.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The shortest time between two reports of the counts.
const COUNTS_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Subcommand)]
pub(crate) enum DistributorCommand {
    /// Hand out an organisation's group keys until Ctrl-C; needs --key and --trust
    Run(Box<RunArgs>),
    /// Deny nodes all keys, whatever their grants; a running distributor follows within a second
    Remove(RemovalArgs),
    /// Let removed nodes fetch keys again
    Restore(RemovalArgs),
}

#[derive(Debug, Args)]
#[command(
    mut_arg("realm", |arg| arg.help("The realm [default: the one in --trust]")),
    mut_arg("key", |arg| arg.help("The key file of the delegated node")),
    mut_arg("wait", |arg| arg.help("How long to wait for the first station [default: 5s]")),
    mut_arg("epochs", |arg| arg.hide(true))
)]
pub(crate) struct RunArgs {
    /// The organisation, which is the second segment of its groups' prefixes
    org: String,
    /// The length of a key period, 1m to 24h
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = parse::duration)]
    rotation: Duration,
    /// Whether members refuse unsealed publications
    #[arg(long, value_enum, ignore_case = true, default_value_t = Policy::Required)]
    policy: Policy,
    /// Require the realm's grant for the groups under this prefix, and keep wider groups from
    /// sealing its topics; repeatable
    #[arg(long, value_name = "PREFIX", value_parser = parse::prefix)]
    refusing: Vec<String>,
    /// Only count the pulls that --refusing would refuse; repeatable
    #[arg(long, value_name = "PREFIX", value_parser = parse::prefix)]
    counting: Vec<String>,
    /// The most groups; one member may create a quarter of them
    #[arg(long, value_name = "N", default_value_t = 1024)]
    max_groups: usize,
    /// The file of removed nodes; created if missing [default: KEYFILE.removed]
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    removed: Option<PathBuf>,
    /// Store the keys in this folder until they end, so that a restart loses none [default: only in
    /// memory]
    #[arg(long, value_name = "DIR", value_parser = parse::path_flag())]
    data: Option<PathBuf>,
    /// Keep each key for this long after its period, so that members can open history, such as 30d
    /// or forever [default: 70m, or the time of the last run with --data]
    #[arg(long, value_name = "TIME", value_parser = keep::parse_age)]
    keep_keys: Option<Duration>,
    /// Let the organisation's own 30-day grants count for as long as their holders are members
    #[arg(long)]
    extend_grants: bool,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RemovalArgs {
    /// The distributor's file of removed nodes, by default KEYFILE.removed
    #[arg(value_parser = parse::path_flag())]
    file: PathBuf,
    /// The nodes
    #[arg(value_name = "NODEID", required = true, value_parser = parse::node_id)]
    nodes: Vec<NodeId>,
}

pub(crate) async fn run(command: DistributorCommand) -> Result<Exit, Failure> {
    match command {
        DistributorCommand::Run(args) => serve(&args).await?,
        DistributorCommand::Remove(args) => edit(&args, true)?,
        DistributorCommand::Restore(args) => edit(&args, false)?,
    }
    Ok(Exit::Done)
}

fn edit(args: &RemovalArgs, removed: bool) -> Result<(), Failure> {
    for node in &args.nodes {
        let changed = RemovedFile::new(&args.file).set(*node, removed);
        let state = match (
            changed.map_err(|error| failure(&args.file, &error))?,
            removed,
        ) {
            (true, true) => "is removed",
            (true, false) => "is restored",
            (false, true) => "was already removed",
            (false, false) => "was not removed",
        };
        log(format_args!("node {node} {state}"));
    }
    Ok(())
}

async fn serve(args: &RunArgs) -> Result<(), Failure> {
    let (removed, data) = (args.removed.as_deref(), args.data.as_deref());
    let mut service = Service::start(args.config()?, &args.node, removed, data)?;
    keyfile::log_identity(service.node.id(), true);
    let running = async {
        service.connected(&args.node).await?;
        service.watch(|| {}).await;
        Ok::<_, Failure>(())
    };
    Shutdown::cancels(running).await.transpose()?;
    service.close().await;
    Ok(())
}

/// A running distributor with its node.
pub(super) struct Service {
    node: Node,
    distributor: Distributor,
    removed: PathBuf,
}

impl Service {
    pub(super) fn start(
        config: DistributorConfig,
        args: &NodeArgs,
        removed: Option<&Path>,
        data: Option<&Path>,
    ) -> Result<Self, Failure> {
        let Some(key) = &args.key else {
            return Err(Failure::usage(
                "cannot distribute keys: a temporary key has no delegation. add --key FILE",
            ));
        };
        let removed = removed.map_or_else(|| key.with_added_extension("removed"), Path::to_owned);
        let store = data.map(KeyStore::open).transpose()?;
        let node = node::start(args, false, StaticResolver::new())?;
        let file = RemovedFile::new(&removed);
        if file.create().map_err(|error| failure(&removed, &error))? {
            log(format_args!(
                "created {} with no removed nodes",
                removed.display()
            ));
        }
        let started = match store {
            Some(store) => node.start_distributor_with_store(config, file, store),
            None => node.start_distributor(config, file),
        };
        Ok(Self {
            distributor: started.map_err(|error| failure(&removed, &error))?,
            node,
            removed,
        })
    }

    /// How long a key stays after its period.
    pub(super) fn keeps_keys_for(&self) -> Option<Duration> {
        Some(self.distributor.status()?.keep_keys)
    }

    /// Waits for the stations of `args`.
    pub(super) async fn connected(&self, args: &NodeArgs) -> Result<(), Failure> {
        node::connected(&self.node, args).await
    }

    /// Applies changes to the removed file, and logs each change of state. Calls `on_ready` after
    /// each check that finds the distributor ready.
    pub(super) async fn watch(&mut self, mut on_ready: impl FnMut()) {
        let [mut removed, mut ready, mut counted] = [const { String::new() }; 3];
        let mut counted_at = Instant::now();
        loop {
            let reloaded = self.distributor.reload();
            let Some(status) = self.distributor.status() else {
                return;
            };
            let line = match reloaded.map_err(|error| failure(&self.removed, &error)) {
                Ok(()) => format!("removed nodes: {}", status.removed),
                Err(failure) => format!("{failure}. the previous list still applies"),
            };
            log_change(&mut removed, line);
            log_change(&mut ready, readiness(&status));
            if status.ready.is_ok() {
                on_ready();
            }
            if counted_at.elapsed() >= COUNTS_INTERVAL {
                counted_at = Instant::now();
                log_change(&mut counted, counts(&status));
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Logs the counts, and closes the node.
    pub(super) async fn close(self) {
        let status = self.distributor.status();
        status.inspect(|status| log(counts(status)));
        node::close(&self.node).await;
    }
}

impl RunArgs {
    fn config(&self) -> Result<DistributorConfig, Failure> {
        let mut config = DistributorConfig::new(self.realm()?, &self.org)
            .rotation(self.rotation)
            .policy(self.policy.into())
            .max_groups(self.max_groups)
            .extend_grants(self.extend_grants);
        if let Some(time) = self.keep_keys {
            config = config.keep_keys(time);
        }
        // A prefix in both lists gets the stricter mode.
        for prefix in &self.counting {
            config = config.restrict(prefix, Restriction::Counting);
        }
        for prefix in &self.refusing {
            config = config.restrict(prefix, Restriction::Refusing);
        }
        Ok(config)
    }

    fn realm(&self) -> Result<RealmId, Failure> {
        match (&self.node.realm, &self.node.trust[..]) {
            (Some(name), _) => realm::select(Some(name), ""),
            (None, [(only, _)]) => Ok(*only),
            (None, _) => Err(Failure::usage(
                "cannot distribute keys: the realm is unknown. give one --trust REALM=KEYID, or choose among several with --realm",
            )),
        }
    }
}

fn failure(file: &Path, error: &DistributorError) -> Failure {
    let error = match error {
        DistributorError::Config(error) => error,
        DistributorError::Store(error) => return error.clone().into(),
        other => return Failure::usage(format!("cannot use {}: {other}", file.display())),
    };
    let name = match error.setting {
        "org" => "the organisation".to_owned(),
        "restrict" => "each --refusing and --counting".to_owned(),
        setting => format!("--{}", setting.replace('_', "-")),
    };
    Failure::usage(format!(
        "cannot distribute keys: {name} must be {}. correct it",
        error.must
    ))
}

fn log_change(last: &mut String, line: String) {
    if *last != line {
        log(&line);
        *last = line;
    }
}

fn readiness(status: &DistributorStatus) -> String {
    match &status.ready {
        Ok(()) => "distributor is ready".to_owned(),
        Err(NotReady::Delegation(RecordError::Denied(reason))) => format!(
            "not ready: this node has no valid delegation ({reason}). admit the organisation, run tidings org delegate --distributor, and keep tidings record renew running"
        ),
        Err(reason) => format!("not ready: {reason}"),
    }
}

fn counts(status: &DistributorStatus) -> String {
    let outcomes = |counts: &BTreeMap<&str, u64>| {
        let each = counts
            .iter()
            .map(|(name, count)| format!("{} {name}", format::count(*count)));
        each.reduce(|all, next| format!("{all}, {next}"))
            .unwrap_or_else(|| "none".to_owned())
    };
    let mut parts = vec![format!(
        "groups: {}; pulls: {}",
        status.groups,
        outcomes(&status.pulls)
    )];
    let restricted = status.restricted.iter();
    parts
        .extend(restricted.map(|(prefix, counts)| format!("under {prefix}: {}", outcomes(counts))));
    parts.join("; ")
}
