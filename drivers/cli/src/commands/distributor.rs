//! `tidings distributor`: runs the service from which members fetch the keys of a *sealed group*, a
//! set of topics that are encrypted end to end so that stations cannot read them.
//!
//! Its other subcommands edit the list of nodes that get no keys, and the secret from which the
//! keys are derived.

mod audience;
mod revocations;
mod secret;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{IsTerminal, stderr, stdout};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use tidings::distributor::{DistributorConfig, DistributorStatus, NotReady, Restriction};
use tidings::keyring::ACCEPT_MS;
use tidings::record::RecordError;
use tidings::wire::SKEW_MS;
use tidings::{NodeId, RealmId};
use tidings_common::files::{KeyStore, SecretFile};
use tidings_common::requests::NodeHandle;
use tidings_tokio::{Distributor, DistributorError, Node, RemovedFile};
use tokio::time::Instant;

use self::secret::RekeyArgs;
pub(crate) use self::secret::{derive_keys, secret_files};
use super::membership::Issuer;
use super::up::folder::Folder;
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

const DEFAULT_ROTATION: Duration = Duration::from_secs(15 * 60);
/// How often the command reads the removed file, the secret and the distributor's status.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long a key stays for live facts alone.
const LIVE_KEYS: Duration = Duration::from_millis(ACCEPT_MS + SKEW_MS);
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
    /// Derive further keys from a new secret; in a folder of up, exits with 3 if a station has not
    /// heard of it
    Rekey(RekeyArgs),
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
    /// The length of a key period, 1m to 24h [default: 15m]
    #[arg(long, value_name = "TIME", value_parser = parse::duration)]
    rotation: Option<Duration>,
    /// From now on, derive the keys from KEYFILE.secret, so that any backup of that file opens all
    /// history; created if missing
    #[arg(long)]
    derive_keys: bool,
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
    /// The most groups in use with random keys; one member may create a quarter of them
    #[arg(long, value_name = "N", default_value_t = 1024)]
    max_groups: usize,
    /// The file of removed nodes; created if missing [default: KEYFILE.removed]
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    removed: Option<PathBuf>,
    /// The folder in which the keys are stored until they end [default: KEYFILE.data, or data in
    /// a folder of tidings up]
    #[arg(long, value_name = "DIR", value_parser = parse::path_flag())]
    data: Option<PathBuf>,
    /// Keep each key for this long after its period, such as 30d or forever, and at least 70m.
    /// Older history is unreadable. The first start needs it [default: as in the last run]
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
        DistributorCommand::Rekey(args) => secret::rekey(&args).await?,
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
    let config = args.config()?;
    let key = key_file(&args.node)?;
    // A mistyped path must get neither a folder nor a secret.
    keyfile::load(key)?;
    let data = args.data_folder(key)?;
    args.prepare_secret(key)?;
    let (removed, issuer) = (
        args.removed.as_deref(),
        revocations::find_issuer(&args.node),
    );
    let mut service = Service::start(config, &args.node, removed, &data, issuer.as_ref())?;
    keyfile::log_identity(service.node.id(), true);
    let running = async {
        service.connected(&args.node).await?;
        service.watch(false, |_, _| {}).await;
        Ok::<_, Failure>(())
    };
    Shutdown::cancels(running).await.transpose()?;
    service.close().await;
    Ok(())
}

fn key_file(args: &NodeArgs) -> Result<&Path, Failure> {
    args.key.as_deref().ok_or_else(|| {
        Failure::usage("cannot distribute keys: a temporary key has no delegation. add --key FILE")
    })
}

/// A running distributor with its node.
pub(super) struct Service<'a> {
    node: Node,
    distributor: Distributor,
    removed: PathBuf,
    /// The nodes in the file `removed`, when it was last read.
    listed: BTreeSet<NodeId>,
    /// The realm's key, if this host has it.
    issuer: Option<&'a Issuer>,
    /// The members that this key has revoked.
    revoked: BTreeSet<NodeId>,
    key_file: PathBuf,
}

impl<'a> Service<'a> {
    /// Derives the keys if the key file of `args` has a secret beside it.
    pub(super) fn start(
        config: DistributorConfig,
        args: &NodeArgs,
        removed: Option<&Path>,
        data: &Path,
        issuer: Option<&'a Issuer>,
    ) -> Result<Self, Failure> {
        let key = key_file(args)?;
        let removed = removed.map_or_else(|| key.with_added_extension("removed"), Path::to_owned);
        let secrets = secret::load(&SecretFile::beside(key))?;
        let keys = KeyStore::path_in(data);
        // The first run stores a snapshot if it keeps history.
        let has_lost_keys = secrets.is_empty() && !keys.exists() && has_run(key, &removed);
        let revoked = issuer
            .map(revocations::revoked)
            .transpose()?
            .unwrap_or_default();
        let mut config = config.secrets(secrets).removed(revoked.iter().copied());
        if !config.has_keep_keys() && !keys.exists() {
            // Only `up` gets here, with a folder that keeps no sealed history.
            config = config.keep_keys(Duration::ZERO);
        }
        // `up` creates the file of removed nodes, and so does each run that has stored keys.
        let expects_removed =
            Folder::new(key.with_file_name("")).operator_file().exists() || keys.exists();
        let store = KeyStore::open(data)?;
        let node = node::start(args)?;
        let file = RemovedFile::new(&removed);
        let is_new = file.create().map_err(|error| failure(&removed, &error))?;
        let listed = file.read().map_err(|error| failure(&removed, &error))?;
        let started = node.start_distributor_with_store(config, file, store);
        if is_new && started.is_err() {
            // The next start would take the file for the trace of an earlier run.
            std::fs::remove_file(&removed).ok();
        } else if is_new {
            log(format_args!(
                "created {} with no removed nodes",
                removed.display()
            ));
            if expects_removed {
                log(format_args!(
                    "warning: this distributor had such a file before. if you have moved its key, stop it and also move every {}.*",
                    key.display()
                ));
            }
        }
        let service = Self {
            distributor: started.map_err(|error| failure(&removed, &error))?,
            node,
            removed,
            listed,
            issuer,
            revoked,
            key_file: key.to_owned(),
        };
        if service
            .distributor
            .status()
            .is_some_and(|it| it.has_lost_secret)
        {
            log(format_args!(
                "warning: the last run derived its keys, but {}.secret is missing. this run draws random keys, and cannot open the sealed history. stop it and restore that file",
                key.display()
            ));
        }
        if has_lost_keys && service.keeps_keys_for() > Some(LIVE_KEYS) {
            log(format_args!(
                "warning: this distributor has run before, but {} is missing. the sealed history of those runs cannot be opened. stop it and restore that file, if there is a copy",
                keys.display()
            ));
        }
        Ok(service)
    }

    /// Why the distributor cannot serve keys, or serves some that members may already have.
    pub(crate) fn problem(&self) -> Option<String> {
        match self.distributor.status() {
            Some(status) if status.ready.is_ok() => self.clock_problem(&status),
            Some(status) => Some(format!("the distributor is {}", readiness(&status))),
            None => Some("the distributor has stopped. restart it".to_owned()),
        }
    }

    fn clock_problem(&self, status: &DistributorStatus) -> Option<String> {
        status.clock_fell_back.then(|| {
            format!(
                "the distributor's clock fell back, so members may hold keys of the future. check the clock, and then run {} distributor rekey {}",
                format::program(),
                self.key_file.display(),
            )
        })
    }

    pub(super) fn node(&self) -> Node {
        self.node.clone()
    }

    /// How long a key stays after its period.
    pub(super) fn keeps_keys_for(&self) -> Option<Duration> {
        Some(self.distributor.status()?.keep_keys)
    }

    /// Waits for the stations of `args`.
    pub(super) async fn connected(&self, args: &NodeArgs) -> Result<(), Failure> {
        node::connected(&self.node, args).await
    }

    /// Applies changes to the removed file and the secret, and logs each change of state. Calls
    /// `on_check` after each check, with whether the distributor is ready and its
    /// [`problem`](Self::problem). With `is_quiet`, it does not log an ordinary start.
    pub(super) async fn watch(
        &mut self,
        mut is_quiet: bool,
        mut on_check: impl FnMut(bool, Option<String>),
    ) {
        let [
            mut removed,
            mut revoked,
            mut secrets,
            mut clock,
            mut ready,
            mut counted,
        ] = [const { String::new() }; 6];
        let mut stamps = None;
        let mut counted_at = Instant::now();
        loop {
            let reloaded = self.reload_removed();
            let rekeyed = self.reload_secrets();
            let Some(status) = self.distributor.status() else {
                return;
            };
            is_quiet &= reloaded.is_ok()
                && rekeyed.is_ok()
                && self.listed.is_empty()
                && status.secrets <= 1
                && matches!(
                    status.ready,
                    Ok(()) | Err(NotReady::Starting | NotReady::Delegation(RecordError::NoStation))
                );
            let log_routine = |last: &mut String, line| match is_quiet {
                true => *last = line,
                false => log_change(last, line),
            };
            let line = match reloaded.map_err(|error| failure(&self.removed, &error)) {
                Ok(()) => format!("removed nodes: {}", self.listed.len()),
                Err(failure) => format!("{failure}. the previous list still applies"),
            };
            log_routine(&mut removed, line);
            let line = match (rekeyed, status.secrets) {
                (Ok(()), 0) => String::new(),
                (Ok(()), count) => format!(
                    "keys are derived from {}",
                    parse::counted(count as u64, "secret")
                ),
                (Err(failure), _) => {
                    format!("warning: {failure}. until a restart, the keys stay as they are")
                }
            };
            log_routine(&mut secrets, line);
            let warning = self
                .clock_problem(&status)
                .map(|problem| format!("warning: {problem}"));
            log_change(&mut clock, warning.unwrap_or_default());
            on_check(status.ready.is_ok(), self.problem());
            // Scripts wait for the line that says "ready", so only a terminal goes without it. It
            // follows the greeting of `up`, which a script may read next.
            if status.ready.is_ok() && !(stdout().is_terminal() && stderr().is_terminal()) {
                log_change(&mut ready, readiness(&status));
            } else {
                log_routine(&mut ready, readiness(&status));
            }
            is_quiet &= status.ready.is_err();
            if counted_at.elapsed() >= COUNTS_INTERVAL {
                counted_at = Instant::now();
                log_change(&mut counted, counts(&status));
            }
            let next_check = Instant::now() + CHECK_INTERVAL;
            while Instant::now() < next_check {
                tokio::time::sleep(revocations::CHECK_INTERVAL).await;
                let current = self.issuer.map(Issuer::stamps);
                if current == stamps {
                    continue;
                }
                match self.reload_revoked() {
                    Ok(()) => (stamps, revoked) = (current, String::new()),
                    Err(failure) => {
                        let line =
                            format!("warning: {failure}. the previous revocations still apply");
                        log_change(&mut revoked, line);
                        tokio::time::sleep_until(next_check).await;
                    }
                }
            }
        }
    }

    fn reload_removed(&mut self) -> Result<(), DistributorError> {
        let listed = RemovedFile::new(&self.removed).read()?;
        if listed != self.listed {
            self.listed = listed;
            self.apply_removals();
        }
        Ok(())
    }

    fn reload_revoked(&mut self) -> Result<(), Failure> {
        if let Some(issuer) = self.issuer {
            self.revoked = revocations::revoked(issuer)?;
            self.apply_removals();
        }
        Ok(())
    }

    /// A node that leaves one of the two sets stays removed while it is in the other.
    fn apply_removals(&self) {
        let all = &self.listed | &self.revoked;
        self.node.with_client(|client, _| {
            if let Some(removed) = client.removed_nodes() {
                *removed = all;
            }
        });
    }

    fn reload_secrets(&mut self) -> Result<(), Failure> {
        let file = SecretFile::beside(&self.key_file);
        let [path, _] = file.paths();
        let set = self.distributor.set_secrets(file.load()?);
        set.map_err(|_| Failure::usage(format!("{} is missing. restore it", path.display())))
    }

    /// Logs the counts, and closes the node.
    pub(super) async fn close(self) {
        let status = self.distributor.status();
        status.inspect(|status| log(counts(status)));
        node::close(&self.node).await;
    }
}

impl RunArgs {
    /// The folder of the keys. Fails if nothing says how long to keep them, because a distributor
    /// cannot know how long the stations keep the facts that these keys decrypt.
    fn data_folder(&self, key: &Path) -> Result<PathBuf, Failure> {
        let up = Folder::new(key.with_file_name(""));
        let folder = match &self.data {
            Some(folder) => folder.clone(),
            None if up.operator_file().exists() && up.distributor_key() == key => up.data(),
            None => key.with_added_extension("data"),
        };
        let keys = KeyStore::path_in(&folder);
        if self.keep_keys.is_none() && matches!(keys.try_exists(), Ok(false)) {
            return Err(Failure::usage(format!(
                "cannot distribute keys: a first start needs --keep-keys. add it with the time for which the stations keep facts, such as 30d, or 70m if they keep none. if an earlier run has stored keys, restore {} or name their folder with --data",
                keys.display()
            )));
        }
        Ok(folder)
    }

    /// Creates the secret on request. An existing one keeps its rotation.
    fn prepare_secret(&self, key: &Path) -> Result<(), Failure> {
        let file = SecretFile::beside(key);
        let [path, _] = file.paths();
        if self.derive_keys && file.create(self.rotation.unwrap_or(DEFAULT_ROTATION))? {
            log(format_args!(
                "created {}. back it up, and keep it private",
                path.display()
            ));
        }
        if let Some((first, wanted)) = file.load()?.first().zip(self.rotation)
            && first.rotation() != wanted
        {
            log(format_args!(
                "warning: the rotation stays {}, as {} says. change it with {} distributor rekey --rotation",
                parse::in_one_unit(first.rotation()),
                path.display(),
                format::program(),
            ));
        }
        Ok(())
    }

    fn config(&self) -> Result<DistributorConfig, Failure> {
        let mut config = DistributorConfig::new(self.realm()?, &self.org)
            .rotation(self.rotation.unwrap_or(DEFAULT_ROTATION))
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

/// Whether a distributor has run before. Its first run creates the removed file, except in a folder
/// of `up`, which gets its members only afterwards.
fn has_run(key: &Path, removed: &Path) -> bool {
    let folder = Folder::new(key.with_file_name("."));
    match folder.operator_file().exists() {
        true => std::fs::read_dir(folder.members()).is_ok_and(|mut all| all.next().is_some()),
        false => removed.exists(),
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

/// An empty line says that there is nothing to report.
fn log_change(last: &mut String, line: String) {
    if *last != line && !line.is_empty() {
        log(&line);
    }
    *last = line;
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
    // Derived keys leave no trace of their groups.
    let mut parts =
        Vec::from_iter((status.secrets == 0).then(|| format!("groups: {}", status.groups)));
    parts.push(format!("pulls: {}", outcomes(&status.pulls)));
    let restricted = status.restricted.iter();
    parts
        .extend(restricted.map(|(prefix, counts)| format!("under {prefix}: {}", outcomes(counts))));
    parts.join("; ")
}
