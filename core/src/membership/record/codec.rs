//! Encodes and decodes the part of a membership record that is to be signed, called `tbs`.
//!
//! It is a map in canonical CBOR, whose keys are sorted by length and then by their bytes. The
//! parser reads the fields in that order, and refuses any that does not belong to the record's
//! type. The decoder also checks the record's *life*, which is the time from its issue to its
//! expiry. The signature is checked elsewhere.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

use super::statement::TOMBSTONE_LIFE_MS;
use super::{Inviter, Record, RecordDraft, Statement, Subject, Term, parse_filters};
use crate::code::RecordRefusal;
use crate::crypto::Profile;
use crate::wire::NUMBER_LIMIT;
use crate::wire::cbor::{Fields, Strict, Writer};
use crate::{KeyId, NodeId, RealmId, WallMs, topic};

const MAX_ORG: usize = 255;
const TOMBSTONE: &str = "tombstone";
const PUBLISHER: &str = "publisher";
const DISTRIBUTOR: &str = "distributor";

pub(super) fn encode(draft: &RecordDraft, profile: Profile) -> Vec<u8> {
    enum Field<'a> {
        Text(&'a str),
        Bytes(&'a [u8]),
        Number(u64),
        Spans(&'a [Range<WallMs>]),
        Texts(&'a [String]),
    }
    use Field::{Bytes, Number, Spans, Text, Texts};

    let subject = draft.statement.subject();
    let (node, type_name) = (subject.node(), Text(subject.type_name()));
    let mut fields = Vec::from([
        ("alg", Text(profile.alg())),
        ("realm", Bytes(draft.realm.as_bytes())),
        ("version", Number(draft.version)),
        ("issued_at", Number(draft.issued_at.as_millis())),
    ]);
    fields.extend(subject.org().map(|org| ("org", Text(org))));
    fields.extend(node.as_ref().map(|node| ("node", Bytes(node.as_bytes()))));
    fields.extend(match draft.statement {
        Statement::Tombstone(_) => [("type", Text(TOMBSTONE)), ("withdraws", type_name)],
        _ => [
            ("type", type_name),
            ("expires_at", Number(draft.expires_at.as_millis())),
        ],
    });
    match &draft.statement {
        Statement::Member { .. } | Statement::Tombstone(_) => {}
        Statement::Directory { org_key, .. } => fields.push(("org_key", Bytes(org_key.as_bytes()))),
        Statement::Delegation { distributor, .. } => {
            let role = if *distributor { DISTRIBUTOR } else { PUBLISHER };
            fields.push(("role", Text(role)));
        }
        Statement::Advertisement {
            directory,
            delegation,
            ..
        } => {
            fields.push(("directory", Bytes(directory.as_bytes())));
            fields.push(("delegation", Bytes(delegation.as_bytes())));
        }
        Statement::Term(term) => {
            fields.push(("spans", Spans(&term.spans)));
            fields.extend(term.name.as_deref().map(|name| ("name", Text(name))));
            fields.extend(term.lasting.then_some(("lasting", Number(1))));
            let stolen_at = term.stolen_at.map(|at| Number(at.as_millis()));
            fields.extend(stolen_at.map(|at| ("stolen_at", at)));
            if let Some(inviter) = &term.inviter {
                fields.push(("group", Text(inviter.group())));
                fields.push(("filters", Texts(inviter.filters())));
            }
        }
    }
    fields.sort_unstable_by_key(|(name, _)| (name.len(), *name));

    let mut tbs = Vec::new();
    let writer = &mut Writer::new(&mut tbs);
    writer.map(fields.len());
    for (name, field) in fields {
        writer.text(name);
        match field {
            Text(text) => writer.text(text),
            Bytes(bytes) => writer.bytes(bytes),
            Number(number) => writer.unsigned(number),
            Texts(texts) => {
                let array = writer.array(texts.len());
                texts.iter().fold(array, |array, text| array.text(text))
            }
            Spans(spans) => {
                let ends = spans.iter().flat_map(|span| [span.start, span.end]);
                let array = writer.array(2 * spans.len());
                ends.fold(array, |array, end| array.unsigned(end.as_millis()))
            }
        };
    }
    tbs
}

/// Decodes `tbs` and checks its life. `open_carried` verifies the records in an advertisement.
pub(super) fn decode(
    tbs: &[u8],
    open_carried: &dyn Fn(&[u8]) -> Option<Record>,
) -> Result<RecordDraft, RecordRefusal> {
    let parsed = parse(tbs, open_carried).ok_or(RecordRefusal::Malformed)?;
    match parsed.expires_at.saturating_sub(parsed.issued_at) {
        0 => Err(RecordRefusal::WindowReversed),
        life if life > parsed.max_life_ms => Err(RecordRefusal::WindowTooLong),
        _ => Ok(RecordDraft {
            realm: parsed.realm,
            statement: parsed.statement.ok_or(RecordRefusal::UntrustedSigner)?,
            version: parsed.version,
            issued_at: WallMs::new(parsed.issued_at),
            expires_at: WallMs::new(parsed.expires_at),
        }),
    }
}

struct Parsed {
    realm: RealmId,
    /// `None` for an advertisement that carries an invalid record.
    statement: Option<Statement>,
    version: u64,
    issued_at: u64,
    expires_at: u64,
    max_life_ms: u64,
}

fn parse(tbs: &[u8], open_carried: &dyn Fn(&[u8]) -> Option<Record>) -> Option<Parsed> {
    let number = |value: &mut Strict<'_>| value.uint().filter(|number| *number < NUMBER_LIMIT);
    let id = |value: &mut Strict<'_>| value.array::<32>().copied();
    let mut fields = Fields::new(tbs)?;
    fields.required("alg", Strict::text)?;
    let org = fields.optional("org", Strict::text)?;
    let mut name = fields.optional("name", Strict::text)?;
    let node = fields.optional("node", id)?.map(NodeId::new);
    let mut role = fields.optional("role", Strict::text)?;
    let type_name = fields.required("type", Strict::text)?;
    let mut group = fields.optional("group", Strict::text)?;
    let realm = RealmId::new(fields.required("realm", id)?);
    let mut spans = fields.optional("spans", parse_spans)?;
    let mut filters = fields.optional("filters", parse_filters)?;
    let mut lasting = fields.optional("lasting", |value| value.uint().filter(|one| *one == 1))?;
    let mut org_key = fields.optional("org_key", id)?.map(KeyId::new);
    let version = fields.required("version", number)?;
    let mut directory = fields.optional("directory", Strict::bytes)?;
    let issued_at = fields.required("issued_at", number)?;
    let mut stolen_at = fields.optional("stolen_at", number)?;
    let withdraws = fields.optional("withdraws", Strict::text)?;
    let mut delegation = fields.optional("delegation", Strict::bytes)?;
    let expires_at = fields.optional("expires_at", number)?;
    fields.finish()?;

    let subject = parse_subject(withdraws.unwrap_or(type_name), org, node)?;
    let (expires_at, max_life_ms) = match (type_name, withdraws, expires_at) {
        (TOMBSTONE, Some(_), None) => (issued_at + TOMBSTONE_LIFE_MS, TOMBSTONE_LIFE_MS),
        (_, None, Some(expires_at)) => (expires_at, subject.max_life_ms()),
        _ => return None,
    };
    let statement = match subject {
        Subject::Advertisement(_) | Subject::Term(_) if type_name == TOMBSTONE => return None,
        subject if type_name == TOMBSTONE => Some(Statement::Tombstone(subject)),
        Subject::Member(node) => Some(Statement::Member { node }),
        Subject::Directory(org) => Some(Statement::Directory {
            org,
            org_key: org_key.take()?,
        }),
        Subject::Delegation(org, node) => {
            let role = role
                .take()
                .filter(|role| [PUBLISHER, DISTRIBUTOR].contains(role))?;
            Some(Statement::Delegation {
                org,
                node,
                distributor: role == DISTRIBUTOR,
            })
        }
        Subject::Advertisement(org) => open_carried(directory.take()?)
            .zip(open_carried(delegation.take()?))
            .map(|(directory, delegation)| Statement::Advertisement {
                org,
                directory,
                delegation,
            }),
        Subject::Term(node) => {
            let term = Term {
                node,
                name: name.take().map(String::from),
                lasting: lasting.take().is_some(),
                spans: spans.take()?,
                stolen_at: stolen_at.take().map(WallMs::new),
                inviter: match group.take() {
                    Some(group) => Some(Inviter::new(group.into(), filters.take()?)?),
                    None => None,
                },
            };
            Some(Statement::Term(Some(term).filter(Term::is_valid)?))
        }
    };
    // A field that remains belongs to another type.
    let exact = (role, org_key, directory, delegation) == (None, None, None, None)
        && (name, spans, lasting, stolen_at) == (None, None, None, None)
        && (group, filters) == (None, None);
    exact.then_some(Parsed {
        realm,
        statement,
        version,
        issued_at,
        expires_at,
        max_life_ms,
    })
}

fn parse_spans(value: &mut Strict<'_>) -> Option<Vec<Range<WallMs>>> {
    let ends = value.items().filter(|ends| ends % 2 == 0)?;
    let mut end = || value.uint().map(WallMs::new);
    // The record's length bounds this loop, because it stops at the first missing number.
    let spans: Option<Vec<_>> = (0..ends / 2).map(|_| Some(end()?..end()?)).collect();
    // A station's store charges for the spans, but not for spare capacity.
    Some(spans?.into_boxed_slice().into())
}

fn parse_subject(type_name: &str, org: Option<&str>, node: Option<NodeId>) -> Option<Subject> {
    if org.is_some_and(|org| org.len() > MAX_ORG || !topic::is_topic_segment(org)) {
        return None;
    }
    match (type_name, org.map(String::from), node) {
        ("member", None, Some(node)) => Some(Subject::Member(node)),
        ("term", None, Some(node)) => Some(Subject::Term(node)),
        ("directory", Some(org), None) => Some(Subject::Directory(org)),
        ("delegation", Some(org), Some(node)) => Some(Subject::Delegation(org, node)),
        ("advertisement", Some(org), None) => Some(Subject::Advertisement(org)),
        _ => None,
    }
}
