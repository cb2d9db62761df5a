//! Joins a group with the grants of a file, and follows that file.

use std::path::PathBuf;
use std::sync::PoisonError;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use tidings::grant::Grant;
use tidings::{Group, GroupId, NodeId, Refusal, Token, WallMs};

use super::{Driver, Log, Subject};
use crate::files::FileError;
use crate::formats::{signedfile, times};
use crate::{ClientRef, Clock, NodeError, StartError};

const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

type Grants = Vec<Vec<u8>>;

/// Joins `group` with the grants in `file`. A thread loads the file again when it changes, and
/// warns when a grant ends soon.
///
/// # Errors
/// The file has no valid grant for the node, or the node refuses the group.
pub fn join_with_grants(
    node: &impl Driver,
    group: Group,
    file: PathBuf,
) -> Result<GroupId, NodeError> {
    let mut grant_file = GrantFile {
        client: node.detached(),
        node: node.poll_client(|client, _| client.id()),
        log: node.context().log,
        group,
        file,
        has_warned: false,
    };
    let grants = grant_file.read()?;
    grant_file.warn_of_end(&grants);
    let id = grant_file.join(&grants).map_err(NodeError::Refused)?;
    // A pipe cannot be read twice.
    if grant_file.file.is_file() {
        let (keep, stop) = channel();
        let thread = std::thread::Builder::new().name("tidings-grants".to_owned());
        let spawned = thread.spawn(move || grant_file.follow(grants, &stop));
        spawned.map_err(|error| StartError::Io { kind: error.kind() })?;
        let reloaders = node.context().reloaders.lock();
        reloaders.unwrap_or_else(PoisonError::into_inner).push(keep);
    }
    Ok(id)
}

struct GrantFile {
    client: ClientRef,
    node: NodeId,
    log: Log,
    group: Group,
    file: PathBuf,
    has_warned: bool,
}

impl GrantFile {
    /// Runs until the node has closed. An unusable file leaves the previous grants in use.
    fn follow(mut self, grants: Grants, stop: &Receiver<()>) {
        let mut last = Ok(grants);
        while stop.recv_timeout(RELOAD_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let read = self.read();
            match &read {
                _ if read == last => {}
                Ok(grants) if self.join(grants).is_err() => return,
                Ok(_) => {
                    let text = format_args!("loaded the new {}", self.file.display());
                    self.log.info(Subject::Grant, text);
                    self.has_warned = false;
                }
                Err(error) => self.log.warn(Subject::Grant, format_args!("{error}")),
            }
            if let Ok(grants) = &read {
                self.warn_of_end(grants);
            }
            last = read;
        }
    }

    fn read(&self) -> Result<Grants, FileError> {
        signedfile::read_grants(&self.file, self.node, wall())
    }

    fn join(&self, grants: &Grants) -> Result<GroupId, Refusal> {
        let group = self.group.clone().token(Token::new(grants.concat()));
        let joined = self
            .client
            .with(|client, now| client.join_group(now, group));
        joined.map_err(|refused| refused.reason)
    }

    /// Warns once if a grant ends soon and no other outlasts it.
    fn warn_of_end(&mut self, grants: &Grants) {
        let (now, all) = (wall(), grants.iter());
        let grants = all.filter_map(|bytes| Grant::decode_unverified(bytes).ok());
        let lasts = |grant: &Grant<'_>| {
            grants.clone().any(|other| {
                other.capability.covers(grant.capability) && !signedfile::is_ending(&other, now)
            })
        };
        if let Some(grant) = grants.clone().find(|grant| !lasts(grant))
            && !std::mem::replace(&mut self.has_warned, true)
        {
            let (file, end) = (
                self.file.display(),
                times::utc(grant.expires_at.as_millis()),
            );
            let next = "ask its issuer for a new one, and replace the file";
            let text = format_args!("warning: a grant in {file} ends at {end}. {next}");
            self.log.warn(Subject::Grant, text);
        }
    }
}

fn wall() -> WallMs {
    Clock::start().now().wall
}
