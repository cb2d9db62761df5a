//! Runs the test vectors in `derived_keys.json`, which check the encryption key that a key service
//! (*distributor*) derives from its secret for a group of topics and a period of time. Distributors
//! that share a secret must hand out the same keys.

use serde_json::{Value, json};
use tidings::code::SealPolicy;
use tidings::distributor::DistributorSecret;
use tidings::{Duration, RealmId, WallMs, keyring};

use crate::entry::{Fields, Result, hex, refused};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let rotation = Duration::from_millis(entry.int("rotation")?);
    let secret = DistributorSecret::new(&entry.array("secret")?, rotation)
        .map_err(|error| refused(error.setting))?;
    let (realm, prefix) = (RealmId::new(entry.array("realm")?), entry.text("prefix")?);
    let now = WallMs::new(entry.int("now")?);
    let period = secret.period_at((realm, prefix), entry.flag("restricted")?, now);
    let (id, issued_at) = (hex(period.key().id()), period.issued_at.as_millis());
    let mut answer = Vec::new();
    keyring::write_answer(SealPolicy::Required, prefix, &[period], &mut answer);
    Ok(json!({ "id": id, "issued_at": issued_at, "answer": hex(&answer) }))
}
