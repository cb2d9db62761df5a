//! Runs the test vectors in `jobs.json`, which check how a *job*, an anycast that is no call,
//! passes from its sender through a station (server) to a worker. Each entry tests one of the three,
//! and the runner plays the others.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::crypto::Profile;
use tidings::wire::{Frame, Publication};
use tidings::{
    Action, Client, ClientConfig, Item, OnFull, Outcome, Publish, RealmId, SubscriptionId,
};

use super::exchange::{receive, send};
use crate::entry::{Fields, Result, at, key, unknown, without_nulls};
use crate::peer::{self, Peer, advance, decode};

const TOPIC: &str = "io.example/acme/shop/orders/placed_v1";

/// The time that passes after each step of a sender, which chooses its own pauses.
const SENDER_STEP_MS: u64 = 1000;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    match entry["config"].text("side")? {
        "station" => super::station::run(entry),
        "worker" => worker(entry),
        "sender" => sender(entry),
        other => unknown("side", other),
    }
}

fn realm() -> RealmId {
    RealmId::of_name("io.example")
}

fn worker(entry: &Value) -> Result<Value> {
    let count = entry["config"].int("stations")?;
    let mut client = peer::client(peer::config(key(2)), count, [3; 32], at(0))?;
    let mut request = peer::lagging(realm(), TOPIC).worker();
    if entry["config"].has("paced") {
        request = request.on_full(OnFull::Pause);
    }
    let reader = client.subscribe(at(0), request)?;
    let (mut stations, mut delivered) = (BTreeMap::<u8, Peer>::new(), 0);
    entry.each_step(|step| {
        let (now, mut job) = (step.now()?, None);
        advance(&mut client, now)?;
        match step.kind(&["connect", "disconnect", "from", "poll", "timeout"])? {
            "connect" => {
                let (index, capabilities) = (step.int("connect")?, step.int("capabilities")?);
                stations.insert(index, Peer::in_mesh(&mut client, now, index, capabilities)?);
            }
            "disconnect" => {
                let station = stations.remove(&step.int("disconnect")?);
                (station.ok_or("the link is not up")?).disconnect(&mut client, now)?;
            }
            "from" => send(&mut client, stations.get_mut(&step.int("from")?), step)?,
            "poll" => job = next_job(&mut client, reader),
            _ => {}
        }
        advance(&mut client, now)?;
        let mut out = Vec::new();
        for (index, station) in &stations {
            for mut frame in receive(&mut client, station, now)? {
                frame["to"] = json!(index);
                // A paced worker chooses these.
                for key in ["items", "bytes", "since"] {
                    frame[key] = Value::Null;
                }
                out.push(without_nulls(frame));
            }
        }
        delivered += usize::from(job.is_some());
        out.extend(job.map(|seq| json!({ "job": seq })));
        step.check("out", out)
    })?;
    Ok(json!({ "delivered": delivered }))
}

/// Reads past all notices, and returns the number of the first fact.
fn next_job(client: &mut Client, reader: SubscriptionId) -> Option<u64> {
    std::iter::from_fn(|| client.poll_item(reader)).find_map(|item| match item {
        Item::Fact(fact) => Some(fact.seq()),
        _ => None,
    })
}

fn sender(entry: &Value) -> Result<Value> {
    let mut client = peer::client(ClientConfig::new(key(1)), 1, [3; 32], at(0))?;
    let (mut station, mut sent) = (None, 0);
    entry.each_step(|step| {
        let now = step.now()?;
        advance(&mut client, now)?;
        match step.kind(&["connect", "disconnect", "hex", "publish"])? {
            "connect" => {
                let capabilities = step.int("capabilities")?;
                station = Some(Peer::answer(&mut client, now, 0, capabilities, None)?);
            }
            "hex" => send(&mut client, station.as_mut(), step)?,
            "publish" => _ = client.publish(now, Publish::raw(realm(), TOPIC, vec![0]).one())?,
            _ => {}
        }
        let mut out = outcomes(&mut client);
        let body = step.bytes("hex").unwrap_or_default();
        if step.has("disconnect") || matches!(decode(&body), Ok(Frame::Goodbye(_))) {
            (station.take().ok_or("the link is not up")?).disconnect(&mut client, now)?;
        }
        for now in [now, at(step.int::<u64>("at_ms")? + SENDER_STEP_MS)] {
            advance(&mut client, now)?;
            if let Some(station) = &station {
                let frames = publications(&station.receive(&mut client, now)?)?;
                sent += frames.len();
                out.extend(frames);
            }
        }
        out.extend(outcomes(&mut client));
        step.check("out", out)
    })?;
    Ok(json!({ "sent": sent }))
}

/// The id and the number of each `publish` among these frames.
fn publications(bodies: &[Vec<u8>]) -> Result<Vec<Value>> {
    let mut out = Vec::new();
    for body in bodies {
        if let Frame::Publish(frame) = decode(body)? {
            let seq = Publication::parse(frame.publication, Profile::ED25519)?.seq;
            out.push(json!({ "publish": frame.id, "seq": seq }));
        }
    }
    Ok(out)
}

fn outcomes(client: &mut Client) -> Vec<Value> {
    let texts = std::iter::from_fn(|| client.poll_action()).filter_map(|action| match action {
        Action::Settle {
            outcome: Outcome::Refused(reason),
            ..
        } => Some(reason.text()),
        Action::Settle { outcome, .. } => Some(outcome.code().text()),
        _ => None,
    });
    texts.map(|text| json!({ "outcome": text })).collect()
}
