//! Runs the test vectors in `continuity.json`, which check what a subscriber is told when its
//! connections end and return: that it was interrupted, and then either that a replay has made up
//! for the outage or that publications may be missing.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::code::CloseReason;
use tidings::inbound::continuity::{
    Accepted, CarrierSlot, Continuity, ContinuityEvent, Resume, Skip,
};
use tidings::wire::Position;
use tidings::{NodeId, RunId, WallMs};

use crate::entry::{Fields, Result, ensure, millis, unknown, without_nulls};

type Machine = Continuity<[u8; 4], Vec<CarrierSlot<[u8; 4]>>>;

const STEPS: &[&str] = &[
    "accept", "earlier", "end", "event", "progress", "skipped", "timeout",
];

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let mut machine = Machine::new(vec![None; entry["config"].size("slots")?]);
    let mut counts = BTreeMap::from([("interrupted", 0), ("resumed", 0), ("gap", 0)]);
    entry.each_step(|step| {
        let mut out = Vec::new();
        if step.has("ask") {
            let position = machine.position_of(&node(step, "ask")?).map(|position| {
                let run = String::from_utf8_lossy(position.run.as_bytes());
                json!({ "run": run.trim_end_matches('\0'), "offset": position.offset })
            });
            out.push(json!({ "resume": position }));
        } else if let Some(event) = apply(&mut machine, step)? {
            let (kind, fields) = describe(event)?;
            *counts.entry(kind).or_default() += 1;
            out.push(json!({ kind: without_nulls(fields) }));
        }
        step.check("out", out)?;
        step.check("deadline_ms", machine.poll_timeout().map(millis))
    })?;
    Ok(json!(counts))
}

fn apply(machine: &mut Machine, step: &Value) -> Result<Option<ContinuityEvent>> {
    let (now, kind) = (step.now()?, step.kind(STEPS)?);
    let input = &step[kind];
    let link = || padded(input, "link");
    Ok(match kind {
        "accept" => {
            let accepted = Accepted {
                link: link()?,
                station: node(input, "station")?,
                mesh: padded(input, "mesh")?,
                since: input.clocks("since_ms", "since_wall_ms")?,
                resume: match input.text("resume")? {
                    "none" => Resume::None,
                    "expired" => Resume::Expired,
                    "resumed" => Resume::Resumed {
                        count: input.int("count")?,
                    },
                    other => return unknown("resume outcome", other),
                },
                position: position(input)?,
            };
            machine.handle_accepted(now, accepted)
        }
        "earlier" => {
            let (station, mesh) = (node(input, "station")?, padded(input, "mesh")?);
            let read_until = WallMs::new(input.int("level_wall_ms")?);
            let imported = machine.import(now, station, mesh, position(input)?, read_until);
            ensure!(imported, "no slot is free for the imported position");
            None
        }
        "end" => machine.handle_ended(now, link()?, input.code("reason", CloseReason::from_text)?),
        "event" => {
            let is_carrier = machine.carrier(link()?).is_some();
            let advance = machine.handle_event(link()?, input.int("offset")?);
            ensure!(advance.is_some() == is_carrier, "only carriers advance");
            None
        }
        "progress" => {
            let sent = input
                .has("said_ms")
                .then(|| input.clocks("said_ms", "said_wall_ms"));
            let (offset, behind) = (input.int("offset")?, input.int("behind_ms")?);
            let _advance = machine.handle_progress(now, link()?, offset, behind, sent.transpose()?);
            None
        }
        "skipped" => {
            let skip = Skip {
                from: input.int("from")?,
                to: input.int("to")?,
                count: input.int("count")?,
                peer: input.has("peer").then(|| node(input, "peer")).transpose()?,
            };
            machine.handle_skipped(now, link()?, &skip)
        }
        _ => machine.handle_timeout(now),
    })
}

fn describe(event: ContinuityEvent) -> Result<(&'static str, Value)> {
    Ok(match event {
        ContinuityEvent::Gap {
            from,
            to,
            reason,
            count,
        } => {
            let (from, to) = (from.as_millis(), to.as_millis());
            let gap = json!({ "from": from, "to": to, "reason": reason.text(), "count": count });
            ("gap", gap)
        }
        ContinuityEvent::Interrupted { from, reason } => (
            "interrupted",
            json!({ "from": from.as_millis(), "reason": reason.text() }),
        ),
        ContinuityEvent::Resumed { recovered } => ("resumed", json!(recovered)),
        other => return unknown("event", other),
    })
}

/// Makes an id from the short name that a trace gives to a station, mesh, link or run.
fn padded<const N: usize>(input: &Value, key: &str) -> Result<[u8; N]> {
    let (name, mut id) = (input.text(key)?, [0; N]);
    ensure!(name.len() <= N, "`{key}` must be at most {N} bytes");
    id[..name.len()].copy_from_slice(name.as_bytes());
    Ok(id)
}

fn node(input: &Value, key: &str) -> Result<NodeId> {
    padded(input, key).map(NodeId::new)
}

fn position(input: &Value) -> Result<Position> {
    Ok(Position {
        run: RunId::new(padded(input, "run")?),
        offset: input.int("offset")?,
    })
}
