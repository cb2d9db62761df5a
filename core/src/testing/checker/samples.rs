//! Notes at intervals which readers have caught up, so that rule 6 knows when a fact became due.
//!
//! A fact can lose its claim later, as when it expires or its reader crashes without a position.
//! That does not excuse a reader that was idle without it while nothing was wrong.

use alloc::vec::Vec;

use super::state::is_idle;
use super::{CALM_MS, Checker};
use crate::journal::Run;
use crate::{Client, Endpoint, WallMs};

/// The least time between two samples of a run, in milliseconds.
const INTERVAL_MS: u64 = 5_000;

/// What the samples have shown of one reader.
#[derive(Clone, Debug, Default)]
pub(super) struct Samples {
    /// When it was idle, with no fault in effect or just ended.
    settled: Vec<WallMs>,
    /// Since when it has been idle, although its node has not asked to store a first position.
    unsaved_since: Option<WallMs>,
    /// Whether that has ever lasted too long.
    pub(super) is_unsaved: bool,
}

impl Samples {
    /// When the reader must have had what a station accepted at `date`. One sample is not enough,
    /// because a driver may hand over its journal before it has read its socket.
    pub(super) fn due(&self, date: WallMs) -> Option<WallMs> {
        let earliest = date.saturating_add(CALM_MS);
        let first = self.settled.partition_point(|it| *it < earliest);
        self.settled.get(first + 1).copied()
    }

    /// The last time before `date` at which the reader was settled.
    pub(super) fn settled_before(&self, date: WallMs) -> Option<WallMs> {
        self.settled[..self.settled.partition_point(|it| *it < date)]
            .last()
            .copied()
    }

    fn note_position(&mut self, date: WallMs, is_lacking: bool) {
        self.unsaved_since = is_lacking.then(|| self.unsaved_since.unwrap_or(date));
        self.is_unsaved |=
            (self.unsaved_since).is_some_and(|since| since.saturating_add(CALM_MS) <= date);
    }
}

impl Checker {
    /// Looks at the client of a run, whose journal must have been read, at the true time `date`.
    /// `has_outage` says whether an outage goes on that can keep a fact from a reader. Only an
    /// `endpoint` shows which readers must store a position.
    pub fn sample(
        &mut self,
        run: Run,
        (client, endpoint): (&Client, Option<&Endpoint>),
        date: WallMs,
        has_outage: bool,
    ) {
        let record = &mut self.runs[run.0];
        record.seen_at = date;
        if date < record.sample_at || record.is_stopped {
            return;
        }
        record.sample_at = date.saturating_add(INTERVAL_MS);
        let is_calm = !has_outage
            && self.world.revoked(record.node).is_none()
            && (self.world.last_change()).is_none_or(|it| it.saturating_add(CALM_MS) <= date);
        for id in self.readers.open_ids(run) {
            let is_idle = is_idle(client, id);
            self.readers.update(run, id, |reader| {
                if is_idle && is_calm && !reader.is_refused {
                    reader.samples.settled.push(date);
                }
                let lacks_position =
                    !reader.has_position() && endpoint.is_some_and(|it| it.filter_of(id).is_some());
                (reader.samples).note_position(date, is_idle && lacks_position);
            });
        }
    }
}
