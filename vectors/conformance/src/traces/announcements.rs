//! Runs the test vectors in `announcements.json`, which check when a real `Station` (server) tells
//! a node that the key services which it has looked up have changed.

use serde_json::{Value, json};
use tidings::StationConfig;
use tidings::wire::capability::{ADVERTISED, RECORDS};
use tidings::wire::{FindRecords, Frame, PutRecord};

use crate::entry::{Fields, Result, at, key};
use crate::peer::{self, Peer, advance};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let capabilities = entry["config"].int("peer_capabilities")?;
    let mut station = peer::station(StationConfig::new(key(3)), 1)?;
    let mut member = Peer::node(&mut station, at(0), &key(1), capabilities)?;
    let mut issuer = Peer::node(&mut station, at(0), &key(2), RECORDS)?;
    let mut announced = 0;
    entry.each_step(|step| {
        let now = step.now()?;
        advance(&mut station, now)?;
        if step.has("put") {
            let record = &step.bytes("put")?;
            let put = Frame::PutRecord(PutRecord { id: 1, record });
            issuer.send(&mut station, now, &put)?;
        }
        if step.has("find") {
            let key = step.bytes("find")?.try_into();
            let key = key.or(Err("a record's key has 32 bytes"))?;
            let find = Frame::FindRecords(FindRecords { id: 1, key });
            member.send(&mut station, now, &find)?;
        }
        issuer.receive(&mut station, now)?;
        let mut out = Vec::new();
        for body in member.receive(&mut station, now)? {
            let frame = Frame::decode_with(&body, RECORDS | ADVERTISED)?;
            announced += u64::from(matches!(frame, Frame::Advertised));
            out.push(frame.frame_type().to_owned());
        }
        step.check("out", out)
    })?;
    Ok(json!({ "announced": announced }))
}
