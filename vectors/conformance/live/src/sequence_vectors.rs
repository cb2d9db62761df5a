//! Conformance cases that play the test vectors in `sequences.json` to a subscriber program over a
//! socket. They check the order in which it prints publications, and the losses that it reports.
//! Only the vectors that hold for every subscriber and need no clock to move are played.
//!
//! All dates move to the present. A printed line names neither its publisher nor its *epoch*, which
//! identifies the publisher's run, so each payload names both. Lines of different publishers or
//! epochs may come in any order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::{Value, json};
use tidings::WallMs;
use tidings::crypto::SecretKey;

use crate::facts::{DAY_MS, Facts, MINUTE_MS};
use crate::raw;
use crate::rig::Rig;
use crate::subscription::Subscription;
use crate::vectors::{self, NOW, list, name, number};
use crate::wait::Checked;

/// A subscriber chooses its room, so an entry may need no more epochs of a lane than these.
const MAX_EPOCHS: usize = 2;
/// A program has its own room for open numbers, so an entry must have the default one.
const DEFAULT_RANGES: u64 = 1 << 20;
/// The cases that play the live entries, each with a word in the names of its own. `sequences`
/// plays all others.
const WORDS: [&str; 3] = ["epoch", "publishers", "conflict"];

/// The seed byte of a publisher, and an epoch or 0.
type Sequence = (u64, u64);

pub(crate) fn epochs(rig: &mut Rig) -> Checked {
    play_live(rig, Some("epoch"))
}

pub(crate) fn publishers(rig: &mut Rig) -> Checked {
    play_live(rig, Some("publishers"))
}

pub(crate) fn conflicts(rig: &mut Rig) -> Checked {
    play_live(rig, Some("conflict"))
}

pub(crate) fn sequences(rig: &mut Rig) -> Checked {
    play_live(rig, None)
}

pub(crate) fn history_sequences(rig: &mut Rig) -> Checked {
    let is_chosen = |entry: &Value| is_playable(entry) && entry["config"]["history"] == 0;
    vectors::play_each(rig, "sequences", is_chosen, play)
}

fn play_live(rig: &mut Rig, word: Option<&str>) -> Checked {
    let is_chosen = |entry: &Value| {
        is_playable(entry)
            && entry["config"]["history"].is_null()
            && WORDS.into_iter().find(|word| name(entry).contains(word)) == word
    };
    vectors::play_each(rig, "sequences", is_chosen, play)
}

fn is_playable(entry: &Value) -> bool {
    let is_soon = |step: &Value| number(&step["at_ms"]) <= MINUTE_MS && step["commit"].is_null();
    entry["config"]["position"].is_null()
        && entry["config"]["keys"].is_null()
        && entry["config"]["mode"].is_null()
        && entry["config"]["ranges"] == DEFAULT_RANGES
        && list(&entry["steps"]).iter().all(is_soon)
        && events(entry).all(|event| event["ttl_ms"].is_null())
        && BTreeSet::from_iter(events(entry).map(sequence)).len() <= MAX_EPOCHS
}

fn events(entry: &Value) -> impl Iterator<Item = &Value> {
    let steps = list(&entry["steps"]).iter();
    steps.flat_map(|step| list(&step["events"]))
}

fn sequence(item: &Value) -> Sequence {
    (number(&item["by"]), number(&item["epoch"]))
}

fn play(rig: &mut Rig, entry: &Value) -> Checked {
    let is_replay = !entry["config"]["history"].is_null();
    let mut link = rig.subscribe(if is_replay { 2 * DAY_MS } else { 0 })?;
    if events(entry).all(|event| !event["epoch"].is_null()) {
        rig.alarms.push("restarted");
    }
    // The payload of the first publication with each number.
    let mut payloads = BTreeMap::new();
    for step in list(&entry["steps"]) {
        for event in list(&step["events"]) {
            let first = number(&event["seq"]);
            for seq in first..first + number(&event["count"]).max(1) {
                let payload = send(rig, &mut link, event, seq)?;
                payloads.entry((sequence(event), seq)).or_insert(payload);
            }
        }
        link.behind_ms = 0;
        let queues = expected_lines(list(&step["out"]), &payloads, is_replay);
        expect_in_turn(rig, &mut link, queues)?;
    }
    // One more fact shows that the program had nothing else to print. It takes a second lane, and a
    // node in fixed memory may have no third.
    if events(entry).all(|event| event["by"] == 1) {
        rig.deliver(&mut link, 1)?;
    }
    Ok(())
}

/// Returns the payload.
fn send(rig: &Rig, link: &mut Subscription, event: &Value, seq: u64) -> Checked<String> {
    let ((by, epoch), now) = (sequence(event), rig.facts.published_at);
    let began_ms = (epoch / 1000).cast_signed() - NOW.cast_signed();
    let payload = match epoch {
        0 => format!("fact {seq} ({}) by {by}", event["payload"]),
        _ => format!("fact {seq} ({}) by {by}{began_ms:+}", event["payload"]),
    };
    let key = SecretKey::from_seed([u8::try_from(by)?; 32]);
    let facts = Facts::new(key, rig.facts.topic.clone());
    link.queue_event(&facts.with_payload(seq, &raw::text(&payload), |draft| {
        draft.epoch = (epoch > 0).then(|| epoch + now * 1000 - NOW * 1000);
        draft.published_at = WallMs::new(number(&event["published_at"]) + now - NOW);
    })?);
    Ok(payload)
}

/// The lines of one step, in queues that each have a fixed order.
fn expected_lines(
    items: &[Value],
    payloads: &BTreeMap<(Sequence, u64), String>,
    is_replay: bool,
) -> Vec<VecDeque<Value>> {
    let mut queues = BTreeMap::<Option<Sequence>, VecDeque<Value>>::new();
    for item in items {
        // A subscriber may delay a conflict, to merge it with further ones.
        let key = item["conflict"].is_null().then(|| sequence(item));
        let queue = queues.entry(key).or_default();
        if let [first, last] = list(&item["facts"]) {
            for seq in number(first)..=number(last) {
                let payload = payloads.get(&(sequence(item), seq));
                let mut line = json!({ "seq": seq, "payload": payload });
                // A replay may hold its first fact, which is then late if a greater epoch follows.
                if !is_replay {
                    line["late"] = item["late"].clone();
                }
                queue.push_back(line);
            }
        }
        if let [first, last] = list(&item["skipped"]) {
            queue.push_back(json!({ "notice": "skipped", "first": first, "last": last }));
        }
        for notice in ["conflict", "restarted", "resynced"] {
            queue.extend(item.get(notice).map(|_| json!({ "notice": notice })));
        }
    }
    queues.into_values().collect()
}

fn expect_in_turn(
    rig: &mut Rig,
    link: &mut Subscription,
    mut queues: Vec<VecDeque<Value>>,
) -> Checked {
    while !queues.is_empty() {
        let heads = Vec::from_iter(queues.iter().filter_map(VecDeque::front).cloned());
        let index = rig.expect_one_of(&heads, || link.poll())?;
        queues[index].pop_front();
        queues.retain(|queue| !queue.is_empty());
    }
    Ok(())
}
