//! Text files of records and grants.
//!
//! Each line has a tag, a space and one signed object in hex. Blank lines and lines that start with
//! `#` are ignored, so files can be concatenated and annotated.

use std::path::Path;

use tidings::WallMs;
use tidings::grant::Grant;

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
    let text =
        textfile::read(file, MAX_BYTES).map_err(|error| refuse(&textfile::describe(&error)))?;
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

/// Whether `grant` is in the last quarter of its life.
pub fn is_ending(grant: &Grant<'_>, now: WallMs) -> bool {
    let life = grant.expires_at.since(grant.not_before);
    (1..=life / 4).contains(&grant.expires_at.since(now))
}
