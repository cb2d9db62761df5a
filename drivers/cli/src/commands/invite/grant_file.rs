//! The grant file of an invited member.

use std::path::Path;
use std::time::Duration;

use tidings::crypto::Profile;
use tidings::grant::{Capability, Grant, MAX_LIFE_MS};
use tidings::{NodeId, WallMs};

use crate::commands::membership;
use crate::commands::up::folder::Realm;
use crate::files::signedfile;
use crate::terminal::exit::Failure;
use crate::terminal::format;

/// Returns a new grant for the organisation's keys, and the member's other grants that still hold.
///
/// Those come from the old file and from the realm's list, because the operator may have no copy
/// of the file that this one replaces. A guest's grant has its `life`, and needs no warning.
pub(super) fn text(
    realm: &Realm,
    old: Option<&Path>,
    node: NodeId,
    life: Option<Duration>,
) -> Result<String, Failure> {
    let old = old.and_then(|file| signedfile::read(file, signedfile::GRANT).ok());
    let mut known = old.unwrap_or_default();
    known.extend(realm.issuer.grants()?);
    let (own, now) = (
        Capability::GroupKeys { org: realm.org() },
        WallMs::new(format::now()),
    );
    let valid = known.iter().filter_map(|bytes| {
        let grant = Grant::verify(bytes, Profile::ED25519, now).ok()?.grant;
        (grant.audience == node).then_some((grant, bytes))
    });
    let mut valid = Vec::from_iter(valid);
    valid.sort_by_key(|(grant, _)| std::cmp::Reverse(grant.expires_at));

    let full = Duration::from_millis(MAX_LIFE_MS);
    let grant = membership::sign_grant(&realm.org_issuer, own, node, life.unwrap_or(full))?;
    if life.is_none() {
        membership::list_grant(&realm.org_issuer, &grant);
    }
    let mut text = signedfile::line(signedfile::GRANT, &grant);
    let mut written = vec![(realm.issuer.realm(), own)];
    for (grant, bytes) in valid {
        if !written.contains(&(grant.realm, grant.capability)) {
            written.push((grant.realm, grant.capability));
            text += &signedfile::line(signedfile::GRANT, bytes);
        }
    }
    Ok(text)
}
