//! Runs the test vectors in `passes.json`. A *pass* is a short-lived permission to read, which a
//! member signs for a client that is not a member.
//!
//! The vectors check the format of a pass, the record that entitles a member to sign passes, and
//! what a real station (server) allows a client that shows one.

use serde_json::{Value, json};
use tidings::WallMs;
use tidings::crypto::Profile;
use tidings::pass::{Pass, segment};

use super::{permissions, terms};
use crate::entry::{Fields, Result, refused, without_nulls};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    match entry.text("kind")? {
        "pass" => read(&entry.bytes("hex")?, WallMs::new(entry.int("now")?)),
        "request" => permissions::run(entry),
        "segment" => Ok(json!({ "segment": segment(entry.text("text")?) })),
        _ => terms::run(entry),
    }
}

fn read(object: &[u8], now: WallMs) -> Result<Value> {
    let pass = Pass::verify(Profile::ED25519, object)
        .and_then(|pass| pass.check_time(now).map(|()| pass))
        .map_err(|error| refused(error.text()))?;
    let it = pass.contents();
    Ok(without_nulls(json!({
        "name": it.name, "node": it.node.to_string(), "read": it.read,
        "realm": it.realm.to_string(), "since": it.since.map(WallMs::as_millis),
        "issued_at": it.issued_at.as_millis(), "expires_at": it.expires_at.as_millis(),
        "inviter": pass.inviter().to_string(),
    })))
}
