//! Runs the test vectors for the protocol's two JSON formats.
//!
//! `invitations.json` checks reading an *invitation*, which holds what a client needs to join a
//! private namespace of topics. `exports.json` checks verifying an *export*, a file of signed
//! publications.

use serde_json::{Value, json};
use tidings::internal::invitation::Invitation;
use tidings::keyring::KeyPeriod;
use tidings::{KeyId, NodeId, RealmId, WallMs};
use tidings_json::{GroupKeys, Verifier};

use crate::entry::{Fields, Result, hex, refused};

pub(crate) fn invitation(entry: &Value) -> Result<Value> {
    let read = Invitation::parse(entry.text("text")?).map_err(|_| refused("invalid"))?;
    let pair = |(realm, key): &(RealmId, KeyId)| [hex(realm.as_bytes()), hex(key.as_bytes())];
    Ok(json!({
        "stations": read.stations,
        "websocket": read.websocket,
        "trust": Vec::from_iter(read.trust.iter().map(pair)),
        "group": read.group,
        "grants": Vec::from_iter(read.grants.iter().map(|grant| hex(grant))),
        "node": read.key().map(|key| hex(key.node_id().as_bytes())),
        "inviter": read.inviter,
        "pass": read.pass.as_ref().map(|pass| hex(pass.as_bytes())),
    }))
}

pub(crate) fn export(entry: &Value) -> Result<Value> {
    let mut verifier = Verifier::new().any_publisher();
    if let Some(trust) = entry.get("trust") {
        let (realm, key) = (trust.array("realm")?, trust.array("key")?);
        verifier = verifier.trust(RealmId::new(realm), KeyId::new(key));
        if !entry.has("publisher") {
            verifier = verifier.invited();
        }
    }
    if let Some(period) = entry.get("period") {
        let (id, key) = (period.array("id")?, period.array("key")?);
        verifier = verifier.keys(OnePeriod { id, key });
    }
    if entry.has("publisher") {
        verifier = verifier.publishers([NodeId::new(entry.array("publisher")?)]);
    }
    if entry.has("last") {
        verifier = verifier.last();
    }
    if let Some(demand) = entry.get("complete") {
        verifier = verifier
            .complete_until(WallMs::new(demand.int("until")?))
            .require(NodeId::new(demand.array("publisher")?));
    }
    let lines = entry.list("lines")?.iter().map(Value::as_str);
    let text = lines
        .collect::<Option<Vec<_>>>()
        .ok_or("a line is no text")?
        .join("\n");
    let report = verifier
        .verify(text.as_bytes())
        .map_err(|_| refused("invalid"))?;
    Ok(json!({ "facts": report.facts, "repeated": report.repeated }))
}

struct OnePeriod {
    id: [u8; 8],
    key: [u8; 32],
}

impl GroupKeys for OnePeriod {
    fn period(&self, _: RealmId, _: &str, id: [u8; 8], date: WallMs) -> Option<KeyPeriod> {
        (id == self.id).then(|| KeyPeriod::new(id, self.key, date, date.saturating_add(1)))
    }

    fn requires_seal(&self, _: RealmId, _: &str) -> bool {
        false
    }
}
