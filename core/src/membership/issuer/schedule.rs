//! The timing of the renewal, which signs membership records again before they expire, so that
//! members keep their access.
//!
//! The driver runs the renewal in *rounds*, and `Schedule` tells it how long to pause between two
//! of them. Within a round, `is_due` selects the records to sign again.

use crate::code::RecordRefusal;
use crate::record::{Record, Subject};
use crate::{Duration, Instant, Now, WallMs};

/// How often the wall clock is read between two rounds.
const TICK: Duration = Duration::from_millis(500);
/// A greater step of the wall clock starts a round.
const JUMP_MS: u64 = 10_000;

/// The pause between two rounds.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    started: Now,
    due: Instant,
}

impl Schedule {
    /// Begins a pause of `every`, after a round that ran from `started` to `ended`.
    pub fn new(started: Now, ended: Instant, every: Duration) -> Self {
        let due = ended.saturating_add(every);
        Self { started, due }
    }

    /// When to ask again, or `None` if the next round is due. A sleep of the host or a jump of its
    /// clock ends the pause, because records may have lapsed.
    pub fn deadline(&self, now: Now) -> Option<Instant> {
        let elapsed = now.mono.saturating_since(self.started.mono).as_millis() as u64;
        let drift = now.wall.since(self.started.wall.saturating_add(elapsed));
        let waits = now.mono < self.due && drift.unsigned_abs() <= JUMP_MS;
        waits.then(|| self.due.min(now.mono.saturating_add(TICK)))
    }

    /// Whether a record about `subject` can lapse between two rounds. It is renewed after a third
    /// of its life, so a round must fall into the other two thirds.
    pub fn is_too_long(every: Duration, subject: &Subject) -> bool {
        every >= Duration::from_millis(subject.max_life_ms()) * 2 / 3
    }
}

/// How much earlier than necessary a record is renewed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Margin {
    None,
    /// A tenth of the wait, which is a day for a member.
    Tenth,
}

impl Margin {
    /// Once one of these records is due, those that will soon be due join it. The list of a large
    /// realm would otherwise be written in nearly every round.
    pub(super) fn of<'r>(now: WallMs, mut records: impl Iterator<Item = &'r Record>) -> Self {
        match records.any(|record| is_due(now, record, Self::None)) {
            true => Self::Tenth,
            false => Self::None,
        }
    }
}

/// Whether a record has passed a third of its life, or lies in the future.
pub(super) fn is_due(now: WallMs, record: &Record, margin: Margin) -> bool {
    let third = record.expires_at().since(record.issued_at()) / 3;
    let wait = match margin {
        Margin::None => third,
        Margin::Tenth => third - third / 10,
    };
    is_in_future(now, record) || now.since(record.issued_at()) >= wait
}

pub(super) fn is_in_future(now: WallMs, record: &Record) -> bool {
    record.check_time(now) == Err(RecordRefusal::NotYetValid)
}
