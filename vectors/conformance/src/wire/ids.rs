//! Runs the test vectors in `ids.json`, which check how the ids of realms (namespaces of topics),
//! nodes and keys are derived, and how they are read from text. They also check the inputs of the
//! TLS exporter, which binds the protocol's handshake to its TLS session.

use serde_json::{Value, json};
use tidings::crypto::Profile;
use tidings::link::{EXPORTER_LABEL, exporter_context};
use tidings::{KeyId, NodeId, RealmId};

use super::objects::public_key;
use crate::entry::{Fields, Result, ensure, hex, refused, unknown};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let profile = Profile::ED25519.name();
    let id = match entry.text("kind")? {
        "realm" => match String::from_utf8(entry.bytes("name_hex")?)? {
            name if RealmId::is_name(&name) => RealmId::of_name(&name).to_string(),
            _ => return Err(refused("bad_length")),
        },
        "text" => {
            let id = entry.text("text")?.parse::<NodeId>();
            id.map_err(|_| refused("bad_text_form"))?.to_string()
        }
        "node" => {
            let key = public_key(entry)?;
            let id = NodeId::of_key(profile, key.as_bytes());
            ensure!(id == key.node_id(), "`of_key` and `node_id` disagree");
            id.to_string()
        }
        "key" => KeyId::of_key(profile, public_key(entry)?.as_bytes()).to_string(),
        "exporter" => {
            let id = |side| entry.array(side).map(NodeId::new);
            let context = exporter_context(&id("dialler")?, &id("answerer")?);
            return Ok(json!({ "label": EXPORTER_LABEL, "context": hex(&context), "bytes": 32 }));
        }
        other => return unknown("kind", other),
    };
    Ok(id.into())
}
