//! Holds the output of `sub --json` against what the fleet has sent.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use super::fleet::{Fleet, Reading, Round};
use crate::Result;
use crate::process::Process;

/// What a reader has yet to print.
pub(super) struct Expected {
    facts: BTreeSet<Reading>,
    losses: BTreeSet<Reading>,
}

impl Expected {
    pub(super) fn readings(fleet: &Fleet, rounds: &[Round]) -> Self {
        Self {
            facts: rounds
                .iter()
                .flat_map(|round| fleet.readings(*round))
                .collect(),
            losses: BTreeSet::new(),
        }
    }

    /// Also expects a notice for each reading that the fleet has left out.
    pub(super) fn and_removed(mut self, fleet: &Fleet) -> Self {
        self.losses.extend(fleet.removed());
        self
    }

    /// Reads until `sub` ends, and fails unless it has printed each expected line exactly once.
    pub(super) fn check(mut self, sub: &Process, patience: Duration) -> Result<()> {
        while let Ok(line) = sub.line(patience) {
            let line = line.ok_or("the reader is silent")?;
            if self.take(&serde_json::from_str(&line)?).is_none() {
                return Err(format!("the reader has printed {line}").into());
            }
        }
        match (self.facts.len(), self.losses.len()) {
            (0, 0) => Ok(()),
            (facts, losses) => {
                Err(format!("{facts} facts and {losses} notices are missing").into())
            }
        }
    }

    /// Returns `None` if the line is not expected.
    fn take(&mut self, line: &Value) -> Option<()> {
        let reading = |number: &str| {
            let (topic, seq) = (line["topic"].as_str()?.to_owned(), line[number].as_u64()?);
            Some(Reading { topic, seq })
        };
        let is_expected = match line["notice"].as_str() {
            None => {
                let fact = reading("payload")?;
                let is_named = fact.topic.rsplit('/').nth(1) == line["name"].as_str();
                is_named && line["late"] == false && self.facts.remove(&fact)
            }
            Some("skipped") => {
                line["first"] == line["last"] && self.losses.remove(&reading("first")?)
            }
            Some(notice) => ["caught_up", "resumed"].contains(&notice),
        };
        is_expected.then_some(())
    }
}
