//! Runs the test vectors in `tallies.json`. A *tally* is a publisher's signed list of the sequence
//! numbers that it has sent, with which a subscriber proves that it has missed nothing.
//!
//! The vectors check the format of a tally, whom a real station (server) allows to send and get
//! tallies, and what a subscriber concludes from them.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tidings::crypto::Profile;
use tidings::tally::{Checker, Fate, Range, Received, Signed};
use tidings::wire::Publication;
use tidings::{NodeId, Notice, WallMs, topic};

use super::permissions;
use crate::entry::{Fields, Result, refused, unknown, without_nulls};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    match entry.text("kind")? {
        "tally" => read(&entry.bytes("hex")?),
        "request" => permissions::run(entry),
        "proof" => prove(entry),
        other => unknown("kind", other),
    }
}

fn read(object: &[u8]) -> Result<Value> {
    let signed = Signed::of(&Publication::parse(object, Profile::ED25519)?);
    let tally = signed.ok_or_else(|| refused("malformed"))?.tally;
    let ranges = tally.ranges.iter();
    let ranges = Vec::from_iter(ranges.map(|it| json!([it.topic, it.epoch, it.first, it.last])));
    Ok(without_nulls(json!({
        "prev": tally.prev, "every": tally.every, "until": tally.until.as_millis(),
        "early": tally.is_early.then_some(1), "closed": tally.is_closed.then_some(1),
        "ranges": ranges,
    })))
}

fn prove(entry: &Value) -> Result<Value> {
    let (mut checker, mut had) = (Checker::new(entry.text("filter")?, 1), Had::default());
    let mut notices = Vec::new();
    for text in entry.list("publications")? {
        let object = base16ct::mixed::decode_vec(text.as_str().unwrap_or_default())?;
        let it = Publication::parse(&object, Profile::ED25519)?;
        if topic::is_tally(it.topic) {
            checker.handle_tally(&Signed::of(&it).ok_or("a tally is malformed")?, &had);
        } else {
            had.0.insert((it.topic.to_owned(), it.epoch, it.seq));
            checker.handle_fact(it.publisher, &had);
        }
        notices.extend(std::iter::from_fn(|| checker.poll(&had)));
    }
    checker.review(true, None);
    notices.extend(std::iter::from_fn(|| checker.poll(&had)));
    let (mut skipped, mut broken) = (BTreeSet::new(), 0);
    for notice in notices {
        match notice {
            Notice::Skipped { of, first, last } => {
                _ = skipped.insert((of.topic, of.epoch, first, last))
            }
            Notice::Unproven { .. } => broken += 1,
            _ => {}
        }
    }
    let proof = checker.proofs().next().ok_or("there is no tally")?;
    Ok(json!({
        "from": proof.from.map_or(0, WallMs::as_millis), "until": proof.until.as_millis(),
        "closed": proof.is_closed, "skipped": skipped, "broken_chain": broken,
    }))
}

/// The topic, the epoch and the number of each fact.
#[derive(Default)]
struct Had(BTreeSet<(String, Option<u64>, u64)>);

impl Received for Had {
    fn lacking(&self, _: NodeId, range: &Range) -> Option<(u64, u64)> {
        let lacks = |seq: &u64| {
            !self
                .0
                .contains(&(range.topic.clone(), Some(range.epoch), *seq))
        };
        let first = (range.first..=range.last).find(lacks)?;
        Some((first, (first..=range.last).take_while(lacks).last()?))
    }

    fn fate(&self, _: NodeId, _: &Range) -> Fate {
        Fate::Missing
    }

    fn publishers(&self) -> Vec<NodeId> {
        Vec::new()
    }
}
