//! Runs the test vectors in `handshake.json`, which check the handshake in which both ends of a
//! connection prove their keys.
//!
//! A real [`Link`] plays one side, either the one that dials or the one that answers, and receives
//! the other side's frames from the vector.

use serde_json::{Value, json};
use sha2::{Digest, Sha384};
use tidings::code::HandshakeRefusal;
use tidings::crypto::{Profile, PublicKey, SecretKey, Signer};
use tidings::link::{Binding, HandshakeStep, Link, LinkSettings};
use tidings::wire::{Challenge, Connect, Frame, Hello, Phase, Role};
use tidings::{Instant, LinkError, NodeId, Now, WallMs};

use crate::entry::{Fields, Result, ensure, hex, key_of, refused, unknown};
use crate::peer::next_body;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let local = &entry["local"];
    let key = key_of(NodeId::new(local.array("id")?))?;
    let exporter = local.array("binding")?;
    let binding = match optional_id(local, "proved")? {
        Some(peer) => Binding::Proved { exporter, peer },
        None if local["nodes_only"] == true => Binding::NodesOnly(exporter),
        None => Binding::Exporter(exporter),
    };
    match entry.text("checks")? {
        "dialler" => dialler(entry, &key, binding),
        "answerer" => answerer(entry, &key, binding),
        other => unknown("side", other),
    }
}

fn dialler(entry: &Value, key: &SecretKey, binding: Binding) -> Result<Value> {
    let connect = entry.bytes("connect")?;
    let own = decode_connect(&connect)?;
    let settings = LinkSettings {
        capabilities: own.capabilities,
        max_frame: own.max_frame,
        ..LinkSettings::new(Profile::ED25519, key.public_key(), own.role)
    };
    let named = optional_id(&entry["local"], "named")?;
    let mut link = Link::dial(Instant::ORIGIN, settings, named, binding, *own.nonce)?;
    let receive = |link: &mut Link, frame: &str| {
        let step = link.handle_frame(Now::default(), &entry.bytes(frame)?, key);
        step.map_err(|error| {
            let refusal = refused(error.text()).with("at", frame);
            match error {
                LinkError::RefusedByStation(code) => refusal.with("refusal", code.text()),
                _ => refusal,
            }
        })
    };
    let opener = next_body(&mut link).ok_or("sends no opener")?;
    receive(&mut link, "challenge")?;
    if opener != entry.bytes("opener")? {
        return newer_dialler(entry);
    }
    // In a refused entry, the recorded proof may belong to a different transcript.
    let sent = next_body(&mut link).ok_or("sends no connect")?;
    let mut sent = decode_connect(&sent)?;
    if entry.has("refuse") {
        sent.proof = own.proof;
    }
    ensure!(sent == own, "sends a different connect");
    let HandshakeStep::Established(peer) = receive(&mut link, "hello")? else {
        return Err("the link is not up after hello".into());
    };
    Ok(json!({
        "peer": peer.id.to_string(),
        "mesh": peer.mesh.map(|mesh| hex(&mesh)),
        "wall_ms": peer.wall.map(WallMs::as_millis),
        "max_frame": peer.max_frame,
        "capabilities": peer.capabilities,
        "hello_signed": hello_signed(entry, &peer.key)?,
    }))
}

/// Checks the transcript of a dialler that offers more versions than `Link` does. `Link` cannot
/// replay it, so the answerer's proof is verified directly.
fn newer_dialler(entry: &Value) -> Result<Value> {
    Frame::decode(&entry.bytes("opener")?, Phase::Opener)?;
    let challenge = entry.bytes("challenge")?;
    let challenge = decode_challenge(&challenge)?;
    let key = PublicKey::decode(Profile::ED25519, challenge.key)?;
    let signed = hello_signed(entry, &key)?;
    for frame in ["opener", "challenge", "connect"] {
        let hash = hex(&Sha384::digest(entry.bytes(frame)?));
        ensure!(signed.contains(&hash), "the proof does not cover {frame}");
    }
    Ok(json!({
        "peer": key.node_id().to_string(),
        "mesh": hex(challenge.mesh),
        "wall_ms": challenge.wall.as_millis(),
        "max_frame": challenge.max_frame,
        "capabilities": challenge.capabilities,
        "hello_signed": signed,
    }))
}

fn answerer(entry: &Value, key: &SecretKey, binding: Binding) -> Result<Value> {
    let (local, challenge) = (&entry["local"], entry.bytes("challenge")?);
    let own = decode_challenge(&challenge)?;
    let settings = LinkSettings {
        capabilities: own.capabilities,
        max_frame: own.max_frame,
        mesh: Some(*own.mesh),
        ..LinkSettings::new(Profile::ED25519, key.public_key(), Role::Station)
    };
    let now = Now::new(Instant::ORIGIN, own.wall);
    let mut link = Link::accept(now.mono, settings, binding, *own.nonce)?;
    let receive = |link: &mut Link, frame: &str| {
        let step = link.handle_frame(now, &entry.bytes(frame)?, key);
        step.or_else(|error| sent_refusal(link, error, frame))
    };
    receive(&mut link, "opener")?;
    entry.check("challenge", next_body(&mut link).map(|body| hex(&body)))?;
    let HandshakeStep::Verified(peer) = receive(&mut link, "connect")? else {
        return Err("the dialler is not verified after connect".into());
    };
    // `Link` leaves the following decisions to its owner.
    for code in [HandshakeRefusal::Full, HandshakeRefusal::Draining] {
        if local.flag(code.text())? {
            let error = link.refuse(code);
            return sent_refusal(&mut link, error, "connect");
        }
    }
    if peer.role == Role::Station && !local.list("peers")?.contains(&peer.id.to_string().into()) {
        let error = link.refuse(HandshakeRefusal::NotAccepted);
        let refusal = sent_refusal(&mut link, error, "connect");
        return refusal.map_err(|refusal| refusal.with("refuse", "not_a_peer"));
    }
    link.admit(key)?;
    ensure!(link.is_up(), "the link is not up after `admit`");
    let proof = *decode_connect(&entry.bytes("connect")?)?.proof;
    Ok(json!({
        "peer": peer.id.to_string(),
        "role": peer.role.text(),
        "max_frame": peer.max_frame,
        "capabilities": peer.capabilities,
        "connect_signed": verified(entry, "connect_signed", &peer.key, &proof)?,
    }))
}

/// Reports `error` together with the code in the `hello` that the answerer sent.
fn sent_refusal<T>(link: &mut Link, error: LinkError, at: &str) -> Result<T> {
    let hello = std::iter::from_fn(|| next_body(link)).last();
    let (hello, code) = (hello.ok_or("sends no hello")?, error.refusal());
    let sent = Frame::decode(&hello, Phase::Hello)?;
    let agrees = matches!(sent, Frame::Hello(Hello::Refused(sent)) if sent == code);
    ensure!(agrees, "sends {sent:?}");
    let refusal = refused(error.text()).with("at", at);
    Err(refusal.with("told", code.text()))
}

fn hello_signed(entry: &Value, key: &PublicKey) -> Result<String> {
    match Frame::decode(&entry.bytes("hello")?, Phase::Hello)? {
        Frame::Hello(Hello::Accepted(proof)) => verified(entry, "hello_signed", key, proof),
        _ => Err("`hello` must hold a proof".into()),
    }
}

/// Returns the expected signed bytes after verifying `proof` over them.
fn verified(entry: &Value, field: &str, key: &PublicKey, proof: &[u8; 64]) -> Result<String> {
    ensure!(entry.has("expect"), "gives accepted, wanted refused");
    let signed = entry["expect"].bytes(field)?;
    let valid = key.verify_parts(&[&signed], proof);
    ensure!(valid, "the proof does not sign `{field}`");
    Ok(hex(&signed))
}

fn optional_id(local: &Value, field: &str) -> Result<Option<NodeId>> {
    let id = (!local[field].is_null()).then(|| local.array(field));
    Ok(id.transpose()?.map(NodeId::new))
}

fn decode_connect(body: &[u8]) -> Result<Connect<'_>> {
    match Frame::decode(body, Phase::Connect)? {
        Frame::Connect(connect) => Ok(connect),
        _ => Err("`connect` holds another frame".into()),
    }
}

fn decode_challenge(body: &[u8]) -> Result<Challenge<'_>> {
    match Frame::decode(body, Phase::Challenge)? {
        Frame::Challenge(challenge) => Ok(challenge),
        _ => Err("`challenge` holds another frame".into()),
    }
}
