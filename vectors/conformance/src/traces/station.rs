//! Runs the test vectors in `station.json`, which check the frames with which a real `Station`
//! (server) answers its clients. The runner plays the clients. It also runs a station's side of
//! `jobs.json`.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::{StationConfig, StationLimits};

use super::exchange::{receive, send};
use crate::entry::{Fields, Result, intern, key};
use crate::peer::{self, Peer, advance};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let mut station = peer::station(config(&entry["config"])?, 0)?;
    let (mut peers, mut runs, mut frames) = (BTreeMap::new(), Vec::new(), 0);
    entry.each_step(|step| {
        let (now, mut out) = (step.now()?, Vec::new());
        advance(&mut station, now)?;
        match step.kind(&["connect", "disconnect", "from", "drain", "timeout"])? {
            "connect" => {
                let (key, capabilities) = (key(step.int("seed")?), step.int("capabilities")?);
                let peer = Peer::node(&mut station, now, &key, capabilities)?;
                peers.insert(step.text("connect")?, peer);
            }
            "disconnect" => {
                let peer = peers.remove(step.text("disconnect")?);
                (peer.ok_or("the link is not up")?).disconnect(&mut station, now)?;
            }
            "from" => send(&mut station, peers.get_mut(step.text("from")?), step)?,
            "drain" => station.drain(now),
            _ => {}
        }
        for (name, peer) in peers.iter().filter(|_| step["stalled"] != true) {
            for mut frame in receive(&mut station, peer, now)? {
                if let Some(run) = frame.pointer_mut("/position/run") {
                    *run = intern(&mut runs, run.take()).into();
                }
                frame["to"] = json!(name);
                out.push(frame);
            }
        }
        frames += out.len();
        step.check("out", out)
    })?;
    Ok(json!({ "frames": frames }))
}

fn config(input: &Value) -> Result<StationConfig> {
    let mut limits = StationLimits::default();
    limits.publication_bytes = input.size("publication_bytes")?;
    limits.topics = input.size("topics")?;
    limits.ones_per_link = input.size("ones_per_link")?;
    let mut config = StationConfig::new(key(3)).limits(limits);
    for id in input.list("gateways")? {
        config = config.gateway(id.as_str().ok_or("`gateways` must list ids")?.parse()?);
    }
    Ok(config)
}
