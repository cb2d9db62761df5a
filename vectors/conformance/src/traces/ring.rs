//! Runs the test vectors in `ring.json`, which check the ring buffer that holds recent
//! publications. Positions in it keep rising when old items are dropped, so a reader that has
//! fallen behind must learn exactly how many it has lost.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::ring::{HeapRing, ReadFrom};

use crate::entry::{Fields, Result, ensure, unknown};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let config = &entry["config"];
    // Each item holds its own position.
    let mut ring: HeapRing<u64> =
        HeapRing::with_capacity(config.size("items")?, config.int("bytes")?).starting_at(1);
    let (mut readers, mut closed) = (BTreeMap::new(), false);
    let (mut pushed, mut read, mut lagged) = (0, 0, 0);
    entry.each_step(|step| {
        let mut out = Vec::new();
        match step.kind(&["push", "give_up", "reader", "resume", "close", "read"])? {
            "push" => {
                out.push(json!({ "pushed": ring.push(ring.end(), step.int("push")?) }));
                pushed += 1;
            }
            "give_up" => {
                for _ in 0..step.size("give_up")? {
                    ring.give_up_oldest().ok_or("the ring is empty")?;
                }
            }
            "reader" => _ = readers.insert(step.text("reader")?, ring.end()),
            "resume" => {
                let from = step.int::<u64>("after")? + 1;
                let answer = match ring.resume(from) {
                    ReadFrom::Live => json!({ "resumed": 0 }),
                    ReadFrom::From { count, .. } => json!({ "resumed": count }),
                    ReadFrom::Expired { oldest, .. } => json!({ "expired": oldest }),
                    other => return unknown("result", other),
                };
                if answer.has("resumed") {
                    readers.insert(step.text("resume")?, from);
                }
                out.push(answer);
            }
            "close" => closed = true,
            _ => {
                let next = readers
                    .get_mut(step.text("read")?)
                    .ok_or("no such reader")?;
                let missed = ring.missed(*next);
                out.extend((missed > 0).then(|| json!({ "lag": missed })));
                lagged += missed;
                *next += missed;
                let most = step.optional_int("most")?.unwrap_or(u64::MAX);
                for _ in 0..most.min(ring.lag(*next)) {
                    out.push(json!({ "item": ring.get(*next) }));
                    *next += 1;
                    read += 1;
                }
                out.extend((closed && *next == ring.end()).then(|| json!({ "end": true })));
            }
        }
        ensure!(ring.get(ring.end()).is_none(), "an item follows the end");
        step.check("out", out)?;
        step.check("oldest", ring.start())?;
        step.check("newest", ring.end() - 1)
    })?;
    Ok(json!({ "pushed": pushed, "read": read, "lagged": lagged, "gave_up": pushed - ring.len() }))
}
