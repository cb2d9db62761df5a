//! What a story's users have done, and what its accidents may have cost them.
//!
//! The model knows only the manual. Where that allows a loss without a notice, an `Excuse` has the
//! sentence.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;

use serde_json::Value;

use super::Outcome;
use super::draw::TOPICS;

/// Stands for NATS among the hosts that have a record.
pub(super) const NATS: usize = usize::MAX;

/// A page of the manual, and its words.
type Excuse = (&'static str, &'static str);

const LOST_REVOCATIONS: Excuse = ("history.md", "Revocations since the backup are lost.");
const LOST_INVITATIONS: Excuse = ("up.md", "Invite later members again with `--id`");
const LOST_FIRST_VALUE: Excuse = (
    "guarantees.md",
    "A topic whose only value was lost causes none",
);

#[test]
fn each_excuse_stands_in_the_manual() {
    for (page, words) in [LOST_REVOCATIONS, LOST_INVITATIONS, LOST_FIRST_VALUE] {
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
    /// The log's age has removed it by this time. That is no loss to a reader that begins later
    /// with the log's start.
    Expired(u64),
}

/// Who has read the readings.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) name: &'a str,
    /// When it first subscribed.
    pub(super) began_at: u64,
    /// `None` if it asked for the log's start.
    pub(super) since: Option<u64>,
}

struct Reading {
    sensor: usize,
    text: String,
    /// A station has accepted it between these times. The second is unknown while it may wait.
    stored_at: u64,
    sent_by: Option<u64>,
    /// The host whose station alone has accepted it, if that is known.
    station: Option<usize>,
    fate: Fate,
}

/// The last write of a topic.
#[derive(Clone)]
pub(super) struct Setting {
    /// `None` after a clearing.
    pub(super) value: Option<String>,
    number: usize,
    station: usize,
    fate: Fate,
}

impl Setting {
    /// Whether a new reader may get `value`. For none without a gap, see `LOST_FIRST_VALUE`.
    pub(super) fn allows(&self, value: Option<&String>, has_gap: bool) -> bool {
        value == self.value.as_ref() || self.fate != Fate::Safe && (has_gap || value.is_none())
    }
}

pub(super) struct Guest {
    pub(super) name: String,
    pub(super) id: String,
    /// The hosts that surely have its membership. If restores empty this, see `LOST_INVITATIONS`.
    pub(super) invited_at: BTreeSet<usize>,
    pub(super) was_revoked: bool,
    /// The hosts that surely have its revocation. If restores empty this, see `LOST_REVOCATIONS`.
    pub(super) revoked_at: BTreeSet<usize>,
}

/// What a backup surely has.
#[derive(Clone, Default)]
pub(super) struct Contents {
    readings: BTreeSet<usize>,
    writes: BTreeSet<usize>,
    invited: BTreeSet<usize>,
    revoked: BTreeSet<usize>,
    /// The number of readings so far. The backup surely lacks all later ones.
    horizon: usize,
}

#[derive(Default)]
pub(super) struct Model {
    readings: Vec<Reading>,
    pub(super) settings: [Option<Setting>; TOPICS],
    writes: usize,
    pub(super) guests: Vec<Guest>,
    /// Whether any log has been restored. Until then, a gap in a new replay is a false alarm.
    pub(super) has_gone_back: bool,
    /// The newest reading that the resuming reader has got since the last restore.
    newest_read: Option<usize>,
    /// The readings that a restore has taken, if the resuming reader had read one of them.
    unreported: Option<Range<usize>>,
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
            station: None,
            fate: Fate::Safe,
        });
        text
    }

    pub(super) fn handle_drained(&mut self, sensor: usize, now: u64) {
        for reading in self.readings.iter_mut().filter(|it| it.sensor == sensor) {
            reading.sent_by.get_or_insert(now);
        }
    }

    /// The sensors whose outboxes may still have readings.
    pub(super) fn waiting_sensors(&self) -> BTreeSet<usize> {
        let waiting = self.readings.iter().filter(|it| it.sent_by.is_none());
        waiting.map(|reading| reading.sensor).collect()
    }

    /// Notes that only this host's station has accepted the last `count` readings.
    pub(super) fn handle_accepted(&mut self, host: usize, count: usize) {
        for reading in self.readings.iter_mut().rev().take(count) {
            reading.station = Some(host);
        }
    }

    /// When a reading was made, which `back` counts from the newest.
    pub(super) fn time_of(&self, back: usize) -> Option<u64> {
        let reading = self.readings.iter().rev().take(back + 1).next_back()?;
        Some(reading.stored_at)
    }

    pub(super) fn expire(&mut self, now: u64) {
        for reading in &mut self.readings {
            if !matches!(reading.fate, Fate::Expired(_)) {
                reading.fate = Fate::Expired(now);
            }
        }
    }

    /// Returns the new value of a topic.
    pub(super) fn add_write(
        &mut self,
        topic: usize,
        station: usize,
        clears: bool,
    ) -> Option<String> {
        self.writes += 1;
        let (number, fate) = (self.writes, Fate::Safe);
        let value = (!clears).then(|| format!("value-{number}"));
        let setting = Setting {
            value,
            number,
            station,
            fate,
        };
        self.settings[topic].insert(setting).value.clone()
    }

    /// What a backup of these hosts has now. Without `has_log`, it has only their records.
    pub(super) fn contents(&self, hosts: &[usize], has_log: bool) -> Contents {
        let guests_with = |record: fn(&Guest) -> &BTreeSet<usize>| {
            let has = |guest: &Guest| hosts.iter().any(|host| record(guest).contains(host));
            (0..self.guests.len())
                .filter(|it| has(&self.guests[*it]))
                .collect()
        };
        let mut contents = Contents {
            invited: guests_with(|guest| &guest.invited_at),
            revoked: guests_with(|guest| &guest.revoked_at),
            horizon: self.readings.len(),
            ..Contents::default()
        };
        if has_log {
            let is_sent = |index: &usize| self.readings[*index].sent_by.is_some();
            contents.readings = (0..self.readings.len()).filter(is_sent).collect();
            contents.writes = self.settings.iter().flatten().map(|it| it.number).collect();
        }
        contents
    }

    /// Takes the only log back to a backup. Every reader must learn what it may lack.
    pub(super) fn restore_log(&mut self, backup: &Contents) {
        let is_beyond = self.newest_read.take() >= Some(backup.horizon);
        self.unreported = is_beyond.then_some(backup.horizon..self.readings.len());
        self.put_at_risk(backup, |_| true);
    }

    /// Takes one station of a mesh back to a backup. It copies the parts of its peers again.
    pub(super) fn restore_own_part(&mut self, host: usize, backup: &Contents) {
        let may_be_own = |station: Option<usize>| station.is_none_or(|it| it == host);
        self.put_at_risk(backup, may_be_own);
    }

    fn put_at_risk(&mut self, backup: &Contents, is_affected: impl Fn(Option<usize>) -> bool) {
        let worsen = |fate: &mut Fate| {
            if *fate == Fate::Safe {
                *fate = Fate::AtRisk;
            }
        };
        for (index, reading) in self.readings.iter_mut().enumerate() {
            if !backup.readings.contains(&index) && is_affected(reading.station) {
                worsen(&mut reading.fate);
            }
        }
        for setting in self.settings.iter_mut().flatten() {
            if !backup.writes.contains(&setting.number) && is_affected(Some(setting.station)) {
                worsen(&mut setting.fate);
            }
        }
        self.has_gone_back = true;
    }

    pub(super) fn restore_records(&mut self, host: usize, backup: &Contents) {
        for (index, guest) in self.guests.iter_mut().enumerate() {
            for (in_backup, holders) in [
                (&backup.invited, &mut guest.invited_at),
                (&backup.revoked, &mut guest.revoked_at),
            ] {
                match in_backup.contains(&index) {
                    true => holders.insert(host),
                    false => holders.remove(&host),
                };
            }
        }
    }

    /// Checks what the resuming reader has just printed, after it printed `earlier`.
    pub(super) fn check_resume(&mut self, earlier: &str, output: &str) -> Outcome {
        let (earlier, output) = (Output::parse(earlier), Output::parse(output));
        let is_read = |reading: &Reading| output.copies(reading) > 0;
        self.newest_read = (self.newest_read).max(self.readings.iter().rposition(is_read));
        let Some(lost) = self.unreported.take() else {
            return Ok(());
        };
        let is_reported = |reading: &Reading| {
            let mut parts = [&earlier, &output].into_iter();
            parts.any(|part| part.copies(reading) > 0 || part.covers(reading))
        };
        match output.gaps().is_empty() || !self.readings[lost].iter().all(is_reported) {
            true => Err(format!(
                "resume: the reader had read beyond the backup, but its gaps are {:?}",
                output.gaps()
            )),
            false => Ok(()),
        }
    }

    /// Checks the lines of `sub --json`. Returns the times of the readings that they lack.
    pub(super) fn check_readings(&self, reader: Reader<'_>, output: &str) -> Outcome<Vec<u64>> {
        let (name, output, mut missing) = (reader.name, Output::parse(output), Vec::new());
        let mut named = output.named_losses();
        for reading in &self.readings {
            let (text, copies) = (&reading.text, output.copies(reading));
            let is_wanted = reader.since <= Some(reading.stored_at);
            missing.extend((copies == 0 && is_wanted).then_some(reading.stored_at));
            let failure = match (copies, reading.fate) {
                (1, _) => continue,
                (0, _) if !is_wanted => continue,
                (0, Fate::Safe) => "although no accident has touched it",
                (0, Fate::Expired(at)) if reader.since.is_none() && at <= reader.began_at => {
                    continue;
                }
                (0, _) if output.covers(reading) => continue,
                (0, _) if named > 0 => {
                    named -= 1;
                    continue;
                }
                (0, _) => "without a notice",
                _ => return Err(format!("facts: {name} has {text} {copies} times")),
            };
            let gaps = output.gaps();
            return Err(format!("facts: {name} lacks {text} {failure}\n{gaps:?}"));
        }
        Ok(missing)
    }

    /// Whether an accident may have cost a tally, although the reading before it is still there.
    pub(super) fn may_lack_tallies(&self) -> bool {
        self.readings.iter().any(|it| it.fate != Fate::Safe)
    }
}

/// The lines of `sub --json`.
pub(super) struct Output(Vec<Value>);

impl Output {
    pub(super) fn parse(text: &str) -> Self {
        Self(text.lines().map(|line| line.parse().unwrap()).collect())
    }

    /// The first and the last time of each gap.
    pub(super) fn gaps(&self) -> Vec<(u64, u64)> {
        let span = |gap| (number(gap, "from"), number(gap, "to"));
        self.notices("gap").map(span).collect()
    }

    fn covers(&self, reading: &Reading) -> bool {
        let sent_by = reading.sent_by.unwrap_or(u64::MAX);
        let covers = |(from, to): &(u64, u64)| *from <= sent_by && reading.stored_at <= *to;
        self.gaps().iter().any(covers)
    }

    /// The model does not know the numbers of a sequence, so it only counts those that are named.
    fn named_losses(&self) -> u64 {
        let length = |skipped| number(skipped, "last") + 1 - number(skipped, "first");
        self.notices("skipped").map(length).sum::<u64>() + self.notices("unopened").count() as u64
    }

    fn copies(&self, reading: &Reading) -> usize {
        let is_copy = |item: &&Value| item["payload"] == *reading.text;
        self.0.iter().filter(is_copy).count()
    }

    fn notices(&self, kind: &'static str) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(move |item| item["notice"] == kind)
    }
}

fn number(item: &Value, field: &str) -> u64 {
    item[field].as_u64().unwrap_or(0)
}
