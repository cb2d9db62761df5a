//! The JSON form of a fact.

use tidings::Delivery;

use crate::object::Object;
use crate::payload;

/// Appends a fact as one line.
pub fn write_fact(out: &mut Vec<u8>, fact: &Delivery) {
    let mut object = Object::new(out);
    object.put("topic", fact.topic());
    object.put_hex("publisher", fact.publisher().as_bytes());
    object.put("epoch", fact.epoch());
    object.put("seq", fact.seq());
    object.put("published_at", fact.published_at().as_millis());
    object.put("late", fact.late());
    if let Some(id) = fact.seal_key_id() {
        object.put("sealed", true);
        object.put_hex("seal_key_id", &id);
    }
    object.put("payload_type", payload::type_name(fact.payload()));
    if payload::is_ambiguous_as_json(fact.payload()) {
        object.put_hex("payload_cbor", fact.payload());
    }
    payload::write_payload(object.key("payload"), fact.payload());
    object.end();
}
