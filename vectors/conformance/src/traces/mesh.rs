//! Runs the test vectors in `mesh.json`, which check how a station (server) shares subscriptions
//! and publications with the other stations of its cluster, or *mesh*. The runner plays those
//! stations and the clients against a real `Station`, and compares the frames that it sends.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::wire::capability::WORKERS;
use tidings::wire::{FeedOpen, Frame, InterestAck, Position, Role};
use tidings::{Duration, Now, Station, StationConfig, StationLimits};

use super::exchange::{describe, send};
use crate::entry::{Fields, Result, intern, key};
use crate::peer::{self, Peer, advance};

/// The capability bit `mesh`.
const MESH: u64 = 2;

/// A node or a peer.
struct Remote {
    peer: Peer,
    role: Role,
    /// The `to_version` and number of added entries of each unconfirmed `interest`.
    unconfirmed: Vec<(u64, usize)>,
}

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let mut station = peer::station(config(&entry["config"])?, 0)?;
    let (mut remotes, mut runs, mut frames) = (BTreeMap::new(), Vec::new(), 0);
    entry.each_step(|step| {
        let (now, mut out) = (step.now()?, Vec::new());
        advance(&mut station, now)?;
        match step.kind(&[
            "connect",
            "disconnect",
            "from",
            "resume",
            "confirm",
            "timeout",
        ])? {
            "connect" => {
                let is_peer = entry["config"].list("peers")?.contains(&step["seed"]);
                remotes.insert(
                    step.text("connect")?,
                    Remote::connect(&mut station, step, is_peer)?,
                );
            }
            "disconnect" => {
                let remote = remotes.remove(step.text("disconnect")?);
                remote
                    .ok_or("the link is not up")?
                    .peer
                    .disconnect(&mut station, now)?;
            }
            "timeout" => {}
            kind => {
                let remote = remotes
                    .get_mut(step.text(kind)?)
                    .ok_or("the link is not up")?;
                match kind {
                    "resume" => remote.resume(&mut station, step, &runs)?,
                    "confirm" => remote.confirm(&mut station, now)?,
                    _ => send(&mut station, Some(&mut remote.peer), step)?,
                }
            }
        }
        advance(&mut station, now)?;
        for (name, remote) in &mut remotes {
            for mut frame in remote.receive(&mut station, now)? {
                if let Some(run) = frame.pointer_mut("/position/run") {
                    *run = intern(&mut runs, run.take()).into();
                }
                frame["link"] = json!(name);
                out.push(frame);
            }
        }
        frames += out.len();
        step.check("out", out)
    })?;
    Ok(json!({ "frames": frames }))
}

impl Remote {
    fn connect(station: &mut Station, step: &Value, is_peer: bool) -> Result<Self> {
        let announced = step["capabilities"].as_u64().unwrap_or(0);
        let (role, capabilities) = if is_peer {
            (Role::Station, MESH | announced)
        } else {
            (Role::Node, announced)
        };
        Ok(Self {
            peer: Peer::dial(
                station,
                step.now()?,
                &key(step.int("seed")?),
                role,
                capabilities,
            )?,
            role,
            unconfirmed: Vec::new(),
        })
    }

    fn resume(&mut self, station: &mut Station, step: &Value, runs: &[Value]) -> Result<()> {
        let run = runs.get(step.size("run")?).and_then(Value::as_str);
        let resume = Some(Position {
            run: run.ok_or("the station has not named this run")?.parse()?,
            offset: step.int("offset")?,
        });
        self.peer.send(
            station,
            step.now()?,
            &Frame::FeedOpen(FeedOpen { mesh: None, resume }),
        )
    }

    fn confirm(&mut self, station: &mut Station, now: Now) -> Result<()> {
        for (to_version, entries) in self.unconfirmed.drain(..) {
            let accepted = &vec![0xff; entries.div_ceil(8)];
            self.peer.send(
                station,
                now,
                &Frame::InterestAck(InterestAck {
                    accepted,
                    to_version,
                }),
            )?;
        }
        Ok(())
    }

    /// Reads the station's frames, and removes what an implementation may choose freely.
    fn receive(&mut self, station: &mut Station, now: Now) -> Result<Vec<Value>> {
        let mut out = Vec::new();
        let early = std::mem::take(&mut self.peer.early);
        for body in [early, self.peer.receive(station, now)?].concat() {
            match Frame::decode_with(&body, WORKERS)? {
                Frame::Ping(_) | Frame::InterestIdle(_) => {}
                Frame::Progress(_) if self.role == Role::Node => {}
                frame @ Frame::Interest(_) => {
                    let fields = describe(&frame)?;
                    let added = fields.list("add")?;
                    self.unconfirmed
                        .push((fields.int("to_version")?, added.len()));
                    out.extend(
                        added
                            .iter()
                            .map(|add| json!({ "frame_type": frame.frame_type(), "add": add })),
                    );
                }
                Frame::InterestAck(mut ack) => {
                    while let [rest @ .., 0] = ack.accepted {
                        ack.accepted = rest;
                    }
                    out.push(describe(&Frame::InterestAck(ack))?);
                }
                frame => out.push(describe(&frame)?),
            }
        }
        out.sort_by(|a, b| a["frame_type"].as_str().cmp(&b["frame_type"].as_str()));
        Ok(out)
    }
}

fn config(input: &Value) -> Result<StationConfig> {
    let mut limits = StationLimits::default();
    limits.claims_per_peer = input.size("claims_per_peer")?;
    limits.peer_ring_items = input.size("peer_ring_items")?;
    let mut config = StationConfig::new(key(3)).limits(limits);
    for seed in input.list("peers")? {
        let seed = seed.as_u64().and_then(|seed| seed.try_into().ok());
        config = config.peer(key(seed.ok_or("`peers` must list seed bytes")?).node_id());
    }
    if let Some(name) = input["name"].as_str() {
        config = config.mesh_name(name);
    }
    Ok(config.interest_interval(Duration::ZERO))
}
