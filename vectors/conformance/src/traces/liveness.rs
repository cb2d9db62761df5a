//! Runs the test vectors in `liveness.json`, which check when one end of a connection sends
//! keepalive probes, and when it gives up on the other end.

use serde_json::{Value, json};
use tidings::link::{HandshakeStep, Link};
use tidings::wire::{Frame, PREFIX, Role};
use tidings::{Binding, Duration};

use crate::entry::{Fields, Result, at, key, millis, unknown};
use crate::peer::{decode, local_settings, next_body};

/// A nonce that no probe of the link has.
const FOREIGN_NONCE: [u8; 16] = [0xee; 16];

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let mut link = established(entry["config"].int("probe_every_ms")?)?;
    let mut nonces = Vec::new();
    entry.each_step(|step| {
        let (now, mut out) = (step.now()?, Vec::new());
        match step.kind(&["queue", "reads", "write", "pong", "slept", "timeout"])? {
            _ if link.error().is_some() => {}
            "queue" => link.handle_queued(step.size("queue")?),
            "reads" => link.handle_paused(now.mono, !step.flag("reads")?),
            "write" if step["write"] == "all" => {
                link.handle_written(now, link.queued().saturating_sub(link.written()) as usize)
            }
            "write" => link.handle_written(now, step.size("write")?),
            "pong" => {
                let index = step["pong"].as_u64().and_then(|probe| probe.checked_sub(1));
                let nonce = index.and_then(|index| nonces.get(index as usize));
                let answered = link.handle_pong(now, nonce.unwrap_or(&FOREIGN_NONCE));
                out.push(if answered { "answered" } else { "stray" });
            }
            "slept" => link.handle_suspect(now.mono),
            _ => out.extend(
                link.handle_timeout(now.mono)
                    .err()
                    .map(|error| error.text()),
            ),
        }
        if let Some(body) = next_body(&mut link) {
            match decode(&body)? {
                Frame::Ping(nonce) => nonces.push(*nonce),
                other => return unknown("probe", other),
            }
            out.push("probe");
        }
        step.check("out", out)?;
        step.check("deadline_ms", link.poll_timeout().map(millis))
    })?;
    let counts = link.probes();
    Ok(json!({ "probes": counts.sent, "missed": counts.missed, "stray": counts.stray }))
}

/// The dialling end of a link whose handshake ends at time 0.
fn established(probe_every_ms: u64) -> Result<Link> {
    let (now, node_key, station_key) = (at(0), key(1), key(3));
    let mut settings = local_settings(&node_key, Role::Node);
    settings.probe_every = Duration::from_millis(probe_every_ms);
    let mut node = Link::dial(now.mono, settings, None, Binding::Local, [1; 32])?;
    let settings = local_settings(&station_key, Role::Station);
    let mut station = Link::accept(now.mono, settings, Binding::Local, [2; 32])?;
    while let Some(body) = next_body(&mut node) {
        node.handle_written(now, PREFIX + body.len());
        if let HandshakeStep::Verified(_) = station.handle_frame(now, &body, &station_key)? {
            station.admit(&station_key)?;
        }
        let answer = next_body(&mut station).ok_or("the handshake did not finish")?;
        node.handle_frame(now, &answer, &node_key)?;
    }
    Ok(node)
}
