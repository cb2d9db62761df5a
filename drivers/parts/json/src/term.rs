//! Writes a signed export: the facts, and lines with each publisher's *term*, the signed record of
//! when it was a member.
//!
//! A verifier needs the terms to check, without a network, that each fact came from a member.

use std::collections::BTreeMap;

use tidings::Delivery;
use tidings::record::{Record, RecordKey};

use crate::fact::write_signed_fact;
use crate::object::Object;

/// The field `notice` of a term's line. Earlier verifiers pass over every notice.
pub(crate) const NOTICE: &str = "term";

/// The most remembered terms. At this number the writer forgets them, and so repeats their lines.
const MAX_TERMS: usize = 1 << 14;

/// Writes facts with their publishers' [terms](Delivery::term), as `tidings sub --json --signed`
/// does. [`Verifier::invited`](crate::Verifier::invited) needs those terms.
///
/// Use one writer for each file.
///
/// ```
/// # fn f(facts: Vec<tidings::Delivery>) {
/// let (mut writer, mut lines) = (tidings_json::SignedWriter::new(), Vec::new());
/// for fact in &facts {
///     writer.write_fact(&mut lines, fact);
/// }
/// # }
/// ```
#[derive(Debug, Default)]
pub struct SignedWriter {
    written: BTreeMap<RecordKey, Record>,
}

impl SignedWriter {
    /// Creates a writer that has written no term yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends the line of [`write_signed_fact`]. If the fact has a term that is new or has
    /// changed, a line with the notice `term` comes first.
    pub fn write_fact(&mut self, out: &mut Vec<u8>, fact: &Delivery) {
        if let Some(term) = fact.term() {
            self.write_if_new(out, term);
        }
        write_signed_fact(out, fact);
    }

    fn write_if_new(&mut self, out: &mut Vec<u8>, term: &Record) {
        match self.written.get(&term.key()) {
            Some(written) if written == term => return,
            None if self.written.len() == MAX_TERMS => self.written.clear(),
            _ => {}
        }
        self.written.insert(term.key(), term.clone());
        write_term(out, term);
    }
}

pub(crate) fn write_term(out: &mut Vec<u8>, record: &Record) {
    let mut object = Object::new(out);
    put_printed(&mut object, record);
    object.put_hex("term", record.as_bytes());
    object.end();
}

/// The fields that repeat a part of the signed bytes for people.
pub(crate) fn put_printed(object: &mut Object<'_>, record: &Record) {
    object.put("notice", NOTICE);
    let Some(term) = record.term() else { return };
    object.put_hex("publisher", term.node.as_bytes());
    if let Some(name) = &term.name {
        object.put("name", name);
    }
}

#[cfg(test)]
mod tests {
    use tidings::crypto::SecretKey;
    use tidings::record::TermDraft;
    use tidings::{NodeId, RealmId, WallMs};

    use super::*;

    #[test]
    fn a_term_is_written_once_and_again_when_it_changes() {
        let term = |node, at| {
            let draft = TermDraft::new(NodeId::new([node; 32]));
            let record = draft.to_record(RealmId::of_name("demo"), WallMs::new(at));
            record.sign(&SecretKey::from_seed([9; 32])).unwrap()
        };
        let mut writer = SignedWriter::new();
        let is_written = [(1, 5), (2, 5), (1, 5), (1, 6), (1, 6), (2, 5)].map(|(node, at)| {
            let mut out = Vec::new();
            writer.write_if_new(&mut out, &term(node, at));
            !out.is_empty()
        });
        assert_eq!(is_written, [true, true, false, true, false, false]);
    }
}
