//! Runs the test vectors in `calls.json`, which check the encoding and the encryption of *calls*,
//! the requests and replies between two clients. They include the *pull*, a request for the keys of
//! encrypted topics.

use serde_json::{Value, json};
use tidings::call::{CallContext, CallKey, Message, Suite};
use tidings::distributor::Pull;
use tidings::keyring::KeySelector;
use tidings::{NodeId, RealmId, WallMs};

use crate::entry::{Fields, Result, ensure, hex, refused, unknown};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    match entry.text("kind")? {
        "message" => message(&entry.bytes("hex")?),
        "pull" => pull(&entry.bytes("hex")?),
        "key" => key(entry).map(|key| {
            json!({
                "key": hex(key.public()), "key_id": hex(&key.id()),
                "shared_key_id": hex(&key.shared_id()),
            })
        }),
        "exchange" | "shared_exchange" => exchange(entry),
        other => unknown("kind", other),
    }
}

fn message(bytes: &[u8]) -> Result<Value> {
    let message = Message::decode(bytes).ok_or_else(|| refused("malformed"))?;
    ensure!(message.encode() == bytes, "re-encoding gives other bytes");
    Ok(match message {
        Message::KeyRequest { id, suite } => json!({
            "kind": "key_request", "id": hex(id), "suite": suite.number(),
        }),
        Message::Key { id, suite, key } => json!({
            "kind": "key", "id": hex(id), "suite": suite.number(), "key": hex(key),
        }),
        Message::Request {
            id,
            suite,
            key_id,
            procedure,
            enc,
            ct,
        } => json!({
            "kind": "request", "id": hex(id), "suite": suite.number(), "key_id": hex(key_id),
            "procedure": procedure, "enc": hex(enc), "ct": hex(ct),
        }),
        Message::Reply { id, nonce, ct } => json!({
            "kind": "reply", "id": hex(id), "nonce": hex(nonce), "ct": hex(ct),
        }),
        other => return unknown("message", other),
    })
}

fn pull(bytes: &[u8]) -> Result<Value> {
    let pull = Pull::decode(bytes).ok_or_else(|| refused("malformed"))?;
    ensure!(pull.encode() == bytes, "re-encoding gives other bytes");
    let epoch = match pull.which {
        KeySelector::One(id) => hex(&id),
        _ => "current".into(),
    };
    Ok(json!({ "token": hex(pull.token), "epoch": epoch, "prefix": pull.prefix }))
}

fn key(entry: &Value) -> Result<CallKey> {
    let suite = Suite::from_number(entry.int("suite")?).ok_or("unknown suite")?;
    Ok(CallKey::derive(suite, &entry.array("ikm")?))
}

fn exchange(entry: &Value) -> Result<Value> {
    let context = CallContext {
        realm: RealmId::new(entry.array("realm")?),
        procedure: entry.text("procedure")?,
        caller: NodeId::new(entry.array("caller")?),
        target: NodeId::new(entry.array("target")?),
        id: &entry.array("id")?,
        deadline: WallMs::new(entry.int("deadline")?),
    };
    let (key, enc, ct) = (key(entry)?, entry.bytes("enc")?, entry.bytes("ct")?);
    let opened = match entry.text("kind")? {
        "exchange" => key.open(&context, &enc, &ct),
        _ => (key.accept(&context, &enc)).and_then(|shared| shared.open(&context, &ct)),
    };
    let (request, reply_key) = opened.ok_or_else(|| refused("bad_request"))?;
    let (nonce, sealed) = (entry.array("reply_nonce")?, entry.bytes("reply_ct")?);
    let reply = reply_key
        .open(&nonce, &sealed)
        .ok_or_else(|| refused("bad_reply"))?;
    ensure!(
        reply_key.seal(&nonce, &reply) == sealed,
        "sealing again gives different bytes"
    );
    Ok(json!({ "request": hex(&request), "reply": hex(&reply) }))
}
