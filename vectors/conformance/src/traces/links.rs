//! Runs the test vectors in `links.json`, which check the rules for one connection: request ids
//! must rise, an answer must have a known id, and a frame must arrive in time.
//!
//! A vector calls the side under test `self`, but does not say whether that is a client or a
//! station (server). So one of each plays it together. The client makes the requests of `self`, and
//! the station receives the requests of the other side.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::pump::Machine;
use tidings::wire::Frame;
use tidings::{Client, Now, StationConfig, SubscriptionId};

use crate::entry::{Error, Fields, Result, at, ensure, key, refused, unknown};
use crate::peer::{self, Peer, advance, decode, framed};
use crate::publish_rig::request;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let mut now = at(0);
    let mut station = peer::station(StationConfig::new(key(3)), 0)?;
    let mut to_station = Peer::node(&mut station, now, &key(1), 0)?;
    let mut client = peer::client(peer::config(key(1)), 1, [3; 32], now)?;
    let mut to_client = Peer::station(&mut client, now, 0)?;
    let steps = entry.list("steps")?;
    let makes_requests = steps.iter().any(|step| step["from"] == "self");
    let (mut requests, mut unsent) = (Requests::default(), Vec::new());
    entry.each_step(|step| {
        let bytes = if step.has("from") {
            let body = step.bytes("hex")?;
            match (step.text("from")?, decode(&body)) {
                ("self", frame) => return requests.make(&mut client, &to_client, now, &frame?),
                ("peer", Ok(Frame::Subscribe(_) | Frame::Publish(_) | Frame::Unsubscribe(_))) => {
                    let ended = feed(&mut station, &mut to_station, now, &framed(&body))?;
                    return ended.map_or(Ok(()), |reason| Err(refused(&reason)));
                }
                ("peer", _) => framed(&body),
                (other, _) => return unknown("sender", other),
            }
        } else {
            now = step.now()?;
            next_piece(&mut unsent, step)?
        };
        let ended = feed(&mut client, &mut to_client, now, &bytes)?;
        if !makes_requests {
            let other = feed(&mut station, &mut to_station, now, &bytes)?;
            ensure!(ended == other, "client: {ended:?}, but station: {other:?}");
        }
        ended.map_or(Ok(()), |reason| Err(refused(&reason)))
    })?;
    Ok(json!({ "steps": steps.len() }))
}

/// The next bytes of a ping that arrives in pieces.
fn next_piece(unsent: &mut Vec<u8>, step: &Value) -> Result<Vec<u8>> {
    match step["bytes"].as_str() {
        None => return Ok(Vec::new()),
        Some("end") => return Ok(std::mem::take(unsent)),
        Some("begin") => Frame::Ping(&[1; 16]).encode_framed(unsent),
        Some("more") => ensure!(unsent.len() > 1, "no frame is in progress"),
        Some(other) => return unknown("piece", other),
    }
    Ok(vec![unsent.remove(0)])
}

/// Returns the reason if the link has ended. The `goodbye` and the local error must agree on it.
fn feed(
    machine: &mut dyn Machine,
    peer: &mut Peer,
    now: Now,
    bytes: &[u8],
) -> Result<Option<String>> {
    advance(machine, now)?;
    let refusal = match peer.send_bytes(machine, now, bytes) {
        Err(Error::Refused(refusal)) => refusal,
        other => other.map(|()| Value::Null)?,
    };
    let mut detail = None;
    for body in peer.receive(machine, now)? {
        if let Frame::Goodbye(goodbye) = decode(&body)? {
            detail = Some(goodbye.detail.to_owned());
        }
    }
    refusal.check("refuse", detail.clone())?;
    Ok(detail)
}

#[derive(Default)]
struct Requests {
    /// Subscriptions by their id in the trace.
    subscriptions: BTreeMap<u64, SubscriptionId>,
    last_id: u64,
}

impl Requests {
    /// Makes the client send a frame like `frame`, and checks the id that it chooses.
    fn make(
        &mut self,
        client: &mut Client,
        peer: &Peer,
        now: Now,
        frame: &Frame<'_>,
    ) -> Result<()> {
        let wanted = match frame {
            Frame::Subscribe(frame) => {
                // Equal filters would share one subscription at the station.
                let request = peer::lagging(frame.realm, format!("t/{}", frame.id));
                let subscription = client.subscribe(now, request)?;
                self.subscriptions.insert(frame.id, subscription);
                frame.id
            }
            Frame::Publish(frame) => client.publish(now, request(1)).map(|_| frame.id)?,
            Frame::Unsubscribe(id) => {
                if let Some(subscription) = self.subscriptions.remove(id) {
                    client.unsubscribe(now, subscription)?;
                }
                return peer.receive(client, now).map(drop);
            }
            other => return unknown("request", other),
        };
        let id = match decode(&peer.receive(client, now)?.concat())? {
            Frame::Subscribe(frame) => frame.id,
            Frame::Publish(frame) => frame.id,
            other => return unknown("request", other),
        };
        // A trace may leave gaps between ids. The client leaves none.
        ensure!(self.last_id < id && id <= wanted, "the client uses id {id}");
        self.last_id = id;
        Ok(())
    }
}
