//! `records`: verification, storage keys and precedence.

use serde_json::{Value, json};
use tidings::WallMs;
use tidings::crypto::Profile;
use tidings::record::{Record, Statement};

use crate::entry::{Fields, Result, ensure, hex, key_of, refused, unknown, without_nulls};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let record = verify(&entry.bytes("hex")?)?;
    match entry.text("kind")? {
        "precedence" => {
            let other = verify(&entry.bytes("other")?)?;
            Ok(json!({ "supersedes": record.supersedes(&other) }))
        }
        "verify" => {
            let live = record.check_time(WallMs::new(entry.int("now")?));
            live.map_err(|reason| refused(reason.text()))?;
            let mut draft = record.renewal(record.issued_at());
            draft.expires_at = record.expires_at();
            let again = draft.sign(&key_of(record.signer_node())?)?;
            ensure!(
                again.as_bytes() == record.as_bytes(),
                "signing again gives different bytes"
            );
            fields(&record)
        }
        other => unknown("kind", other),
    }
}

fn verify(bytes: &[u8]) -> Result<Record> {
    Record::verify(Profile::ED25519, bytes).map_err(|reason| refused(reason.text()))
}

fn fields(record: &Record) -> Result<Value> {
    let subject = record.statement().subject();
    let mut out = without_nulls(json!({
        "type": subject.type_name(),
        "org": subject.org(),
        "node": subject.node().map(|node| node.to_string()),
        "realm": record.realm().to_string(),
        "version": record.version(),
        "issued_at": record.issued_at().as_millis(),
        "expires_at": record.expires_at().as_millis(),
        "signer": record.signer().to_string(),
        "storage_key": hex(&record.key()),
    }));
    match record.statement() {
        Statement::Member { .. } => {}
        Statement::Directory { org_key, .. } => out["org_key"] = org_key.to_string().into(),
        Statement::Delegation { distributor, .. } => {
            out["role"] = ["publisher", "distributor"][usize::from(*distributor)].into();
        }
        Statement::Advertisement {
            directory,
            delegation,
            ..
        } => {
            out["directory"] = hex(directory.as_bytes()).into();
            out["delegation"] = hex(delegation.as_bytes()).into();
        }
        Statement::Tombstone(_) => {
            out["type"] = "tombstone".into();
            out["withdraws"] = subject.type_name().into();
        }
        other => return unknown("statement", other),
    }
    Ok(out)
}
