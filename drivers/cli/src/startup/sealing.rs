//! Selects the sealed group of a `pub` or `sub` run.

use tidings::code::UnopenedReason;
use tidings::{Group, GroupId, NodeId, RealmId, Refusal, WallMs};
use tidings_common::files::{GrantSource, load_group_keys};
use tidings_tokio::{Node, NodeError, SharedKeys, StaticResolver};

use super::node;
use crate::settings::node_args::NodeArgs;
use crate::settings::sealing::SealArgs;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format;

/// The secrets of a run and the group that it uses.
#[derive(Debug, Default)]
pub(crate) struct Sealing {
    pub(crate) keys: Vec<SharedKeys>,
    /// The group's prefix. `None` means that nothing is sealed.
    pub(crate) prefix: Option<String>,
    /// The group and its grants, if the keys come from a distributor.
    pulled: Option<(Group, GrantSource)>,
}

impl Sealing {
    /// A resolver that provides these keys.
    pub(crate) fn resolver(&self) -> StaticResolver {
        let keys = self.keys.iter().cloned();
        keys.fold(StaticResolver::new(), StaticResolver::group)
    }

    /// Joins the group, if there is one. With a distributor, this waits for the first keys.
    pub(crate) async fn join(
        &self,
        node: &Node,
        args: &NodeArgs,
        realm: RealmId,
    ) -> Result<(), Failure> {
        let (Some(group), Some((_, grants))) = (self.begin_join(node, realm)?, &self.pulled) else {
            return Ok(());
        };
        node::wait_for_station(node, args, args.wait).await?;
        let keys = node.first_keys(group, args.wait);
        keys.await.map_err(|error| match error {
            // The distributor does not extend grants, so an expired one is the file's fault.
            NodeError::Refused(Refusal::Group {
                reason: UnopenedReason::NotAuthorized,
                ..
            }) if let Err(expired) =
                grants.check_unexpired(node.id(), WallMs::new(format::now())) =>
            {
                expired.into()
            }
            _ => no_keys(&error),
        })
    }

    /// Like [`join`](Self::join), but it does not wait.
    pub(crate) fn begin_join(
        &self,
        node: &Node,
        realm: RealmId,
    ) -> Result<Option<GroupId>, Failure> {
        let Some(prefix) = &self.prefix else {
            return Ok(None);
        };
        let joined = match self.pulled.clone() {
            Some((group, grants)) => node.join_with_grants(group, grants),
            None => node
                .join_group(Group::new(realm, prefix))
                .map_err(Into::into),
        };
        joined.map(Some).map_err(|error| match error {
            NodeError::Refused(reason) => Failure::usage(format!(
                "cannot join group {prefix:?}: {reason}. choose another"
            )),
            other => Failure::usage(other.to_string()),
        })
    }
}

/// Ends a run whose wait for keys has failed.
pub(crate) fn no_keys(error: &NodeError) -> Failure {
    let NodeError::Refused(Refusal::Group { reason, .. }) = *error else {
        return Failure::new(Exit::Refused, error.to_string());
    };
    let code = reason.explain();
    let advice = match reason {
        UnopenedReason::NoDistributor => format!(
            "check that one runs, and that its clock agrees with this host's, which shows {}",
            format::utc(format::now())
        ),
        _ => code.advice.to_owned(),
    };
    let why = code.means;
    let line = format!("cannot get the group's keys: {why} ({reason}). {advice}");
    Failure::new(Exit::Refused, line)
}

/// Selects the group for a topic or filter: the one in `--group`, or else the longest matching
/// prefix among `node.group` and the keys file. A keys file that the command line names must
/// contain a match. A configured file need not.
pub(crate) fn choose(
    args: &SealArgs,
    node: &NodeArgs,
    realm: RealmId,
    name: &str,
) -> Result<Sealing, Failure> {
    let (named, mut grants) = (
        args.keys.as_deref(),
        args.pull.grant.clone().map(GrantSource::File),
    );
    let file = named.or(node.file.keys.as_deref());
    let keys = file.map(load_group_keys).transpose()?.unwrap_or_default();
    let has_narrower = |prefix: &str| {
        let mut covering = keys
            .iter()
            .filter(|keys| keys.realm() == realm && keys.covers(name));
        covering.any(|keys| keys.prefix().len() > prefix.len())
    };
    let configured = node.file.group.as_deref();
    let fitting = configured.filter(|prefix| covers(prefix, name) && !has_narrower(prefix));
    let wanted = args.group.as_deref().or(fitting);
    // With both a grant and a keys file, the grant is only for the configured group.
    if named.is_none() && (wanted == configured || node.file.keys.is_none()) {
        grants = grants.or_else(|| node.file.grants());
    }
    if let Some((prefix, grants)) = wanted.zip(grants) {
        let group = pulled_group(args.pull.distributor, node, realm, prefix, name)?;
        return Ok(Sealing {
            keys: Vec::new(),
            prefix: Some(prefix.to_owned()),
            pulled: Some((group, grants)),
        });
    }
    let Some(file) = file else {
        return match wanted {
            Some(prefix) => Err(Failure::usage(format!(
                "cannot use group {prefix:?}: its keys are missing. give --keys FILE; tidings group keygen makes one. with a distributor, give --grant FILE"
            ))),
            None => Ok(Sealing::default()),
        };
    };
    let here = keys.iter().filter(|keys| keys.realm() == realm);
    let fitting = here.filter(|keys| wanted.is_none_or(|prefix| keys.prefix() == prefix));
    let covering = fitting.filter(|keys| keys.covers(name));
    let prefix = covering
        .max_by_key(|keys| keys.prefix().len())
        .map(|keys| keys.prefix().to_owned());
    if prefix.is_none() && (named.is_some() || wanted.is_some()) {
        let here = keys.iter().filter(|keys| keys.realm() == realm);
        let here: Vec<&str> = here.map(SharedKeys::prefix).collect();
        let which = match (&here[..], wanted) {
            ([], _) => "no group of this realm. name theirs with --realm".to_owned(),
            (all, Some(prefix)) if !all.contains(&prefix) => {
                format!("no group {prefix:?} but {}. omit --group", all.join(", "))
            }
            (all, _) => format!(
                "keys for topics at or below {}. choose a topic or filter there, or another file",
                all.join(", ")
            ),
        };
        return Err(Failure::usage(format!(
            "cannot seal or open {name:?}: {} holds {which}",
            file.display()
        )));
    }
    Ok(Sealing {
        keys,
        prefix,
        pulled: None,
    })
}

/// The group to pull keys for.
fn pulled_group(
    distributor: Option<NodeId>,
    node: &NodeArgs,
    realm: RealmId,
    prefix: &str,
    name: &str,
) -> Result<Group, Failure> {
    let group = Group::new(realm, prefix);
    let why = match distributor {
        _ if !covers(prefix, name) => {
            &format!("it does not cover {name:?}. choose a prefix of that")
        }
        _ if !node.merged().has_key() => "a grant belongs to one node. add that node's --key FILE",
        Some(distributor) => return Ok(group.pin_distributor(distributor)),
        None if node.trusts(realm) => return Ok(group.pull_keys()),
        None => "its distributor is unknown. add --trust REALM=KEYID, or --distributor NODEID",
    };
    Err(Failure::usage(format!(
        "cannot use group {prefix:?}: {why}"
    )))
}

/// Whether a topic or filter lies at or below `prefix`.
fn covers(prefix: &str, name: &str) -> bool {
    format!("{name}/").starts_with(&format!("{prefix}/"))
}
