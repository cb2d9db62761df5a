//! Reads and formats the text files in which operators pass on signed objects: *records*, which are
//! statements about membership, and *grants*, which entitle a member to decryption keys. It also
//! selects the grants that are valid for a node now.
//!
//! Each line has a tag, a space and one signed object in hex. Blank lines and lines that start with
//! `#` are ignored, so files can be concatenated and annotated.

use std::path::Path;

use tidings::crypto::Profile;
use tidings::grant::{Grant, MAX_GRANTS};
use tidings::{NodeId, WallMs};

use super::{FileError, textfile};

pub const RECORD: &str = "tidings-record-v1";
pub const GRANT: &str = "tidings-grant-v1";

const MAX_BYTES: u64 = 64 << 20;

/// Formats one object as a line.
pub fn line(tag: &str, object: &[u8]) -> String {
    format!("{tag} {}\n", base16ct::lower::encode_string(object))
}

/// Reads a file whose objects all have this tag.
pub fn read(file: &Path, tag: &'static str) -> Result<Vec<Vec<u8>>, FileError> {
    let objects = read_tagged(file, &[tag])?;
    Ok(objects.into_iter().map(|(_, object)| object).collect())
}

/// Reads a file with at least one object. Each must have one of `tags`.
pub fn read_tagged(
    file: &Path,
    tags: &[&'static str],
) -> Result<Vec<(&'static str, Vec<u8>)>, FileError> {
    let refuse = |why: &str| FileError::new(format!("cannot use {}: {why}", file.display()));
    let text = textfile::read(file, MAX_BYTES)
        .map_err(|error| refuse(&textfile::describe(&error)).caused_by(error.kind()))?;
    let mut objects = Vec::new();
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (tag, digits) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let tag = tags.iter().find(|known| **known == tag).ok_or_else(|| {
            let tags = tags.join(" or ");
            refuse(&format!(
                "line {number} does not start with {tags}. check that it is the right file"
            ))
        })?;
        let object = base16ct::mixed::decode_vec(digits.trim()).map_err(|_| {
            refuse(&format!(
                "line {number} was truncated or edited. copy it again"
            ))
        })?;
        objects.push((*tag, object));
    }
    if objects.is_empty() {
        return Err(refuse("it is empty. ask the issuer for a new copy"));
    }
    Ok(objects)
}

/// Reads the grants that are valid for `node` now. Fails if there are none.
pub fn read_grants(file: &Path, node: NodeId, now: WallMs) -> Result<Vec<Vec<u8>>, FileError> {
    let grants = select_grants(&read(file, GRANT)?, node, now, false);
    grants.map_err(|why| FileError::new(format!("cannot use {}: {why}", file.display())))
}

/// Returns the grants that are valid for `node` now, or the reason why there are none.
///
/// With `may_extend`, an expired grant that is extendable counts too, unless a valid one permits
/// the same.
pub(crate) fn select_grants(
    all: &[Vec<u8>],
    node: NodeId,
    now: WallMs,
    may_extend: bool,
) -> Result<Vec<Vec<u8>>, String> {
    let (mut grants, mut expired, mut why) = (Vec::new(), Vec::new(), String::new());
    for bytes in all {
        let verified = match may_extend {
            true => Grant::verify_extended(bytes, Profile::ED25519, now),
            false => Grant::verify(bytes, Profile::ED25519, now),
        };
        match verified.map(|chain| chain.grant) {
            Ok(Grant { audience, .. }) if audience != node => {
                why = format!("the grant is for node {audience}. use that node's --key");
            }
            Ok(grant) if now < grant.expires_at => grants.push((grant, bytes)),
            Ok(grant) => expired.push((grant, bytes)),
            Err(error) => why = error.to_string(),
        }
    }
    for (grant, bytes) in expired.into_iter().rev() {
        let mut scopes = grants.iter().map(|(own, _)| (own.realm, own.capability));
        if grants.len() < MAX_GRANTS && scopes.all(|own| own != (grant.realm, grant.capability)) {
            grants.push((grant, bytes));
        }
    }
    match grants.len() {
        0 => Err(why),
        1..=MAX_GRANTS => Ok(grants.into_iter().map(|(_, bytes)| bytes.clone()).collect()),
        count => Err(format!(
            "it has {count} valid grants for this node. keep at most {MAX_GRANTS}"
        )),
    }
}

/// Whether `grant` is in the last quarter of its life.
pub fn is_ending(grant: &Grant<'_>, now: WallMs) -> bool {
    let life = grant.expires_at.since(grant.not_before);
    (1..=life / 4).contains(&grant.expires_at.since(now))
}
