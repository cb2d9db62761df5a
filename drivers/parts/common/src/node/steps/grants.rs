//! Joins a group of encrypted topics with a member's grants, and keeps those current while the node
//! runs.
//!
//! A *grant* is the signed permission that a member shows to a distributor (key server) to get a
//! group's keys. Grants expire, and an operator renews one by replacing its file. So that this
//! needs no restart, a thread reads the file every `RELOAD_INTERVAL`, and joins again if the usable
//! grants have changed. It also warns before a grant expires. The thread ends with the node.
//!
//! Without a usable grant, joining fails. A node with an outbox (a queue on disk) only warns,
//! provided that one of the grants was issued to it, because it can store messages until a grant is
//! usable. If the file becomes unusable later, the thread warns once, and the client keeps the
//! previous grants. The thread still warns when those end.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings::code::UnopenedReason;
use tidings::grant::Grant;
use tidings::{Group, GroupId, NodeId, Refusal, Token, WallMs};

use super::{Context, Driver, Log, Subject, lock};
use crate::clock::wall;
use crate::files::{FileError, GrantSource, NodeConfig};
use crate::formats::{signedfile, times};
use crate::{ClientRef, NodeError, StartError};

const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// Signed grants, each in its encoded form.
type Grants = Vec<Vec<u8>>;

/// Joins the group of the node's target, if its keys come from a distributor.
///
/// # Errors
/// As for [`join_with_grants`].
pub fn join_granted_group(node: &impl Driver) -> Result<Option<GroupId>, NodeError> {
    let Some((group, grants)) = node.context().grant.clone() else {
        return Ok(None);
    };
    join_with_grants(node, group, grants).map(Some)
}

/// Joins `group` with the grants of `source`. A thread loads a file again when it changes, and
/// warns when a grant ends soon.
///
/// # Errors
/// The source has no usable grant for the node, or the node refuses the group.
pub fn join_with_grants(
    node: &impl Driver,
    group: Group,
    source: GrantSource,
) -> Result<GroupId, NodeError> {
    let (client, own) = (node.detached(), node.poll_client(|client, _| client.id()));
    let grants = match source.usable(own, wall()) {
        // An outbox takes facts while the clock is wrong, and while a new grant is on its way.
        Err(error) if node.context().outbox.is_some() && source.names(own) => {
            let text = format_args!("facts wait in the outbox until this is mended: {error}");
            node.context().log.warn(Subject::Grant, text);
            Err(error)
        }
        grants => Ok(grants?),
    };
    let usable = grants.as_deref().unwrap_or_default();
    let id = join(&client, &group, usable).map_err(NodeError::Refused)?;
    // A pipe cannot be read twice. An invitation or a pass never changes, but its grants may become
    // usable when the clock is corrected.
    let reloads = match &source {
        GrantSource::File(file) => file.is_file(),
        GrantSource::Invitation(_) | GrantSource::Pass(..) => grants.is_err(),
    };
    let mut held = Held {
        client,
        node: own,
        log: node.context().log,
        group: (id, group),
        source,
        in_use: usable.to_vec(),
        error: grants.err(),
        warned: None,
    };
    held.warn_of_end(wall());
    let (held, (stop, stopped)) = (Arc::new(Mutex::new(held)), channel());
    let followed = Arc::clone(&held);
    let follow = move || {
        while stopped.recv_timeout(RELOAD_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let mut held = lock(&followed);
            let now = wall();
            if reloads && held.reload(now).is_err() {
                return;
            }
            held.warn_of_end(now);
        }
    };
    let thread = std::thread::Builder::new().name("tidings-grants".to_owned());
    let spawned = thread.spawn(follow);
    spawned.map_err(|error| StartError::Io { kind: error.kind() })?;
    lock(&node.context().followers).push(Follower { held, _stop: stop });
    Ok(id)
}

impl NodeConfig {
    /// Like [`joined_group`](Self::joined_group), for a driver that may not trust the host's clock.
    /// `None` without grants.
    #[doc(hidden)]
    pub fn joined_group_at(&self, node: NodeId, at: WallMs) -> Result<Option<Group>, FileError> {
        let Some(((realm, prefix), source)) = self.named_group().zip(self.grants()) else {
            return Ok(None);
        };
        let token = Token::new(source.usable(node, at)?.concat());
        Ok(Some(Group::new(realm, prefix).pull_keys().token(token)))
    }
}

impl Context {
    /// The request that joins the target's group, with the grants that `node` can use at `now`.
    pub(crate) fn granted_group(
        &self,
        node: NodeId,
        now: WallMs,
    ) -> Result<Option<Group>, FileError> {
        let Some((group, source)) = &self.grant else {
            return Ok(None);
        };
        let token = Token::new(source.usable(node, now)?.concat());
        Ok(Some(group.clone().token(token)))
    }
}

/// Warns of a node's grants that end soon, unless that has been done.
pub(super) fn warn_of_ends(context: &Context) {
    for follower in &*lock(&context.followers) {
        lock(&follower.held).warn_of_end(wall());
    }
}

/// The handle of a thread that follows grants. Dropping it ends the thread.
#[derive(Debug)]
pub(super) struct Follower {
    held: Arc<Mutex<Held>>,
    _stop: Sender<()>,
}

/// The grants of one joined group, and what is needed to replace them.
#[derive(Debug)]
struct Held {
    client: ClientRef,
    node: NodeId,
    log: Log,
    group: (GroupId, Group),
    source: GrantSource,
    /// The grants with which the client joined last.
    in_use: Grants,
    /// Why the source was unusable at its last reading.
    error: Option<FileError>,
    /// "ends" or "expired", as in the last warning, so that each is logged only once.
    warned: Option<&'static str>,
}

impl Held {
    /// Joins again if the grants have changed. An unusable file leaves the previous grants in use.
    /// Fails once the node has closed.
    fn reload(&mut self, now: WallMs) -> Result<(), Refusal> {
        if self.is_current(now) {
            return Ok(());
        }
        match self.source.usable(self.node, now) {
            Ok(grants) if self.is_unchanged(&grants) => {}
            Ok(grants) => {
                join(&self.client, &self.group.1, &grants)?;
                let text = format_args!("loaded the new {}", self.source);
                self.log.info(Subject::Grant, text);
                self.in_use = grants;
                self.error = None;
                self.warned = None;
            }
            Err(error) if self.error.as_ref() == Some(&error) => {}
            Err(error) => {
                self.log.warn(Subject::Grant, format_args!("{error}"));
                self.error = Some(error);
                // Expiry is itself such an error, so `warn_of_end` must not report it again.
                self.in_use.retain(|bytes| {
                    Grant::decode_unverified(bytes)
                        .is_ok_and(|grant| now < grant.expires_at || grant.is_extendable())
                });
            }
        }
        Ok(())
    }

    /// Whether the source has just the grants in use, and none has expired. `reload` then stops
    /// early, so that an idle node does not verify the same signatures at every interval.
    fn is_current(&self, now: WallMs) -> bool {
        let lasts = |bytes: &Vec<u8>| {
            Grant::decode_unverified(bytes).is_ok_and(|grant| now < grant.expires_at)
        };
        self.in_use.iter().all(lasts) && self.source.read().is_ok_and(|all| self.is_unchanged(&all))
    }

    /// Whether the last reading of the source gave the same grants.
    fn is_unchanged(&self, grants: &Grants) -> bool {
        self.error.is_none() && *grants == self.in_use
    }

    /// Warns once if a grant ends soon and no other outlasts it, and once more when it has ended.
    fn warn_of_end(&mut self, now: WallMs) {
        let all = self.in_use.iter();
        let grants = all.filter_map(|bytes| Grant::decode_unverified(bytes).ok());
        let lasts = |grant: &Grant<'_>| {
            now < grant.expires_at && !signedfile::is_ending(grant, now)
                || grant.is_extendable() && self.may_be_extended()
        };
        let is_covered = |grant: &Grant<'_>| {
            let mut others = grants.clone();
            others.any(|other| other.capability.covers(grant.capability) && lasts(&other))
        };
        let Some(end) = grants
            .clone()
            .find(|grant| !is_covered(grant))
            .map(|grant| grant.expires_at)
        else {
            return;
        };
        let verb = if now < end { "ends" } else { "expired" };
        if self.warned.replace(verb) != Some(verb) {
            let (source, end) = (&self.source, times::utc(end.as_millis()));
            let next = "ask its issuer for a new one, and replace the file";
            let text = format_args!("warning: a grant in {source} {verb} at {end}. {next}");
            self.log.warn(Subject::Grant, text);
        }
    }

    /// Whether the distributor extends grants, or has yet to say.
    fn may_be_extended(&self) -> bool {
        let status = self.client.with(|client, _| client.group(self.group.0));
        status.is_none_or(|status| {
            status.failed != Some(UnopenedReason::NotAuthorized)
                && (status.policy.is_none() || status.extends_grants)
        })
    }
}

fn join(client: &ClientRef, group: &Group, grants: &[Vec<u8>]) -> Result<GroupId, Refusal> {
    let group = group.clone().token(Token::new(grants.concat()));
    let joined = client.with(|client, now| client.join_group(now, group));
    joined.map_err(|refused| refused.reason)
}
