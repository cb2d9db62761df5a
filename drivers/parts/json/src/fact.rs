//! Writes a received fact as one line of JSON, as `tidings sub --json` prints it. The line can
//! include the signed bytes, for later verification.

use tidings::{Delivery, NodeId, Notice, SequenceId, WallMs};

use crate::notice::put_notice;
use crate::object::Object;
use crate::payload;

/// The version of a line with signed bytes, in its field `form`.
pub(crate) const FORM: &str = "tidings-signed-v1";

/// The field `notice` of a line that holds a tally. Earlier verifiers pass over every notice.
pub(crate) const TALLY: &str = "signed_tally";

/// The fields of a fact that its signature does not cover. Each is `true` or `false`.
pub(crate) const UNSIGNED_FLAGS: [&str; 2] = ["late", "historic"];

/// Appends a fact as one line. It has the field `name` if the fact has a [name](Delivery::name).
pub fn write_fact(out: &mut Vec<u8>, fact: &Delivery) {
    let mut object = Object::new(out);
    put_fact(&mut object, fact, fact.name());
    object.end();
}

/// Like [`write_fact`], and adds the realm and the signed bytes. A [`Verifier`](crate::Verifier)
/// can check such lines later.
///
/// The line has no `name`, because its publisher has not signed that. A
/// [`SignedWriter`](crate::SignedWriter) adds the terms that prove the names.
pub fn write_signed_fact(out: &mut Vec<u8>, fact: &Delivery) {
    let mut object = Object::new(out);
    if fact.is_tally() {
        put_tally(&mut object, fact.publisher());
        object.put_hex("tally", fact.bytes());
        return object.end();
    }
    match fact.is_conflicting() {
        true => put_conflicting(&mut object, fact),
        false => put_fact(&mut object, fact, None),
    }
    object.put_hex("realm", fact.realm().as_bytes());
    object.put("form", FORM);
    object.put_hex("signed", fact.bytes());
    object.end();
}

/// The fields of a tally's line, apart from its signed bytes.
pub(crate) fn put_tally(object: &mut Object<'_>, publisher: NodeId) {
    object.put("notice", TALLY);
    object.put_hex("publisher", publisher.as_bytes());
}

/// The second publication of a number is a notice without a payload, so that no program takes it
/// for a fact. Its count is 0, because the notice of the conflict counts it.
fn put_conflicting(object: &mut Object<'_>, fact: &Delivery) {
    let notice = Notice::Conflict {
        of: SequenceId {
            publisher: fact.publisher(),
            topic: fact.topic().into(),
            epoch: fact.epoch().unwrap_or_default(),
        },
        first: fact.seq(),
        last: fact.seq(),
        count: 0,
    };
    put_notice(object, &notice, &[]);
}

fn put_fact(object: &mut Object<'_>, fact: &Delivery, name: Option<&str>) {
    let fields = SignedFields {
        topic: fact.topic(),
        publisher: fact.publisher(),
        epoch: fact.epoch(),
        seq: fact.seq(),
        published_at: fact.published_at(),
        seal_key_id: fact.seal_key_id(),
        payload: fact.payload(),
    };
    fields.put_origin(object);
    if let Some(name) = name {
        object.put("name", name);
    }
    object.put("late", fact.late());
    if fact.historic() {
        object.put("historic", true);
    }
    fields.put_payload(object);
}

/// The printed parts of a fact that its signature covers.
pub(crate) struct SignedFields<'a> {
    pub(crate) topic: &'a str,
    pub(crate) publisher: NodeId,
    pub(crate) epoch: Option<u64>,
    pub(crate) seq: u64,
    pub(crate) published_at: WallMs,
    pub(crate) seal_key_id: Option<[u8; 8]>,
    /// The payload after decryption.
    pub(crate) payload: &'a [u8],
}

impl SignedFields<'_> {
    pub(crate) fn put_origin(&self, object: &mut Object<'_>) {
        object.put("topic", self.topic);
        object.put_hex("publisher", self.publisher.as_bytes());
        object.put("epoch", self.epoch);
        object.put("seq", self.seq);
        object.put("published_at", self.published_at.as_millis());
    }

    pub(crate) fn put_payload(&self, object: &mut Object<'_>) {
        if let Some(id) = self.seal_key_id {
            object.put("sealed", true);
            object.put_hex("seal_key_id", &id);
        }
        object.put("payload_type", payload::type_name(self.payload));
        if payload::is_ambiguous_as_json(self.payload) {
            object.put_hex("payload_cbor", self.payload);
        }
        payload::write_payload(object.key("payload"), self.payload);
    }
}
