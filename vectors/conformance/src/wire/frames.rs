//! Runs the test vectors in `frames.json`, which check how the library splits a connection's bytes
//! into *frames*, the protocol's messages, and decodes each of them.

use serde_json::{Value, json};
use tidings::LinkError;
use tidings::wire::{
    Frame, FrameSplit, HANDSHAKE_CAP, Hello, InterestEntries, InterestEntry, Object, Phase,
    Position, ResumeOutcome, next_frame,
};

use super::objects;
use crate::entry::{Fields, Result, ensure, hex, refused, unknown, without_nulls};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let bytes = entry.bytes("hex")?;
    match entry.text("kind")? {
        "stream" if entry.flag("handshake_ended")? => stream(&bytes, entry.int("max_frame")?),
        "stream" => stream(&bytes, HANDSHAKE_CAP),
        "body" => body(&bytes, entry),
        other => unknown("kind", other),
    }
}

fn stream(mut rest: &[u8], max_frame: u32) -> Result<Value> {
    let mut frames = Vec::new();
    loop {
        match next_frame(rest, max_frame).map_err(|fault| refused(LinkError::from(fault).text()))? {
            FrameSplit::Frame { body, taken } => {
                frames.push(hex(body));
                rest = &rest[taken..];
            }
            FrameSplit::More(0) => return Err("an incomplete frame lacks 0 bytes".into()),
            FrameSplit::More(_) => return Ok(json!({ "frames": frames, "left": rest.len() })),
        }
    }
}

fn body(bytes: &[u8], entry: &Value) -> Result<Value> {
    let phase = match entry.text("phase")? {
        "open" => Phase::Established,
        "opener" => Phase::Opener,
        "challenge" | "challenge|hello" => Phase::Challenge,
        "connect" => Phase::Connect,
        "hello" => Phase::Hello,
        other => return unknown("phase", other),
    };
    let decoded = match entry.optional_int("capabilities")? {
        Some(capabilities) => Frame::decode_with(bytes, capabilities),
        None => Frame::decode(bytes, phase),
    };
    let frame = decoded.map_err(|error| refused(error.text()))?;
    if let Frame::Unknown(frame_type) = frame {
        return Ok(json!({ "frame_type": frame_type, "known": false }));
    }
    let mut encoded = Vec::new();
    frame.encode(&mut encoded);
    ensure!(encoded == bytes, "re-encoding gives {}", hex(&encoded));
    ensure!(frame.encoded_len() == bytes.len(), "`encoded_len` is wrong");
    Ok(json!({ "frame_type": frame.frame_type(), "known": true, "fields": fields(&frame)? }))
}

/// The keys of a frame other than `version` and `frame_type`.
pub(crate) fn fields(frame: &Frame<'_>) -> Result<Value> {
    Ok(without_nulls(match frame {
        Frame::Opener(frame) => json!({ "first": frame.first, "last": frame.last }),
        Frame::Challenge(frame) => json!({
            "key": hex(frame.key), "mesh": hex(frame.mesh), "nonce": hex(frame.nonce),
            "profile": frame.profile, "wall_ms": frame.wall.as_millis(),
            "max_frame": frame.max_frame, "capabilities": frame.capabilities,
        }),
        Frame::Connect(frame) => json!({
            "key": hex(frame.key), "role": frame.role.text(), "nonce": hex(frame.nonce),
            "proof": hex(frame.proof), "profile": frame.profile,
            "max_frame": frame.max_frame, "capabilities": frame.capabilities,
        }),
        Frame::Hello(Hello::Accepted(proof)) => json!({ "proof": hex(*proof) }),
        Frame::Hello(Hello::Refused(refusal)) => json!({ "refusal": refusal.text() }),
        Frame::Subscribe(frame) => json!({
            "id": frame.id, "realm": frame.realm.to_string(), "filter": frame.filter,
            "resume": frame.resume.map(position), "options": {},
        }),
        Frame::SubscribePaced(frame) | Frame::SubscribeTallied(frame) => json!({
            "id": frame.subscribe.id, "realm": frame.subscribe.realm.to_string(),
            "filter": frame.subscribe.filter, "resume": frame.subscribe.resume.map(position),
            "items": frame.limits.items, "bytes": frame.limits.bytes, "paced": frame.paced.text(),
            "since": frame.since.as_millis(), "history": frame.history.map(|start| start.text()),
        }),
        Frame::Credit(frame) => json!({
            "id": frame.id, "items": frame.limits.items, "bytes": frame.limits.bytes,
        }),
        Frame::Subscribed(frame) => json!({
            "id": frame.id, "resume": resume(frame.resume)?, "position": position(frame.position),
        }),
        Frame::Refused(frame) => json!({
            "id": frame.id, "limit": frame.limit, "reason": frame.reason.text(),
        }),
        Frame::Unsubscribe(id)
        | Frame::SignSingly(id)
        | Frame::CaughtUp(id)
        | Frame::Job(_, id)
        | Frame::LogEnd(id)
        | Frame::LogSync(id)
        | Frame::Replayed(id) => json!({ "id": id }),
        Frame::FindPresence(frame) => json!({
            "id": frame.id, "realm": frame.realm.to_string(), "cursor": hex(frame.cursor),
        }),
        Frame::Presence(frame) => json!({
            "id": frame.id, "more": u8::from(frame.more), "rows": hex(frame.rows),
            "reset": u8::from(frame.reset), "cursor": hex(frame.cursor),
        }),
        Frame::Outstanding(frame) => json!({
            "id": frame.id, "peers": hex(frame.peers.as_flattened()),
        }),
        Frame::Publish(frame) => json!({
            "id": frame.id, "route": frame.route.text(), "publication": object(frame.publication),
        }),
        Frame::Published(frame) => json!({
            "id": frame.id, "outcome": frame.outcome.text(), "subscribers": frame.subscribers,
            "limit": frame.limit, "reason": frame.reason.map(|reason| reason.text()),
        }),
        Frame::Event(frame) => json!({
            "id": frame.id, "via": frame.via.text(), "offset": frame.offset,
            "publication": object(frame.publication),
        }),
        Frame::JobOffer(frame) => json!({
            "id": frame.id, "ask": frame.offset, "via": frame.via.text(),
            "publication": object(frame.publication),
        }),
        Frame::EventRun(frame) => json!({
            "id": frame.id, "via": frame.via.text(), "offset": frame.offset,
            "publications": hex(frame.publication),
        }),
        Frame::PublishRun(frame) => json!({
            "id": frame.id, "route": frame.route.text(), "publications": hex(frame.publication),
        }),
        Frame::PublishedRun(frame) => json!({
            "id": frame.id, "count": frame.count, "subscribers": frame.subscribers,
        }),
        Frame::Progress(frame) => json!({
            "id": frame.id, "offset": frame.offset, "behind_ms": frame.behind_ms,
        }),
        Frame::Skipped(frame) => json!({
            "id": frame.id, "to": frame.to, "from": frame.from, "count": frame.count,
            "peer": frame.peer.map(|peer| peer.to_string()), "reason": frame.reason.text(),
        }),
        Frame::Ping(nonce) | Frame::Pong(nonce) => json!({ "nonce": hex(*nonce) }),
        Frame::Goodbye(frame) => json!({ "detail": frame.detail, "reason": frame.reason.text() }),
        Frame::Interest(frame) | Frame::InterestSingle(frame) => json!({
            "add": interests(frame.add)?, "remove": interests(frame.remove)?,
            "to_version": frame.to_version, "from_version": frame.from_version,
        }),
        Frame::Advertised | Frame::InterestWanted => json!({}),
        Frame::Rules(digest) => json!({ "digest": hex(*digest) }),
        Frame::InterestAck(frame) => json!({
            "accepted": hex(frame.accepted), "to_version": frame.to_version,
        }),
        Frame::InterestIdle(entries) => json!({ "entries": interests(*entries)? }),
        Frame::FeedOpen(frame) => json!({
            "mesh": frame.mesh.map(|id| hex(id)), "resume": frame.resume.map(position),
        }),
        Frame::FeedSync(offset) => json!({ "offset": offset }),
        Frame::Received(bytes) => json!({ "bytes": bytes }),
        Frame::Keepalive { interval_ms, wall } => {
            json!({ "interval_ms": interval_ms, "wall_ms": wall.as_millis() })
        }
        Frame::Pass(pass) => json!({ "pass": hex(pass) }),
        Frame::PutRecord(frame) => json!({ "id": frame.id, "record": hex(frame.record) }),
        Frame::RecordStored(frame) => json!({
            "id": frame.id, "reason": frame.reason.map(|reason| reason.text()),
        }),
        Frame::FindRecords(frame) => json!({ "id": frame.id, "key": hex(&frame.key) }),
        Frame::Records(frame) => json!({
            "id": frame.id, "reason": frame.reason.map(|reason| reason.text()),
            "records": hex(frame.records),
        }),
        Frame::Checkpoint(frame) => json!({ "id": frame.id, "position": position(frame.position) }),
        other => return unknown("frame", other),
    }))
}

pub(super) fn position(position: Position) -> Value {
    json!({ "run": position.run.to_string(), "offset": position.offset })
}

pub(crate) fn resume(outcome: ResumeOutcome) -> Result<Value> {
    match outcome {
        ResumeOutcome::None => Ok(json!({ "outcome": "none" })),
        ResumeOutcome::Resumed { count } => Ok(json!({ "outcome": "resumed", "count": count })),
        ResumeOutcome::Expired { oldest } => Ok(json!({ "outcome": "expired", "oldest": oldest })),
        other => unknown("resume outcome", other),
    }
}

fn interests(entries: InterestEntries<'_>) -> Result<Value> {
    let entries = entries.map(|entry| match entry {
        InterestEntry::Topic(hash) => Ok(json!(hex(&hash))),
        InterestEntry::Filter { realm, filter } => {
            Ok(json!({ "realm": realm.to_string(), "filter": filter }))
        }
        other => unknown("interest", other),
    });
    entries.collect()
}

fn object(bytes: &[u8]) -> Value {
    Object::parse(bytes).map_or_else(|_| "malformed".into(), objects::parts)
}
