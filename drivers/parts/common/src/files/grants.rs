//! Reads a member's grants from a file or an invitation, and selects those that it shows to the
//! distributor (key server) to get the keys of encrypted topics.
//!
//! A *grant* is a signed permission to get a group's keys from the *distributor*. A *pass* lets a
//! node that is no member read for a short time. Its holder shows it together with the grants of
//! the *inviter*, the member that has signed it. An *invitation* is the JSON text with which a node
//! joins, and carries its grants or its pass.
//!
//! The distributor may *extend* some grants: it accepts them after their expiry, as long as their
//! node is still a member.

use std::fmt;
use std::path::PathBuf;

use tidings::grant::Grant;
use tidings::pass::Pass;
use tidings::{NodeId, WallMs};

use crate::formats::{FileError, signedfile};

/// The source of a member's grants.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum GrantSource {
    /// A grant file, which may be replaced while the node runs.
    File(PathBuf),
    /// The grants of an invitation.
    Invitation(Vec<Vec<u8>>),
    /// The pass of an invitation, and the grants of its inviter.
    Pass(Box<Pass>, Vec<Vec<u8>>),
}

impl GrantSource {
    /// Returns the grants that `node` may be able to use now. Only the distributor knows whether it
    /// extends an expired one. If there is a pass, it is the first item of the list.
    pub(crate) fn usable(&self, node: NodeId, now: WallMs) -> Result<Vec<Vec<u8>>, FileError> {
        self.select(node, now, true)
    }

    /// Checks that `node` has a grant that is valid now, without an extension by the distributor.
    ///
    /// # Errors
    /// No grant is valid now, or too many are. It also fails if the file cannot be read, or if the
    /// pass is for another node or is not valid now.
    pub fn check_unexpired(&self, node: NodeId, now: WallMs) -> Result<(), FileError> {
        self.select(node, now, false).map(drop)
    }

    /// Whether any of its grants is for `node`, even one that is not valid now. This is false for
    /// the holder of a pass, because the grants are the inviter's.
    pub(crate) fn names(&self, node: NodeId) -> bool {
        let is_own = |bytes: &Vec<u8>| {
            Grant::decode_unverified(bytes).is_ok_and(|grant| grant.audience == node)
        };
        self.read().is_ok_and(|all| all.iter().any(is_own))
    }

    /// Returns all its grants, unchecked.
    pub(crate) fn read(&self) -> Result<Vec<Vec<u8>>, FileError> {
        match self {
            Self::File(file) => signedfile::read(file, signedfile::GRANT),
            Self::Invitation(grants) | Self::Pass(_, grants) => Ok(grants.clone()),
        }
    }

    fn select(
        &self,
        node: NodeId,
        now: WallMs,
        may_extend: bool,
    ) -> Result<Vec<Vec<u8>>, FileError> {
        let all = self.read()?;
        let select = |node| signedfile::select_grants(&all, node, now, may_extend);
        let grants = match self {
            Self::Pass(pass, _) => check_pass(pass, node, now)
                .and_then(|()| select(pass.inviter()))
                .map(|grants| [vec![pass.as_bytes().to_vec()], grants].concat()),
            _ => select(node),
        };
        grants.map_err(|why| FileError::new(format!("cannot use {self}: {why}")))
    }
}

fn check_pass(pass: &Pass, node: NodeId, now: WallMs) -> Result<(), String> {
    match pass.contents().node {
        holder if holder == node => pass.check_time(now).map_err(|error| error.to_string()),
        holder => Err(format!(
            "the pass is for node {holder}. use that node's key"
        )),
    }
}

impl fmt::Display for GrantSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(file) => file.display().fmt(f),
            Self::Invitation(_) | Self::Pass(..) => f.write_str("the invitation"),
        }
    }
}
