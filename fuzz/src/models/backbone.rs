//! The external log of a station on a backbone, and the checks that compare the station with it.

use std::collections::BTreeMap;

use tidings::backbone::{Entry, Event};
use tidings::internal::fakes::{ExternalLog, LogDriver};
use tidings::wire::{Frame, Position, ResumeOutcome};
use tidings::{Now, Station};

use crate::input::draft::realm;

/// The offsets per entry.
const OFFSETS: u64 = 1024;

/// Which part of the log does not respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    Follower,
    Everything,
}

/// A position and the entry that it names. The entry is `None` if the position is made up.
type Claim = (Position, Option<Entry>);

#[derive(Debug)]
pub struct Backbone {
    pub log: ExternalLog,
    pub driver: LogDriver,
    pub stall: Option<Stall>,
    /// Every entry that each number has had, from the oldest to the latest.
    history: BTreeMap<u64, Vec<Entry>>,
    /// The highest number in `history` whose latest entry no rollback has removed.
    recorded: u64,
    /// The position of each subscription that started at the end of the log.
    pub positions: Vec<Claim>,
    /// The position that each resume claims, by the id of its `subscribe`.
    pub resumes: BTreeMap<u64, Claim>,
}

impl Default for Backbone {
    fn default() -> Self {
        Self {
            log: ExternalLog::new(realm(), 0),
            driver: LogDriver::default(),
            stall: None,
            history: BTreeMap::new(),
            recorded: 0,
            positions: Vec::new(),
            resumes: BTreeMap::new(),
        }
    }
}

impl Backbone {
    /// Runs one step of the driver. Returns whether it had work to do.
    pub fn drive(&mut self, station: &mut Station, now: Now) -> bool {
        let follows = self.stall.is_none() && self.driver.is_behind(&self.log);
        if follows {
            self.driver.follow(&mut self.log, station, now);
        }
        let serves = self.stall != Some(Stall::Everything) && self.driver.poll(station);
        if serves {
            self.driver.serve(&mut self.log, station, now);
        }
        for (id, object) in std::mem::take(&mut self.driver.forwards) {
            let result = Some(station.accept_anycast(now, &object));
            station.handle_backbone(now, Event::Forwarded { id, result });
        }
        for (sequence, entry) in self.log.entries.range(self.recorded + 1..) {
            self.history
                .entry(*sequence)
                .or_default()
                .push(entry.clone());
        }
        self.recorded = self.log.last;
        follows || serves
    }

    /// Loses the latest entries, and interrupts the follower.
    pub fn roll_back(&mut self, count: u64) {
        self.recorded = self.log.last.saturating_sub(count);
        self.log.roll_back(self.recorded);
        self.driver.next = None;
    }

    /// Returns the entry that holds an offset now, even if it has aged out.
    fn entry_at(&self, offset: u64) -> Option<&Entry> {
        let sequence = offset / OFFSETS;
        let versions = self.history.get(&sequence)?;
        versions.last().filter(|_| sequence <= self.recorded)
    }

    /// Checks a frame that the station wrote.
    pub fn wrote(&mut self, frame: &Frame<'_>) {
        match frame {
            // An anycast has no offset.
            Frame::Event(event) if event.offset > 0 => {
                let versions = self.history.get(&(event.offset / OFFSETS));
                let mut stored = versions
                    .into_iter()
                    .flatten()
                    .flat_map(ExternalLog::publications);
                assert!(
                    stored.any(|object| object == event.publication),
                    "the log never had this publication at offset {}",
                    event.offset
                );
            }
            Frame::Subscribed(answer) => match (answer.resume, self.resumes.get(&answer.id)) {
                (ResumeOutcome::Resumed { .. }, Some((position, entry))) => assert!(
                    entry.is_some() && entry.as_ref() == self.entry_at(position.offset),
                    "resumed from {position:?}, which the log does not have"
                ),
                (ResumeOutcome::Resumed { .. }, None) => {}
                _ => {
                    let entry = self.entry_at(answer.position.offset).cloned();
                    assert!(entry.is_some(), "accepted outside the log");
                    self.positions.push((answer.position, entry));
                }
            },
            _ => {}
        }
    }
}
