//! Runs the test vectors in `node.json`, which check the frames that a real `Client` sends as it
//! subscribes, publishes and reconnects. The runner plays the client's only station (server).

use serde_json::{Value, json};
use tidings::RealmId;

use super::exchange::{receive, send};
use crate::entry::{Fields, Result, at, key};
use crate::peer::{self, Peer, advance};
use crate::publish_rig::request;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let config = &entry["config"];
    let (realm, filter) = (RealmId::new(config.array("realm")?), config.text("filter")?);
    let mut client = peer::probing_client(peer::config(key(1)), 1, [3; 32], at(0))?;
    client.subscribe(at(0), peer::lagging(realm, filter))?;
    let (mut station, mut frames) = (None, 0);
    entry.each_step(|step| {
        let now = step.now()?;
        advance(&mut client, now)?;
        match step.kind(&["connect", "disconnect", "hex", "publish", "timeout"])? {
            "connect" => {
                let capabilities = step.optional_int("capabilities")?.unwrap_or(0);
                station = Some(Peer::answer(&mut client, now, 0, capabilities, None)?);
            }
            "disconnect" => station
                .take()
                .ok_or("the link is not up")?
                .disconnect(&mut client, now)?,
            "hex" => send(&mut client, station.as_mut(), step)?,
            "publish" => _ = client.publish(now, request(step.int("publish")?))?,
            _ => {}
        }
        let out = match &station {
            Some(peer) => receive(&mut client, peer, now)?,
            None => Vec::new(),
        };
        frames += out.len();
        step.check("out", out)
    })?;
    Ok(json!({ "frames": frames }))
}
