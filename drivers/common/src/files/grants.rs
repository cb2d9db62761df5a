//! Where a member's grants come from, and which of them it shows to the distributor.

use std::fmt;
use std::path::PathBuf;

use tidings::crypto::Profile;
use tidings::grant::{Grant, GrantError, MAX_GRANTS};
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
}

impl GrantSource {
    /// Returns the grants that `node` may be able to use now.
    ///
    /// Only the distributor knows whether it extends a grant. So the result has an expired one
    /// that is extendable, unless a valid one permits the same.
    pub(crate) fn usable(&self, node: NodeId, now: WallMs) -> Result<Vec<Vec<u8>>, FileError> {
        let (all, mut why) = (self.read()?, String::new());
        let mut usable = Vec::new();
        for bytes in &all {
            match Grant::verify_extended(bytes, Profile::ED25519, now).map(|chain| chain.grant) {
                Ok(grant) if grant.audience == node => usable.push((grant, bytes)),
                Ok(Grant { audience, .. }) => {
                    why = format!("the grant is for node {audience}. use that node's --key");
                }
                Err(error) => why = error.to_string(),
            }
        }
        let (mut grants, expired): (Vec<_>, Vec<_>) = usable
            .into_iter()
            .partition(|(grant, _)| now < grant.expires_at);
        for (grant, bytes) in expired.into_iter().rev() {
            let mut scopes = grants.iter().map(|(own, _)| (own.realm, own.capability));
            if grants.len() < MAX_GRANTS && scopes.all(|own| own != (grant.realm, grant.capability))
            {
                grants.push((grant, bytes));
            }
        }
        match grants.len() {
            0 => Err(self.refuse(why)),
            1..=MAX_GRANTS => Ok(grants.into_iter().map(|(_, bytes)| bytes.clone()).collect()),
            count => Err(self.refuse(format_args!(
                "it has {count} valid grants for this node. keep at most {MAX_GRANTS}"
            ))),
        }
    }

    /// Fails if `node` depends on the distributor to extend its grants.
    ///
    /// # Errors
    /// No grant for `node` is valid now.
    pub fn check_unexpired(&self, node: NodeId, now: WallMs) -> Result<(), FileError> {
        let is_valid = |bytes: &Vec<u8>| Grant::verify(bytes, Profile::ED25519, now).is_ok();
        let has_valid = self.usable(node, now)?.iter().any(is_valid);
        has_valid
            .then_some(())
            .ok_or_else(|| self.refuse(GrantError::Expired))
    }

    fn read(&self) -> Result<Vec<Vec<u8>>, FileError> {
        match self {
            Self::File(file) => signedfile::read(file, signedfile::GRANT),
            Self::Invitation(grants) => Ok(grants.clone()),
        }
    }

    fn refuse(&self, why: impl fmt::Display) -> FileError {
        FileError::new(format!("cannot use {self}: {why}"))
    }
}

impl fmt::Display for GrantSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(file) => file.display().fmt(f),
            Self::Invitation(_) => f.write_str("the invitation"),
        }
    }
}
