//! Runs the test vectors in `grants.json`, which check the verification of *grants*: signed
//! permissions to fetch the keys of encrypted topics. A grant can be passed on, so the vectors
//! include chains of them.

use serde_json::{Value, json};
use tidings::WallMs;
use tidings::crypto::Profile;
use tidings::grant::{Capability, Grant};
use tidings::wire::Object;

use crate::entry::{Fields, Result, ensure, key_of, refused, unknown};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let (bytes, now) = (entry.bytes("hex")?, WallMs::new(entry.int("now")?));
    let verified =
        Grant::verify(&bytes, Profile::ED25519, now).map_err(|error| refused(error.text()))?;
    let grant = verified.grant;
    let issuer = Object::parse(&bytes)?.decode_key(Profile::ED25519)?;
    let again = grant.sign(&key_of(issuer.node_id())?)?;
    ensure!(again == bytes, "signing again gives different bytes");
    let (can, with) = match grant.capability {
        Capability::GroupKeys { org } => ("group_keys", org),
        Capability::Subscribe { prefix } => ("subscribe", prefix),
        other => return unknown("capability", other),
    };
    Ok(json!({
        "can": can,
        "with": with,
        "depth": grant.depth,
        "realm": grant.realm.to_string(),
        "audience": grant.audience.to_string(),
        "not_before": grant.not_before.as_millis(),
        "expires_at": grant.expires_at.as_millis(),
        "root": verified.root.to_string(),
        "delegators": Value::from_iter(verified.delegators.iter().map(ToString::to_string)),
    }))
}
