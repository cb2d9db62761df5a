//! What a story's users have done, and what its accidents may have cost them.
//!
//! The model knows only the manual. Where that allows a loss without a notice, an `Excuse` has the
//! sentence.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use super::Outcome;
use super::draw::TOPICS;

/// Stands for NATS among the hosts that have a revocation.
pub(super) const NATS: usize = usize::MAX;

/// A page of the manual, and its words.
pub(super) type Excuse = (&'static str, &'static str);

pub(super) const CLEAN_REPLAY: Excuse = ("history.md", "A new replay gets [no notice]");
pub(super) const OWN_PART: Excuse = ("mesh.md", "it does not get its own part back");
const LOST_REVOCATIONS: Excuse = ("history.md", "Revocations since the backup are lost.");

#[test]
fn each_excuse_stands_in_the_manual() {
    for (page, words) in [CLEAN_REPLAY, OWN_PART, LOST_REVOCATIONS] {
        let file = format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR"));
        let text = fs::read_to_string(file).unwrap().replace('\n', " ");
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(text.contains(words), "{page} does not say: {words}");
    }
}

/// Whether a store that had a publication has gone back to before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Safe,
    /// If it is missing, a notice must say so.
    AtRisk,
    Excused(Excuse),
}

struct Reading {
    sensor: usize,
    text: String,
    /// A station has accepted it between these times. The second is unknown while it may wait.
    stored_at: u64,
    sent_by: Option<u64>,
    fate: Fate,
}

/// The last write of a topic.
#[derive(Clone)]
pub(super) struct Setting {
    /// `None` after a clearing.
    pub(super) value: Option<String>,
    number: usize,
    fate: Fate,
}

impl Setting {
    pub(super) fn is_safe(&self) -> bool {
        self.fate == Fate::Safe
    }
}

pub(super) struct Guest {
    pub(super) name: String,
    pub(super) id: String,
    /// The hosts that surely have its revocation. If restores empty this, see `LOST_REVOCATIONS`.
    pub(super) revoked_at: BTreeSet<usize>,
}

/// What a backup surely has.
#[derive(Clone, Default)]
pub(super) struct Contents {
    readings: BTreeSet<usize>,
    writes: BTreeSet<usize>,
    revoked: BTreeSet<usize>,
}

#[derive(Default)]
pub(super) struct Model {
    readings: Vec<Reading>,
    pub(super) settings: [Option<Setting>; TOPICS],
    writes: usize,
    pub(super) guests: Vec<Guest>,
    /// Whether any log has been restored, which may also have cost tallies.
    pub(super) has_gone_back: bool,
}

impl Model {
    /// Returns the text of a new reading.
    pub(super) fn add_reading(&mut self, sensor: usize, now: u64) -> String {
        let text = format!("reading-{}", self.readings.len());
        self.readings.push(Reading {
            sensor,
            text: text.clone(),
            stored_at: now,
            sent_by: None,
            fate: Fate::Safe,
        });
        text
    }

    pub(super) fn handle_drained(&mut self, sensor: usize, now: u64) {
        for reading in self.readings.iter_mut().filter(|it| it.sensor == sensor) {
            reading.sent_by.get_or_insert(now);
        }
    }

    /// Returns the new value of a topic.
    pub(super) fn add_write(&mut self, topic: usize, clears: bool) -> Option<String> {
        self.writes += 1;
        let (number, fate) = (self.writes, Fate::Safe);
        let value = (!clears).then(|| format!("value-{number}"));
        let setting = Setting {
            value,
            number,
            fate,
        };
        self.settings[topic].insert(setting).value.clone()
    }

    /// What a backup of these hosts has now. Without `has_log`, it has only their revocations.
    pub(super) fn contents(&self, hosts: &[usize], has_log: bool) -> Contents {
        let mut contents = Contents::default();
        let has = |guest: &Guest| hosts.iter().any(|host| guest.revoked_at.contains(host));
        contents.revoked = (0..self.guests.len())
            .filter(|it| has(&self.guests[*it]))
            .collect();
        if has_log {
            let is_sent = |index: &usize| self.readings[*index].sent_by.is_some();
            contents.readings = (0..self.readings.len()).filter(is_sent).collect();
            contents.writes = self.settings.iter().flatten().map(|it| it.number).collect();
        }
        contents
    }

    /// Takes a log back to a backup. Without an `excuse`, readers must learn what they may lack.
    pub(super) fn restore_log(&mut self, backup: &Contents, excuse: Option<Excuse>) {
        let put_at_risk = |fate: &mut Fate| {
            if !matches!(fate, Fate::Excused(_)) {
                *fate = excuse.map_or(Fate::AtRisk, Fate::Excused);
            }
        };
        for (index, reading) in self.readings.iter_mut().enumerate() {
            if !backup.readings.contains(&index) {
                put_at_risk(&mut reading.fate);
            }
        }
        for setting in self.settings.iter_mut().flatten() {
            if !backup.writes.contains(&setting.number) {
                put_at_risk(&mut setting.fate);
            }
        }
        self.has_gone_back = true;
    }

    pub(super) fn restore_revocations(&mut self, host: usize, backup: &Contents) {
        for (index, guest) in self.guests.iter_mut().enumerate() {
            match backup.revoked.contains(&index) {
                true => guest.revoked_at.insert(host),
                false => guest.revoked_at.remove(&host),
            };
        }
    }

    /// Checks the lines of `sub --json`. Returns how many readings they lack.
    pub(super) fn check_readings(&self, reader: &str, output: &str) -> Outcome<usize> {
        let items = Vec::from_iter(output.lines().map(|line| line.parse::<Value>().unwrap()));
        let of_kind = |kind: &'static str| items.iter().filter(move |it| it["notice"] == kind);
        let number = |item: &Value, field: &str| item[field].as_u64().unwrap_or(0);
        // The model does not know the numbers of a sequence, so it only counts those that are
        // named.
        let skipped = of_kind("skipped").map(|it| number(it, "last") + 1 - number(it, "first"));
        let mut named = skipped.sum::<u64>() + of_kind("unopened").count() as u64;
        let mut missing = 0;
        for reading in &self.readings {
            let (text, sent_by) = (&reading.text, reading.sent_by.unwrap_or(u64::MAX));
            let covers =
                |gap| number(gap, "from") <= sent_by && reading.stored_at <= number(gap, "to");
            let copies = items.iter().filter(|it| it["payload"] == **text).count();
            missing += usize::from(copies == 0);
            let failure = match (copies, reading.fate) {
                (1, _) | (0, Fate::Excused(_)) => continue,
                (0, Fate::AtRisk) if of_kind("gap").any(covers) => continue,
                (0, Fate::AtRisk) if named > 0 => {
                    named -= 1;
                    continue;
                }
                (0, Fate::AtRisk) => "without a notice".to_owned(),
                (0, Fate::Safe) => "although no accident has touched it".to_owned(),
                _ => return Err(format!("facts: {reader} has {text} {copies} times")),
            };
            let notices = output.lines().filter(|line| line.contains("\"gap\""));
            let notices = Vec::from_iter(notices).join("\n");
            return Err(format!("facts: {reader} lacks {text} {failure}\n{notices}"));
        }
        Ok(missing)
    }
}
