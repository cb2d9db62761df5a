//! Runs the test vectors in `resume.json`, which check what a real `Station` (server) does when a
//! subscriber returns with the position up to which it had read. The station must replay what the
//! subscriber has missed, or say that it no longer can.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::crypto::Profile;
use tidings::wire::{self, Body, Draft, Frame, PREFIX, Position, Publication, ResumeOutcome};
use tidings::{Now, RunId, Station, StationConfig, StationLimits, Turn};

use crate::entry::{Fields, Result, START, at, ensure, intern, key, millis, unknown};
use crate::peer::{self, Peer, advance, decode};
use crate::publish_rig::realm;
use crate::wire::frames;

/// A run id that the station never draws.
const FOREIGN_RUN: RunId = RunId::new([0xee; 8]);

/// Each subscription has a link of its own, so all of them use this id.
const SUBSCRIPTION: u64 = 1;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let mut history = History::default();
    let mut live = Live::start(&entry["config"], at(0), 0)?;
    entry.each_step(|step| {
        let (now, mut out) = (step.now()?, Vec::new());
        advance(&mut live.station, now)?;
        while live.station.handle_timeout(now) == Turn::More {}
        match step.kind(&["publish", "subscribe", "unsubscribe", "read", "restart"])? {
            "publish" => live.publish(now, &step["publish"])?,
            "subscribe" => out.push(live.subscribe(now, step, &mut history)?),
            "unsubscribe" => {
                let peer = live.subscribers.remove(step.text("unsubscribe")?);
                let mut peer = peer.ok_or("no such subscription")?;
                peer.send(&mut live.station, now, &Frame::Unsubscribe(SUBSCRIPTION))?;
            }
            "read" => out = live.read(now, step, &mut history)?,
            _ => live = Live::start(&entry["config"], now, history.runs.len().try_into()?)?,
        }
        step.check("out", out)
    })?;
    Ok(json!({
        "resumed": history.resumed, "expired": history.expired,
        "replayed": history.replayed, "skipped": history.skipped,
    }))
}

/// The state that outlives a restart of the station.
#[derive(Default)]
struct History {
    /// Run ids in the order in which subscribers learned of them.
    runs: Vec<RunId>,
    subscriptions: u8,
    resumed: u64,
    expired: u64,
    replayed: u64,
    skipped: u64,
}

/// The running station and its links.
struct Live {
    station: Station,
    publisher: Peer,
    last_seq: u64,
    subscribers: BTreeMap<String, Peer>,
}

impl Live {
    fn start(config: &Value, now: Now, entropy: u8) -> Result<Self> {
        let mut limits = StationLimits::default();
        limits.ring_items = config.size("items")?;
        limits.ring_bytes = config.int("bytes")?;
        limits.publication_bytes = limits.publication_bytes.min(limits.ring_bytes);
        let mut station = peer::station(StationConfig::new(key(3)).limits(limits), entropy)?;
        advance(&mut station, now)?;
        Ok(Self {
            publisher: Peer::node(&mut station, now, &key(1), 0)?,
            station,
            last_seq: 0,
            subscribers: BTreeMap::new(),
        })
    }

    /// Publishes an object that is padded to exactly `bytes` bytes.
    fn publish(&mut self, now: Now, input: &Value) -> Result<()> {
        self.last_seq += 1;
        let (key, length) = (key(1), input.size("bytes")?);
        let sample = wire::to_payload(&"x".repeat(128))?;
        let mut draft = Draft {
            realm: realm(),
            topic: input.text("topic")?,
            publisher: key.node_id(),
            epoch: Some(START * 1000),
            seq: self.last_seq,
            published_at: now.wall,
            ttl_ms: input.optional_int("ttl_ms")?,
            one: false,
            body: Body::Payload(&sample),
        };
        let padding = (128 + length).saturating_sub(draft.object_len(Profile::ED25519));
        let (payload, mut object) = (wire::to_payload(&"x".repeat(padding))?, Vec::new());
        draft.body = Body::Payload(&payload);
        draft.sign(&key, &mut object)?;
        ensure!(object.len() == length, "cannot pad to {length} bytes");
        let frame = Frame::Publish(wire::Publish {
            id: self.last_seq,
            route: wire::Route::All,
            publication: &object,
        });
        self.publisher.send(&mut self.station, now, &frame)?;
        self.publisher.receive(&mut self.station, now).map(drop)
    }

    fn subscribe(&mut self, now: Now, step: &Value, history: &mut History) -> Result<Value> {
        let position = |input: &Value| -> Result<Position> {
            let run = *history.runs.get(input.size("run")?).unwrap_or(&FOREIGN_RUN);
            input.int("offset").map(|offset| Position { run, offset })
        };
        let frame = Frame::Subscribe(wire::Subscribe {
            id: SUBSCRIPTION,
            realm: realm(),
            filter: step.text("filter")?,
            resume: step.get("resume").map(position).transpose()?,
            worker: false,
        });
        // Subscribers take turns with the seeds from 128 up, which no other party uses.
        history.subscriptions = history.subscriptions.wrapping_add(1);
        let mut peer = Peer::node(&mut self.station, now, &key(128 | history.subscriptions), 0)?;
        peer.send(&mut self.station, now, &frame)?;
        // Read only the answer. Events stay at the station until a `read` step.
        let mut bytes = Vec::new();
        let transmit = self.station.poll_transmit(peer.link, &mut bytes);
        let alone = transmit.is_some_and(|transmit| transmit.len() == bytes.len());
        let answer = match bytes.get(PREFIX..).map(decode) {
            Some(Ok(Frame::Subscribed(answer))) if alone => answer,
            other => return unknown("answer", other),
        };
        self.subscribers
            .insert(step.text("subscribe")?.into(), peer);
        match answer.resume {
            ResumeOutcome::Resumed { count } => {
                history.resumed += 1;
                history.replayed += count;
            }
            ResumeOutcome::Expired { .. } => history.expired += 1,
            _ => {}
        }
        let mut out = frames::resume(answer.resume)?;
        let run = intern(&mut history.runs, answer.position.run);
        out["position"] = json!({ "run": run, "offset": answer.position.offset });
        Ok(out)
    }

    fn read(&mut self, now: Now, step: &Value, history: &mut History) -> Result<Vec<Value>> {
        let peer = self.subscribers.get(step.text("read")?);
        let (peer, mut out) = (peer.ok_or("no such subscription")?, Vec::new());
        for body in peer.receive(&mut self.station, now)? {
            match decode(&body)? {
                Frame::Event(event) => {
                    Publication::parse(event.publication, Profile::ED25519)?;
                    out.push(json!({ "event": event.offset }));
                }
                Frame::Skipped(frame) => {
                    history.skipped += frame.count;
                    // The reported ages must include the first and the last lost publication.
                    let mut item = json!({ "skipped": frame.count });
                    for end in ["first_at_ms", "last_at_ms"] {
                        let admitted: u64 = step["out"][out.len()].int(end)?;
                        let age = millis(now.mono).checked_sub(admitted);
                        let inside = age.is_some_and(|age| (frame.to..=frame.from).contains(&age));
                        ensure!(inside, "`{end}` is outside the window of {frame:?}");
                        item[end] = admitted.into();
                    }
                    out.push(item);
                }
                Frame::Progress(_) | Frame::Ping(_) => {}
                other => return unknown("frame", other),
            }
        }
        Ok(out)
    }
}
