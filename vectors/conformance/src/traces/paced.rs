//! Runs the test vectors in `credit.json` and `history.json`, which check flow control and the
//! replay of stored publications at a real `Station` (server).
//!
//! Their subscriptions are *paced*: the station may send only as much as the subscriber has
//! allowed, which is its *credit*. If a vector needs history, the station gets a store in memory.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::crypto::Profile;
use tidings::internal::drill;
use tidings::store::{MemoryStore, Request, Retention};
use tidings::wire::{Frame, Publication, SubscribePaced};
use tidings::{Now, RealmId, RunId, Station, StationConfig, StationLimits};

use super::exchange::{describe, send};
use crate::entry::{Fields, Result, at, ensure, intern, key, unknown, without_nulls};
use crate::peer::{self, Peer, advance};

const KINDS: &[&str] = &[
    "connect",
    "from",
    "timeout",
    "progress",
    "restart",
    "backup",
    "disk_full",
    "damage",
];
/// The most rounds of store requests and output in one step.
const MAX_ROUNDS: usize = 10_000;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let config = &entry["config"];
    let mut rig = Rig::start(config, MemoryStore::new(0), 0, false, at(0))?;
    let (mut backup, mut runs, mut frames) = (MemoryStore::new(0), Vec::new(), 0);
    entry.each_step(|step| {
        let now = step.now()?;
        advance(&mut rig.station, now)?;
        match step.kind(KINDS)? {
            "connect" => {
                let (key, capabilities) = (key(step.int("seed")?), step.int("capabilities")?);
                let peer = Peer::node(&mut rig.station, now, &key, capabilities)?;
                rig.peers.insert(step.text("connect")?.to_owned(), peer);
            }
            "from" => rig.send(step, &runs)?,
            "backup" => backup = back_up(&rig.store, step.has("marked"))?,
            "disk_full" => rig.store.is_full = true,
            "damage" => rig.store.damage(step.int("damage")?),
            "restart" => {
                let mut store = match step.text("restart")? {
                    "intact" => rig.store.clone(),
                    "backup" => backup.clone(),
                    other => return unknown("store", other),
                };
                store.is_full = rig.store.is_full;
                let restarts = rig.restarts.wrapping_add(1);
                rig = Rig::start(config, store, restarts, step.has("trial"), now)?;
            }
            _ => {}
        }
        let mut out = Vec::new();
        for (name, bodies) in settle(&mut rig.station, &mut rig.store, &mut rig.peers, now)? {
            for mut frame in list(&bodies, step.has("progress"), &mut runs)? {
                frame["to"] = json!(name);
                out.push(frame);
            }
        }
        if config["any_answers"] == true {
            out.retain(|frame| frame["frame_type"] != "published");
        }
        for (frame, wanted) in out.iter_mut().zip(step.list("out")?) {
            if includes(&frame["ages"], &wanted["ages"]) == Some(true) {
                frame["ages"] = wanted["ages"].clone();
            }
        }
        frames += out.len();
        step.check("out", out)
    })?;
    Ok(json!({ "frames": frames }))
}

pub(super) fn realm() -> RealmId {
    RealmId::of_name("io.example")
}

/// Whether one window includes another. Each is the age of its start and that of its end.
fn includes(outer: &Value, inner: &Value) -> Option<bool> {
    Some(outer[0].as_u64()? >= inner[0].as_u64()? && outer[1].as_u64()? <= inner[1].as_u64()?)
}

fn back_up(store: &MemoryStore, is_marked: bool) -> Result<MemoryStore> {
    let mut copy = store.clone();
    if is_marked {
        let mark = copy.contents().mark_copy();
        copy.serve(Request::Commit(mark.ok_or("the store takes no mark")?));
    }
    Ok(copy)
}

/// One run of the station.
struct Rig {
    station: Station,
    /// A station that keeps nothing leaves the store alone.
    store: MemoryStore,
    peers: BTreeMap<String, Peer>,
    restarts: u8,
}

impl Rig {
    fn start(
        input: &Value,
        store: MemoryStore,
        restarts: u8,
        is_trial: bool,
        now: Now,
    ) -> Result<Self> {
        let mut limits = StationLimits::default();
        limits.ring_items = input.size("ring_items")?;
        let mut config = drill(StationConfig::new(key(3)).limits(limits), is_trial);
        if input.flag("keep")? {
            config = config.keep(realm(), Retention::default(), store.contents());
        }
        Ok(Self {
            station: peer::station_at(config, restarts, now)?,
            store,
            peers: BTreeMap::new(),
            restarts,
        })
    }

    /// Sends the step's body, with the numbered `run` in its `resume`.
    fn send(&mut self, step: &Value, runs: &[RunId]) -> Result<()> {
        let peer = self.peers.get_mut(step.text("from")?);
        let Some(run) = step.optional_int::<usize>("run")? else {
            return send(&mut self.station, peer, step);
        };
        let body = step.bytes("hex")?;
        let mut frame = Frame::decode_with(&body, u64::MAX)?;
        let (Frame::Subscribe(subscribe) | Frame::SubscribePaced(SubscribePaced { subscribe, .. })) =
            &mut frame
        else {
            return Err("only a subscription has a `run`".into());
        };
        let position = subscribe.resume.as_mut().ok_or("`run` needs a `resume`")?;
        position.run = *runs.get(run).ok_or("no position had this `run`")?;
        peer.ok_or("the link is not up")?
            .send(&mut self.station, step.now()?, &frame)
    }
}

/// Serves the store and reads every link, until the station is idle.
pub(super) fn settle(
    station: &mut Station,
    store: &mut MemoryStore,
    peers: &mut BTreeMap<String, Peer>,
    now: Now,
) -> Result<BTreeMap<String, Vec<Vec<u8>>>> {
    let mut received = BTreeMap::<_, Vec<_>>::new();
    let mut was_idle = false;
    for _ in 0..MAX_ROUNDS {
        let mut is_idle = true;
        advance(station, now)?;
        for (name, peer) in &mut *peers {
            let mut bodies = std::mem::take(&mut peer.early);
            bodies.extend(peer.receive(station, now)?);
            is_idle &= bodies.is_empty();
            received.entry(name.clone()).or_default().extend(bodies);
        }
        match station.poll_store(realm()) {
            Some(mut request) => {
                // One entry per page makes every replay cross pages.
                if let Request::Read(read) = &mut request {
                    read.max_bytes = 1;
                }
                let event = store.serve(request);
                station.handle_store(now, realm(), event);
                was_idle = false;
            }
            // A poll without a request may still have answered a waiting subscription.
            None if is_idle && was_idle => return Ok(received),
            None => was_idle = is_idle,
        }
    }
    Err("the station does not become idle".into())
}

/// Lists the frames of one link without the details that are the station's own choice.
fn list(bodies: &[Vec<u8>], with_progress: bool, runs: &mut Vec<RunId>) -> Result<Vec<Value>> {
    let (mut out, mut last_progress, mut previous) = (Vec::new(), None, None);
    for body in bodies {
        let frame = Frame::decode_with(body, u64::MAX)?;
        let mut listed = describe(&frame)?;
        match frame {
            Frame::Ping(_) => continue,
            Frame::Progress(progress) => {
                listed["behind"] = json!(progress.behind_ms > 0);
                listed["behind_ms"] = Value::Null;
                (last_progress, previous) = (Some(without_nulls(listed)), Some(progress.offset));
                continue;
            }
            Frame::CaughtUp(_) | Frame::Replayed(_) => {
                ensure!(previous.is_some(), "no `progress` precedes {listed}");
                listed["after"] = json!(previous);
            }
            Frame::Event(event) => {
                let publication = Publication::parse(event.publication, Profile::ED25519)?;
                listed["topic"] = json!(publication.topic);
                listed["seq"] = json!(publication.seq);
            }
            Frame::Subscribed(answer) => {
                listed["position"]["run"] = intern(runs, answer.position.run).into();
                if listed["resume"]["outcome"] == "expired" {
                    listed["position"] = json!({ "run": listed["position"]["run"] });
                }
            }
            Frame::Checkpoint(checkpoint) => {
                listed["position"]["run"] = intern(runs, checkpoint.position.run).into();
            }
            Frame::Skipped(_) => {
                let ages = json!([listed["from"].take(), listed["to"]]);
                if listed["reason"] == "peer_interrupted" {
                    listed["ages"] = ages;
                }
            }
            Frame::Published(_) => listed["limit"] = Value::Null,
            Frame::Goodbye(_) if listed["reason"] == "draining" => listed["detail"] = Value::Null,
            _ => {}
        }
        // Answers may overtake the stream.
        if !matches!(frame, Frame::Pong(_) | Frame::Published(_)) {
            previous = None;
        }
        out.push(without_nulls(listed));
    }
    out.extend(last_progress.filter(|_| with_progress));
    Ok(out)
}
