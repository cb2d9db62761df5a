//! Selects the sealed group of a `pub` or `sub` run.

mod pulled;

use tidings::{Group, GroupId, RealmId};
use tidings_common::files::load_group_keys;
use tidings_tokio::{Node, SharedKeys, StaticResolver};

pub(crate) use self::pulled::KeyWait;
use self::pulled::PulledGroup;
use super::node;
use crate::settings::node_args::NodeArgs;
use crate::settings::sealing::SealArgs;
use crate::terminal::exit::Failure;

/// The secrets of a run and the group that it uses.
#[derive(Debug, Default)]
pub(crate) struct Sealing {
    pub(crate) keys: Vec<SharedKeys>,
    /// The group's prefix. `None` means that nothing is sealed.
    pub(crate) prefix: Option<String>,
    pulled: Option<PulledGroup>,
}

impl Sealing {
    /// A resolver that provides these keys.
    pub(crate) fn resolver(&self) -> StaticResolver {
        let keys = self.keys.iter().cloned();
        keys.fold(StaticResolver::new(), StaticResolver::group)
    }

    /// Whether the keys come from a distributor.
    pub(crate) fn is_pulled(&self) -> bool {
        self.pulled.is_some()
    }

    /// Joins the group, if there is one. With a distributor, this waits for the first keys.
    pub(crate) async fn join(
        &self,
        node: &Node,
        args: &NodeArgs,
        realm: RealmId,
    ) -> Result<Option<GroupId>, Failure> {
        match (&self.prefix, &self.pulled) {
            (None, _) => Ok(None),
            (Some(prefix), None) => {
                node::join_group(node, Group::new(realm, prefix), prefix).map(Some)
            }
            (Some(prefix), Some(pulled)) => pulled.join(node, args, prefix).await.map(Some),
        }
    }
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
    let (named, mut pull) = (args.keys.as_deref(), args.pull.clone());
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
        pull.grant = pull.grant.or_else(|| node.file.grant.clone());
    }
    if let Some(prefix) = wanted
        && let Some(pulled) = PulledGroup::choose(&pull, node, realm, prefix, name)?
    {
        return Ok(Sealing {
            keys: Vec::new(),
            prefix: Some(prefix.to_owned()),
            pulled: Some(pulled),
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

/// Whether a topic or filter lies at or below `prefix`.
fn covers(prefix: &str, name: &str) -> bool {
    format!("{name}/").starts_with(&format!("{prefix}/"))
}
