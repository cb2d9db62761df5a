//! A sealed group whose keys come from a distributor.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings::code::UnopenedReason;
use tidings::grant::Grant;
use tidings::{Group, GroupId, NodeId, RealmId, Token, WallMs};
use tidings_common::files::FileError;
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
use crate::values::grant::is_ending;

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
        let grants = read_grants(&self.file, node.id())?;
        let warned = self.warn_of_end(&grants);
        let group = node::join_group(node, self.with_grants(&grants), prefix)?;
        node::wait_for_station(node, args, args.wait.unwrap_or(node::CONNECT_TIMEOUT)).await?;
        let mut wait = KeyWait::new(args.wait.unwrap_or(FIRST_KEYS_TIMEOUT));
        while let Some(status) = node.group(group).filter(|status| status.policy.is_none()) {
            wait.pause(status.failed).await?;
        }
        // A pipe cannot be read twice.
        if self.file.is_file() {
            tokio::spawn(self.clone().reload(node.clone(), grants, warned));
        }
        Ok(group)
    }

    fn with_grants(&self, grants: &[Vec<u8>]) -> Group {
        self.group.clone().token(Token::new(grants.concat()))
    }

    async fn reload(self, node: Node, grants: Vec<Vec<u8>>, mut warned: bool) {
        let mut last = Ok(grants);
        loop {
            sleep(RELOAD_INTERVAL).await;
            let read = read_grants(&self.file, node.id());
            match &read {
                _ if read == last => {}
                Ok(grants) if node.join_group(self.with_grants(grants)).is_err() => return,
                Ok(_) => {
                    log(format_args!("loaded the new {}", self.file.display()));
                    warned = false;
                }
                Err(message) => log(message),
            }
            warned = warned || read.as_ref().is_ok_and(|grants| self.warn_of_end(grants));
            last = read;
        }
    }

    /// Warns if a grant ends soon and no other outlasts it. Returns whether it has warned.
    fn warn_of_end(&self, grants: &[Vec<u8>]) -> bool {
        let now = WallMs::new(format::now());
        let grants = grants
            .iter()
            .filter_map(|bytes| Grant::decode_unverified(bytes).ok());
        let lasts = |grant: &Grant<'_>| {
            grants
                .clone()
                .any(|other| other.capability.covers(grant.capability) && !is_ending(&other, now))
        };
        let Some(grant) = grants.clone().find(|grant| !lasts(grant)) else {
            return false;
        };
        log(format_args!(
            "warning: a grant in {} ends at {}. ask its issuer for a new one, and replace the file",
            self.file.display(),
            format::utc(grant.expires_at.as_millis()),
        ));
        true
    }
}

fn read_grants(file: &Path, node: NodeId) -> Result<Vec<Vec<u8>>, FileError> {
    signedfile::read_grants(file, node, WallMs::new(format::now()))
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
            let advice = match reason {
                NoDistributor => format!(
                    "check that one runs, and that its clock agrees with this host's, which shows {}",
                    format::utc(format::now())
                ),
                _ => code.advice.to_owned(),
            };
            let message = format!(
                "cannot get the group's keys: {} ({reason}). {advice}",
                code.means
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
