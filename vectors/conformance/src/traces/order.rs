//! Runs the test vectors in `order.json` and `guess.json`, which check the order in which a
//! subscriber delivers the publications of one publisher on one topic. A `Lane` does that ordering.
//!
//! A publication normally carries an *epoch*, which tells the publisher's runs apart. In
//! `guess.json` it has none, so the subscriber must infer a restart from the sequence numbers.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidings::inbound::drop_report::{LONGEST, QUIET};
use tidings::inbound::lane::{Lane, LaneConfig, LaneItem, Offer, OfferResult, OrderSlot};
use tidings::{Duration, Instant, Mode, Now, WallMs, soonest};

use crate::entry::{Fields, Result, at, ensure, unknown};

type HeapLane<T> = Lane<T, Vec<Option<OrderSlot<T>>>>;

/// A time after every deadline of a trace, in milliseconds.
const END: u64 = 1 << 40;

fn offer(now: Now, epoch: u64, seq: u64) -> Offer {
    Offer {
        epoch,
        seq,
        until: now.wall.saturating_add(900_000),
        replayed: false,
        anycast: false,
        copy_possible: false,
    }
}

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let config = &entry["config"];
    let mut lane = HeapLane::growing(LaneConfig {
        mode: match config.text("mode")? {
            "ordered" => Mode::Ordered,
            "as_arrives" => Mode::AsArrives,
            "latest_only" => Mode::LatestOnly,
            other => return unknown("mode", other),
        },
        order_timeout: Duration::from_millis(config.int("timeout_ms")?),
        order_max_buffer: config.size("buffer")?,
        accepted_wall: WallMs::new(config.int("accepted_wall_ms")?),
        sparse: config["sparse"] == true,
        ..LaneConfig::default()
    });
    let mut seen = Observer::default();
    entry.each_step(|step| seen.step(&mut lane, step))?;
    let stats = lane.stats();
    let counted = (stats.late, stats.superseded, stats.conflicts);
    let observed = (seen.late, seen.superseded, seen.conflicts);
    ensure!(counted == observed, "counts {counted:?}, not {observed:?}");
    let totals = json!({
        "facts": seen.facts, "late": seen.late, "skipped": seen.skipped,
        "superseded": seen.superseded, "conflicts": seen.conflicts,
    });
    lane.handle_timeout(at(END));
    seen.drain(&mut lane)?;
    let all_reported = seen.conflicts_reported == seen.conflicts;
    ensure!(all_reported, "the notices miscount the conflicts");
    Ok(totals)
}

/// Counts a lane's output. A trace lists each conflict, while the lane merges them into notices.
#[derive(Default)]
struct Observer {
    facts: u64,
    late: u64,
    skipped: u64,
    superseded: u64,
    conflicts: u64,
    conflicts_reported: u64,
    /// The times of the first and the latest unreported conflict, by epoch.
    unreported: BTreeMap<u64, (Instant, Instant)>,
}

impl Observer {
    fn step(&mut self, lane: &mut HeapLane<()>, step: &Value) -> Result<()> {
        let kind = step.kind(&["timeout", "close", "offer"])?;
        let mut conflict = None;
        if kind == "timeout" {
            lane.handle_timeout(step.clocks("timeout", "wall_ms")?);
        } else {
            let (now, input) = (step.now()?, &step[kind]);
            let (epoch, seq) = (input.int("epoch")?, input.int("seq")?);
            if kind == "close" {
                ensure!(lane.close(now, epoch, seq), "the drained lane is busy");
            } else {
                match lane.offer(now, offer(now, epoch, seq), ()) {
                    OfferResult::Taken => {}
                    OfferResult::Superseded(()) => self.superseded += 1,
                    OfferResult::Conflict(()) => conflict = Some((now.mono, epoch, seq)),
                    other => return unknown("result", other),
                }
            }
        }
        let mut out = self.drain(lane)?;
        if let Some((now, epoch, seq)) = conflict {
            self.conflicts += 1;
            self.unreported.entry(epoch).or_insert((now, now)).1 = now;
            out.push(json!({ "conflict": [epoch, seq, seq, 1] }));
        }
        step.check("out", out)?;
        let notices = self.unreported.values().flat_map(|(first, latest)| {
            [first.saturating_add(LONGEST), latest.saturating_add(QUIET)]
        });
        let order = step.optional_int("deadline_ms")?.map(Instant::from_millis);
        let (due, wanted) = (lane.poll_timeout(), soonest(order, notices.min()));
        ensure!(due == wanted, "the deadline is {due:?}, wanted {wanted:?}");
        Ok(())
    }

    fn drain(&mut self, lane: &mut HeapLane<()>) -> Result<Vec<Value>> {
        let mut out = Vec::new();
        while let Some(item) = lane.poll() {
            match item {
                LaneItem::Fact {
                    epoch, seq, late, ..
                } => {
                    self.facts += 1;
                    self.late += u64::from(late);
                    out.push(json!({ "fact": [epoch, seq], "late": late }));
                }
                LaneItem::Skipped { epoch, first, last } => {
                    self.skipped = self.skipped.saturating_add(last - first + 1);
                    out.push(json!({ "skipped": [epoch, first, last] }));
                }
                LaneItem::Restarted { epoch, greater } => {
                    out.push(json!({ "restarted": { "epoch": epoch, "greater": greater } }));
                }
                LaneItem::TwoCounters { .. } => out.push(json!({ "two_counters": true })),
                LaneItem::Conflict { epoch, count, .. } => {
                    self.unreported.remove(&epoch);
                    self.conflicts_reported += count;
                }
                other => return unknown("item", other),
            }
        }
        Ok(out)
    }
}

/// Plays the trace twice, because no guess may depend on whether the timer fired before an offer.
pub(crate) fn guess(entry: &Value) -> Result<Value> {
    play_guess(entry, false)?;
    play_guess(entry, true)
}

fn play_guess(entry: &Value, fire_timer: bool) -> Result<Value> {
    let mut lane = HeapLane::growing(LaneConfig {
        order_timeout: Duration::from_millis(entry["config"].int("timeout_ms")?),
        ..LaneConfig::default()
    });
    // A guess shows when the fact leaves the lane, so each fact carries its step.
    let (mut delivered, mut conflicts, mut highest) = (0, 0, 0);
    let mut drain = |lane: &mut HeapLane<&Value>| -> Result<()> {
        while let Some(item) = lane.poll() {
            if let LaneItem::Fact { epoch, item, .. } = item {
                // Guessed epochs count from 1, and the trace counts from 0.
                item.check("out", epoch.checked_sub(1))?;
                delivered += 1;
                highest = epoch.max(highest);
            }
        }
        Ok(())
    };
    entry.each_step(|step| {
        let now = step.now()?;
        if fire_timer {
            lane.handle_timeout(now);
            drain(&mut lane)?;
        }
        let mut offer = offer(now, 0, step["offer"].int("seq")?);
        if let Some(expires_at) = step["offer"].optional_int("expires_at")? {
            offer.until = WallMs::new(expires_at);
        }
        match lane.offer(now, offer, step) {
            OfferResult::Conflict(_) => {
                conflicts += 1;
                step.check("out", Value::Null)
            }
            OfferResult::Taken => drain(&mut lane),
            other => unknown("result", other),
        }
    })?;
    lane.handle_timeout(at(END));
    drain(&mut lane)?;
    let offered = entry.list("steps")?.len() - conflicts;
    ensure!(delivered == offered, "delivers {delivered} of {offered}");
    Ok(json!({ "numberings": highest }))
}
