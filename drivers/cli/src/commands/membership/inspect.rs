//! `tidings record list` and `show`: print membership records and *grants* (permissions to fetch
//! encryption keys) as text or JSON, so that an operator can see what has been issued.

use std::ops::Range;
use std::path::Path;

use serde_json::{Value, json};
use tidings::WallMs;
use tidings::code::RecordRefusal;
use tidings::crypto::Profile;
use tidings::grant::{Capability, Grant};
use tidings::internal::issuer::Issued;
use tidings::record::{Record, RecordError, Statement, Subject, Term};

use super::issuer::Issuer;
use super::terms::Terms;
use crate::files::signedfile;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::values::names::shown;

/// A description in both forms.
type Row = (String, Value);

pub(super) fn print_records(records: &[Record], as_json: bool) -> Result<Exit, Failure> {
    print_rows(records.iter().map(record_row), as_json)
}

/// Runs `tidings record list`.
pub(super) fn list(issuer: &Issuer, as_json: bool) -> Result<Exit, Failure> {
    let row = |Issued { record, renew, .. }| {
        let (text, mut json) = record_row(&record);
        json["renewable"] = Value::Bool(renew);
        (text + if renew { ", renewable" } else { "" }, json)
    };
    let mut rows: Vec<Row> = issuer.issued()?.into_values().map(row).collect();
    rows.sort_by(|a, b| a.0.cmp(&b.0));
    print_rows(rows, as_json)
}

/// Runs `tidings record list --terms`.
pub(super) fn list_terms(issuer: &Issuer, as_json: bool) -> Result<Exit, Failure> {
    let terms = Terms::new(issuer).all()?.into_values();
    let mut rows: Vec<Row> = terms.map(|term| record_row(&term.record)).collect();
    rows.sort_by(|a, b| a.0.cmp(&b.0));
    print_rows(rows, as_json)
}

/// Runs `tidings record list --grants`. The grant that ends first comes first.
pub(super) fn list_grants(issuer: &Issuer, as_json: bool) -> Result<Exit, Failure> {
    let grants = issuer.grants()?;
    let mut rows: Vec<Row> = grants
        .iter()
        .filter_map(|bytes| grant_row(bytes).ok())
        .collect();
    rows.sort_by_key(|(_, json)| json["expires_at"].as_u64());
    print_rows(rows, as_json)
}

/// Runs `tidings record show`.
pub(super) fn show(file: &Path, as_json: bool) -> Result<Exit, Failure> {
    let objects = signedfile::read_tagged(file, &[signedfile::RECORD, signedfile::GRANT])?;
    let mut rows = Vec::new();
    for ((tag, bytes), number) in objects.iter().zip(1..) {
        let (text, json) = match *tag {
            signedfile::GRANT => grant_row(bytes).map_err(|error| {
                Failure::usage(format!(
                    "cannot use grant {number} of {}: {error}",
                    file.display()
                ))
            })?,
            _ => record_row(&verify(file, number, bytes)?),
        };
        let signer = json["signer"].as_str().unwrap_or_default();
        rows.push((format!("{text}, signed by {signer}"), json));
    }
    print_rows(rows, as_json)
}

/// Verifies the record with this `number` in `file`.
pub(super) fn verify(file: &Path, number: usize, bytes: &[u8]) -> Result<Record, Failure> {
    Record::verify(Profile::ED25519, bytes).map_err(|reason| {
        let error = RecordError::Refused(reason);
        Failure::usage(format!(
            "cannot use record {number} of {}: {error}",
            file.display()
        ))
    })
}

pub(super) fn name(subject: &Subject) -> String {
    match subject {
        Subject::Member(node) => format!("member {node}"),
        Subject::Directory(org) => format!("organisation {org}"),
        Subject::Delegation(org, node) => format!("delegate {node} of {org}"),
        Subject::Term(node) => format!("term of {node}"),
        _ => format!("a distributor of {}", subject.org().unwrap_or_default()),
    }
}

/// One line that is safe to print on a terminal.
pub(super) fn describe(record: &Record) -> String {
    format::printable(&record_row(record).0)
}

fn record_row(record: &Record) -> Row {
    let subject = record.statement().subject();
    let (state, when) = match record.check_time(WallMs::new(format::now())) {
        _ if record.is_tombstone() => ("revoked", dated("revoked at", record.issued_at())),
        Ok(()) => ("valid", dated("valid until", record.expires_at())),
        Err(RecordRefusal::Expired) => ("expired", dated("expired at", record.expires_at())),
        Err(_) => (
            "not_yet_valid",
            dated("not valid before", record.issued_at()),
        ),
    };
    let mut json = json!({
        "type": subject.type_name(),
        "state": state,
        "realm": record.realm().to_string(),
        "org": subject.org(),
        "node": subject.node().map(|node| node.to_string()),
        "signer": record.signer().to_string(),
        "version": record.version(),
        "issued_at": record.issued_at().as_millis(),
        "expires_at": record.expires_at().as_millis(),
    });
    let mut what = name(&subject);
    match record.statement() {
        Statement::Directory { org_key, .. } => {
            json["org_key"] = org_key.to_string().into();
            what += &format!(" with key {org_key}");
        }
        Statement::Delegation { distributor, .. } => {
            json["distributor"] = Value::Bool(*distributor);
            what += if *distributor { " (distributor)" } else { "" };
        }
        Statement::Advertisement { org, .. } => {
            json["node"] = record.signer_node().to_string().into();
            what = format!("distributor {} of {org}", record.signer_node());
        }
        Statement::Term(term) => {
            let ends = |span: &Range<WallMs>| [span.start, span.end].map(WallMs::as_millis);
            json["name"] = json!(term.name);
            json["lasting"] = term.lasting.into();
            json["spans"] = json!(Vec::from_iter(term.spans.iter().map(ends)));
            json["stolen_at"] = json!(term.stolen_at.map(WallMs::as_millis));
            what += &format!(" ({})", term_text(term));
        }
        _ => {}
    }
    (format!("{what}: {when}"), json)
}

fn term_text(term: &Term) -> String {
    let spans = term.spans.iter();
    let spans =
        spans.map(|span| format!("{} {}", dated("from", span.start), dated("to", span.end)));
    let name = term.name.as_deref().map(|name| shown(name).into_owned());
    let theft = term.stolen_at.map(|at| dated("stolen since", at));
    Vec::from_iter(name.into_iter().chain(spans).chain(theft)).join(", ")
}

fn grant_row(bytes: &[u8]) -> Result<Row, tidings::grant::GrantError> {
    // Verifying at the grant's start lets an expired grant be described too.
    let grant = Grant::decode_unverified(bytes)?;
    let root = Grant::verify(bytes, Profile::ED25519, grant.not_before)?.root;
    let current = Grant::verify(bytes, Profile::ED25519, WallMs::new(format::now()));
    let state = current.map_or_else(|error| error.text(), |_| "valid");
    let (kind, scope) = match grant.capability {
        Capability::GroupKeys { org } => ("org", org),
        Capability::Subscribe { prefix } => ("prefix", prefix),
        _ => ("capability", "unknown"),
    };
    let json = json!({
        "type": "grant",
        "state": state,
        "realm": grant.realm.to_string(),
        kind: scope,
        "node": grant.audience.to_string(),
        "signer": root.to_string(),
        "issued_at": grant.not_before.as_millis(),
        "expires_at": grant.expires_at.as_millis(),
    });
    let end = dated("ends at", grant.expires_at);
    Ok((
        format!(
            "grant to {} for {kind} {scope}: {state}, {end}",
            grant.audience
        ),
        json,
    ))
}

fn dated(label: &str, time: WallMs) -> String {
    format!("{label} {}", format::utc(time.as_millis()))
}

fn print_rows(rows: impl IntoIterator<Item = Row>, as_json: bool) -> Result<Exit, Failure> {
    let line = |(text, json): Row| match as_json {
        true => format!("{json}\n"),
        false => format::printable(&text) + "\n",
    };
    print(&rows.into_iter().map(line).collect::<String>())
}
