//! Makes the grant file that an invited member needs in order to fetch encryption keys.
//!
//! A *grant* is a signed permission. The file has a new grant for the organisation's keys, and the
//! member's other valid grants, which replacing the file would otherwise lose. The operator keeps a
//! list of the new grants, so that `up` can warn before one ends. It omits those of *guests*, whose
//! invitations are meant to end.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tidings::NodeId;
use tidings::crypto::Profile;
use tidings::grant::{Capability, Grant, MAX_LIFE_MS};

use crate::commands::membership;
use crate::commands::up::issuers::Realm;
use crate::files::signedfile;
use crate::terminal::exit::Failure;

/// Signs and lists the grant of one member, and returns the text of its file.
pub(super) fn text(
    realm: &Realm,
    old: Option<&Path>,
    node: NodeId,
    life: Option<Duration>,
) -> Result<String, Failure> {
    let files = GrantFiles::new(realm, life)?;
    let GrantFile { text, grant } = files.sign(old, node)?;
    files.list(&[grant]);
    Ok(text)
}

/// Makes the grant files of a realm's members.
pub(super) struct GrantFiles<'a> {
    realm: &'a Realm,
    /// The life of a guest's grant.
    life: Option<Duration>,
    /// The grants that the realm's key has given to each node.
    listed: BTreeMap<NodeId, Vec<Vec<u8>>>,
}

pub(super) struct GrantFile {
    pub(super) text: String,
    /// The new grant in that text.
    pub(super) grant: Vec<u8>,
}

impl<'a> GrantFiles<'a> {
    pub(super) fn new(realm: &'a Realm, life: Option<Duration>) -> Result<Self, Failure> {
        let mut listed = BTreeMap::<_, Vec<_>>::new();
        for bytes in realm.issuer.grants()? {
            if let Ok(Grant { audience, .. }) = Grant::decode_unverified(&bytes) {
                listed.entry(audience).or_default().push(bytes);
            }
        }
        Ok(Self {
            realm,
            life,
            listed,
        })
    }

    /// Signs a grant for the organisation's keys, and adds the member's other valid grants.
    ///
    /// Those come from the old file and from the realm's list, because the operator may have no
    /// copy of the file that this one replaces.
    pub(super) fn sign(&self, old: Option<&Path>, node: NodeId) -> Result<GrantFile, Failure> {
        let (realm, now) = (self.realm, membership::now());
        let old = old.and_then(|file| signedfile::read(file, signedfile::GRANT).ok());
        let known = old.iter().chain(self.listed.get(&node)).flatten();
        let mut valid = Vec::from_iter(known.filter_map(|bytes| {
            let grant = Grant::verify(bytes, Profile::ED25519, now).ok()?.grant;
            (grant.audience == node).then_some((grant, bytes))
        }));
        valid.sort_by_key(|(grant, _)| std::cmp::Reverse(grant.expires_at));

        let own = Capability::GroupKeys { org: realm.org() };
        let life = self.life.unwrap_or(Duration::from_millis(MAX_LIFE_MS));
        let grant = membership::sign_grant(&realm.org_issuer, own, node, life)?;
        let mut text = signedfile::line(signedfile::GRANT, &grant);
        let mut written = vec![(realm.issuer.realm(), own)];
        for (grant, bytes) in valid {
            if !written.contains(&(grant.realm, grant.capability)) {
                written.push((grant.realm, grant.capability));
                text += &signedfile::line(signedfile::GRANT, bytes);
            }
        }
        Ok(GrantFile { text, grant })
    }

    /// Lists new grants, so that the renewal warns of their ends. Those of guests need no warning.
    pub(super) fn list(&self, grants: &[Vec<u8>]) {
        if self.life.is_none() {
            membership::list_grants(&self.realm.org_issuer, grants);
        }
    }
}
