//! Writes the message of a conformance case that has received an invalid handshake or publication.
//!
//! The library's own errors are too brief to help the author of another implementation. These
//! messages say which part is wrong, and where WIRE.md, the protocol's specification, has its rule.

use std::collections::BTreeMap;

use tidings::LinkError;
use tidings::code::ObjectFault;
use tidings::crypto::Profile;
use tidings::wire::cbor::{self, Reader};
use tidings::wire::object::Object;
use tidings::wire::{Publication, Role};

use crate::raw::{self, Map};

/// Describes an error in the handshake of the side that has `role`.
pub(crate) fn handshake(error: LinkError, role: Role) -> String {
    let frame = match role {
        Role::Station => "connect",
        _ => "hello",
    };
    match error {
        LinkError::ProofInvalid => format!(
            "`proof` in `{frame}` does not verify ({error}). WIRE.md section 8 lists the signed bytes, and section 14.4 has an example"
        ),
        _ => format!(
            "it failed with {error}: {}. see WIRE.md section 8.2",
            error.explain()[0]
        ),
    }
}

/// Describes why `object` is no valid publication. `valid` is one that is.
pub(crate) fn publication(object: &[u8], fault: ObjectFault, valid: &[u8]) -> String {
    let why = match fault {
        ObjectFault::Malformed => malformed(object, valid),
        ObjectFault::BadKeyForm => Some("`key` is no Ed25519 key (WIRE.md section 4)".into()),
        ObjectFault::AlgMismatch => Some("`alg` is not `Ed25519` (WIRE.md section 4)".into()),
        ObjectFault::KeyIdMismatch => {
            Some("`publisher` is not the NodeId of `key` (WIRE.md section 4)".into())
        }
        ObjectFault::SignatureInvalid => {
            Some("`signature` does not cover the signed bytes (WIRE.md section 5)".into())
        }
        _ => None,
    };
    let why = why.unwrap_or_else(|| "it breaks a rule of WIRE.md section 6".into());
    format!("a publication is invalid ({fault}): {why}")
}

/// The core's parser has the rules, but names no field. So this moves the fields of `object` into
/// a valid publication one at a time, until the parser refuses it.
fn malformed(object: &[u8], valid: &[u8]) -> Option<String> {
    let Ok(object) = Object::parse(object) else {
        return Some("it needs exactly `key`, `tbs` and `signature` (WIRE.md section 5)".into());
    };
    if let Err(fault) = cbor::check(object.tbs, true) {
        return Some(format!(
            "`tbs` has the fault {} (WIRE.md section 2)",
            fault.text()
        ));
    }
    let valid = Object::parse(valid).ok()?;
    let (given, model) = (
        Map::parse(object.tbs).ok()?.0,
        Map::parse(valid.tbs).ok()?.0,
    );
    let refuses = |fields: &BTreeMap<_, _>, signature: &[u8]| {
        let object = Map::default()
            .with("key", raw::bytes(valid.key))
            .with("tbs", raw::bytes(&Map(fields.clone()).encode()))
            .with("signature", raw::bytes(signature));
        Publication::parse(&object.encode(), Profile::ED25519).is_err()
    };
    if refuses(&model, object.signature) {
        return Some("`signature` has a wrong length (WIRE.md section 6)".into());
    }
    let name = |key: &[u8]| Reader::new(key).text().unwrap_or("?").to_owned();
    let is_sealed = given.keys().any(|key| name(key) == "sealed");
    for key in given.keys().chain(model.keys()) {
        let mut mixed = model.clone();
        let what = match given.get(key) {
            Some(value) => {
                mixed.insert(key.clone(), value.clone());
                mixed.retain(|other, _| name(key) != "sealed" || name(other) != "payload");
                "is unknown or has an invalid value"
            }
            None if is_sealed && name(key) == "payload" => continue,
            None => {
                mixed.remove(key);
                "is missing"
            }
        };
        if refuses(&mixed, valid.signature) {
            return Some(format!(
                "`{:.40}` in `tbs` {what} (WIRE.md section 6)",
                name(key)
            ));
        }
    }
    None
}
