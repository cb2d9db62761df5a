//! Runs the test vectors in `backoff.json`, which check how long a client waits before it dials a
//! station (server) again. The client has a second station, which stays up.

use serde_json::{Value, json};
use tidings::code::{CloseReason, HandshakeRefusal};
use tidings::wire::{Frame, Goodbye};
use tidings::{Action, Client, LinkState, Now, StationRef};

use crate::entry::{Fields, Result, at, ensure, key, millis};
use crate::peer::{self, Peer, advance};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let config = &entry["config"];
    let station: u8 = config.int("station")?;
    ensure!(station < 2, "`station` must be 0 or 1");
    let (mut now, mut longest) = (at(0), 0);
    let mut client = peer::client(peer::config(key(1)), 2, config.array("seed")?, now)?;
    Peer::station(&mut client, now, 1 - station)?;
    entry.each_step(|step| {
        let ended = attempt(&mut client, now, station, step)?;
        let state = client.status().links[usize::from(station)].state;
        let LinkState::Waiting { until } = state else {
            return Err(format!("the client does not wait: {state:?}").into());
        };
        while client.poll_action().is_some() {}
        now = at(millis(until));
        advance(&mut client, now)?;
        let actions = std::iter::from_fn(|| client.poll_action());
        let dials = actions.filter(|action| matches!(action, Action::Dial { .. }));
        ensure!(dials.count() == 1, "the client must dial exactly once");
        let wait = millis(until).saturating_sub(millis(ended.mono));
        longest = wait.max(longest);
        step.check("out", wait)
    })?;
    Ok(json!({ "waits": entry.list("steps")?.len(), "longest": longest }))
}

/// Plays one connection attempt and returns the time at which it ended.
fn attempt(client: &mut Client, now: Now, station: u8, step: &Value) -> Result<Now> {
    let (lived, away): (u64, _) = (step.int("lived_ms")?, step.flag("away")?);
    if lived == 0 && !away {
        client.handle_dial_failed(now, StationRef(station.into()), "refused")?;
        return Ok(now);
    }
    let refusal = (lived == 0).then_some(HandshakeRefusal::Full);
    let mut peer = Peer::answer(client, now, station, 0, refusal)?;
    let end = at(millis(now.mono) + lived);
    advance(client, end)?;
    if lived > 0 && away {
        let (reason, detail) = (CloseReason::Draining, "");
        peer.send(client, end, &Frame::Goodbye(Goodbye { reason, detail }))?;
    }
    peer.disconnect(client, end)?;
    Ok(end)
}
