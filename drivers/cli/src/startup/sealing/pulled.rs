//! A sealed group whose keys come from a distributor.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings::code::UnopenedReason;
use tidings::{Group, GroupId, NodeId, RealmId, Token, WallMs};
use tidings_tokio::Node;
use tokio::time::{Instant, sleep};

use super::covers;
use crate::files::signedfile;
use crate::settings::node_args::NodeArgs;
use crate::settings::sealing::PullArgs;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;
use crate::terminal::stderr::log;

/// The default of `--wait` for the first keys. It covers one pull that times out, and a retry.
const FIRST_KEYS_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub(super) struct PulledGroup {
    group: Group,
    file: PathBuf,
}

impl PulledGroup {
    /// Returns `None` without `--grant`. `name` is the topic or the filter.
    pub(super) fn choose(
        args: &PullArgs,
        node: &NodeArgs,
        realm: RealmId,
        prefix: &str,
        name: &str,
    ) -> Result<Option<Self>, Failure> {
        let Some(file) = args.grant.clone() else {
            return Ok(None);
        };
        let refuse = |why: &str| {
            Err(Failure::usage(format!(
                "cannot use group {prefix:?}: {why}"
            )))
        };
        if !covers(prefix, name) {
            return refuse(&format!(
                "it does not cover {name:?}. choose a prefix of that"
            ));
        }
        if node.key.is_none() {
            return refuse("a grant belongs to one node. add that node's --key FILE");
        }
        let group = Group::new(realm, prefix);
        let group = match args.distributor {
            Some(distributor) => group.pin_distributor(distributor),
            None if node.trusts(realm) => group.pull_keys(),
            None => {
                return refuse(
                    "its distributor is unknown. add --trust REALM=KEYID, or --distributor NODEID",
                );
            }
        };
        Ok(Some(Self { group, file }))
    }

    /// Joins the group and waits for its first keys, which also bring its seal policy.
    pub(super) async fn join(
        &self,
        node: &Node,
        args: &NodeArgs,
        prefix: &str,
    ) -> Result<GroupId, Failure> {
        let token = read_token(&self.file, node.id())?;
        let group = node::join_group(node, self.with_token(&token), prefix)?;
        node::wait_for_station(node, args, args.wait.unwrap_or(node::CONNECT_TIMEOUT)).await?;
        let mut wait = KeyWait::new(args.wait.unwrap_or(FIRST_KEYS_TIMEOUT));
        while let Some(status) = node.group(group).filter(|status| status.policy.is_none()) {
            wait.pause(status.failed).await?;
        }
        // A pipe cannot be read twice.
        if self.file.is_file() {
            tokio::spawn(self.clone().reload(node.clone(), token));
        }
        Ok(group)
    }

    fn with_token(&self, token: &[u8]) -> Group {
        self.group.clone().token(Token::new(token.to_vec()))
    }

    async fn reload(self, node: Node, token: Vec<u8>) {
        let mut last = Ok(token);
        loop {
            sleep(RELOAD_INTERVAL).await;
            let read = read_token(&self.file, node.id()).map_err(|failure| failure.to_string());
            match &read {
                _ if read == last => {}
                Ok(token) if node.join_group(self.with_token(token)).is_err() => return,
                Ok(_) => log(format_args!("loaded the new {}", self.file.display())),
                Err(message) => log(message),
            }
            last = read;
        }
    }
}

/// Reads the grants that `node` can use now. Fails if there are none.
fn read_token(file: &Path, node: NodeId) -> Result<Vec<u8>, Failure> {
    Ok(signedfile::read_grants(file, node, WallMs::new(format::now()))?.concat())
}

/// A limited wait for the keys of a group.
pub(crate) struct KeyWait {
    start: Instant,
    limit: Duration,
    logged: bool,
}

impl KeyWait {
    pub(crate) fn new(limit: Duration) -> Self {
        Self {
            start: Instant::now(),
            limit,
            logged: false,
        }
    }

    /// Sleeps briefly. Fails if the time is up, or if the last pull `failed` for a lasting reason.
    pub(crate) async fn pause(&mut self, failed: Option<UnopenedReason>) -> Result<(), Failure> {
        use UnopenedReason::{NoDistributor, NotAMember, NotAuthorized};
        let (reason, waited) = (failed.unwrap_or(NoDistributor), self.start.elapsed());
        if matches!(reason, NotAMember | NotAuthorized) || waited >= self.limit {
            let code = reason.explain();
            let message = format!(
                "cannot get the group's keys: {} ({reason}). {}",
                code.means, code.advice
            );
            return Err(Failure::new(Exit::Refused, message));
        }
        if waited >= Duration::from_secs(1) && !std::mem::replace(&mut self.logged, true) {
            log(format_args!(
                "waiting up to {} for the group's keys ({reason})",
                format::duration(self.limit)
            ));
        }
        sleep(POLL_INTERVAL).await;
        Ok(())
    }
}
