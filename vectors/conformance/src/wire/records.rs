//! Runs the test vectors in `records.json`, which check *records*, the signed statements about who
//! is a member. They cover whether a record is valid, under which lookup key it is stored, and
//! which of two records replaces the other.

use serde_json::{Value, json};
use tidings::WallMs;
use tidings::crypto::Profile;
use tidings::record::{Record, Statement, Term};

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
            // A renewal keeps the version, so with the original dates it is the same record. The
            // vectors are signed with fixed test keys, which `key_of` knows.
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

/// The entry's `records`, which set up a trace. An invalid one fails the entry instead of counting
/// as a refusal.
pub(crate) fn listed(entry: &Value) -> Result<Vec<Record>> {
    let read = |record: &Value| {
        let bytes = base16ct::mixed::decode_vec(record.as_str().ok_or("a record must be hex")?)?;
        Ok(Record::verify(Profile::ED25519, &bytes)?)
    };
    entry.list("records")?.iter().map(read).collect()
}

pub(crate) fn verify(bytes: &[u8]) -> Result<Record> {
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
        Statement::Term(term) => add_term(&mut out, term),
        Statement::Tombstone(_) => {
            out["type"] = "tombstone".into();
            out["withdraws"] = subject.type_name().into();
        }
        other => return unknown("statement", other),
    }
    Ok(out)
}

/// Adds the keys that only a term has. A term states a node's past and present memberships.
pub(crate) fn add_term(out: &mut Value, term: &Term) {
    let ends = term.spans.iter().flat_map(|span| [span.start, span.end]);
    out["spans"] = ends.map(WallMs::as_millis).collect();
    out["name"] = term.name.as_deref().into();
    // As on the wire, `lasting` is either 1 or absent.
    out["lasting"] = term.lasting.then_some(1).into();
    out["stolen_at"] = term.stolen_at.map(WallMs::as_millis).into();
    if let Some(inviter) = &term.inviter {
        (out["group"], out["filters"]) = (inviter.group().into(), inviter.filters().into());
    }
    *out = without_nulls(out.take());
}
