//! Checks, for the firmware's end-to-end test, that a node has received every published fact
//! (message) once and in order.
//!
//! The nodes report in different ways, so each fact first becomes a line of text. Such an entry has
//! the form `TOPIC SEQ PAYLOAD`, followed by `late` for a late fact.

use std::time::Duration;

use serde_json::Value;
use tidings::{Item, Notice};

use crate::{Result, TIMEOUT};

/// Checks that `entries` are exactly the facts 1 to `count` of each topic, in order.
pub(crate) fn check(node: &str, entries: &[String], topics: &[&str], count: usize) -> Result {
    let is_complete = |topic: &&str| {
        let expected = (1..=count).map(|seq| format!("{topic} {seq} fact {seq}"));
        let received = entries.iter().filter(|entry| entry.starts_with(topic));
        received.cloned().eq(expected)
    };
    if entries.len() != topics.len() * count || !topics.iter().all(is_complete) {
        eprintln!("{}", entries.join("\n"));
        return Err(format!("the ledger of {node} does not balance").into());
    }
    println!("{node}: {} facts, each once and in order", entries.len());
    Ok(())
}

/// Reads `count` items of a Rust node, and any that follow at once.
pub(crate) fn read(count: usize, mut next: impl FnMut(Duration) -> Option<Item>) -> Vec<String> {
    let wait = |at| {
        if at < count {
            TIMEOUT
        } else {
            Duration::from_millis(100)
        }
    };
    let describe = |item| match item {
        Item::Fact(fact) => entry(
            fact.topic(),
            fact.seq(),
            fact.decode().unwrap_or(""),
            fact.late(),
        ),
        other => format!("{other:?}"),
    };
    (0..=count)
        .map_while(|at| match next(wait(at))? {
            Item::Notice(notice) if *notice == Notice::CaughtUp => next(wait(at)),
            item => Some(item),
        })
        .map(describe)
        .collect()
}

/// Converts a fact that the C example has printed.
pub(crate) fn from_json(line: &str) -> Option<String> {
    let fact: Value = serde_json::from_str(line).ok()?;
    let (topic, payload) = (fact["topic"].as_str()?, fact["payload"].as_str()?);
    Some(entry(
        topic,
        fact["seq"].as_u64()?,
        payload,
        fact["late"].as_bool()?,
    ))
}

fn entry(topic: &str, seq: u64, payload: &str, late: bool) -> String {
    format!("{topic} {seq} {payload}{}", if late { " late" } else { "" })
}
