//! Finds where each subscription, or *cursor*, starts in a *backbone's* log, which is an external
//! log that stations share, and schedules the reads that the cursors need.
//!
//! A subscriber can come from another station that has read further than this one. So each cursor
//! first waits until this station has appended an entry and read it back, or has found the log
//! full. It then checks its position (`Resume`), looks for the start of its history (`Search`), or
//! starts at `live`, the beginning of that entry or the end of a full log. Only then does it get
//! its answer and a `Reader`. A cursor that needs an entry outside the cache is *blocked*, and the
//! blocked cursors take turns to read the log.
//!
//! A *checked* position has the hash of its entry, and is valid at every station. Any other has
//! this station's random *run id*, and is valid only here, until a restart or a change of the log.
//! If a resume fails, the outcome is `expired`, which the subscriber reports as a gap. A cursor
//! with flow control (a *paced* one) then gets what the log still has, and any other starts at
//! `live`.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::cache::{Cache, Place};
use super::reader::{Reader, Stop, View};
use super::resume::{Replay, Resume, Verdict};
use super::search::{Answered, Finding, Search};
use crate::RunId;
use crate::base::time::{Instant, WallMs};
use crate::collections::btree::{BTreeMap, BTreeSet, LargeMap};
use crate::station::cursor::Cursor;
use crate::station::logs::effect::Effect;
use crate::station::logs::output::Output;
use crate::station::status::TopicInfo;
use crate::station::types::{Attached, CursorId};
use crate::wire::{History, Position, ResumeOutcome};

/// Each resume scans the cache, so a crowd of them must not start in one call.
const RESUMES_PER_ENTRY: usize = 32;

#[derive(Debug)]
enum State {
    /// Waits until the station reads back its entry with this number. The station then knows every
    /// position that another station can have handed out.
    Syncing(u64, Option<Position>),
    /// Checks its position, and counts what it has missed. The live stream begins at the place.
    Resuming(Resume, Place),
    /// Looks for the start of its history, or of what follows a gap. The place is where that ends.
    Searching(Search, Place),
    Reading(Reader),
}

#[derive(Debug)]
struct Subscription {
    filter: Arc<str>,
    /// Whether the link uses checked positions.
    checked: bool,
    /// The time from which a paced subscription wants what is left after a failed resume.
    since: Option<WallMs>,
    history: Option<History>,
    state: State,
}

impl Subscription {
    /// Changes the reader of an accepted subscription, and gives it a turn.
    fn wake(
        &mut self,
        cursor: CursorId,
        effects: &mut Vec<Effect>,
        change: impl FnOnce(&mut Reader),
    ) {
        if let State::Reading(reader) = &mut self.state {
            change(reader);
            effects.push(Effect::Wake(cursor));
        }
    }
}

#[derive(Debug)]
pub(super) struct Readers {
    /// The run id in the positions that are not checked.
    run_id: RunId,
    /// No resume may start before the entry with this number.
    floor: u64,
    table: LargeMap<CursorId, Subscription>,
    syncing: BTreeSet<(u64, CursorId)>,
    /// The entry for which each blocked subscription waits.
    blocked: BTreeMap<CursorId, u64>,
    /// The subscription that was last granted a read.
    last_read: Option<CursorId>,
}

impl Readers {
    pub(super) fn new(run_id: RunId) -> Self {
        Self {
            run_id,
            floor: 0,
            table: LargeMap::new(),
            syncing: BTreeSet::new(),
            blocked: BTreeMap::new(),
            last_read: None,
        }
    }

    pub(super) fn insert(
        &mut self,
        cursor: CursorId,
        to: &Cursor,
        resume: Option<Position>,
        sync: u64,
    ) {
        let subscription = Subscription {
            filter: Arc::clone(&to.key.1),
            checked: to.support.checked_positions,
            since: to.pacing.map(|pacing| pacing.since),
            history: to.pacing.and_then(|pacing| pacing.history),
            state: State::Syncing(sync, resume),
        };
        self.table.insert(cursor, subscription);
        self.syncing.insert((sync, cursor));
    }

    pub(super) fn remove(&mut self, cursor: CursorId) {
        if let Some(State::Syncing(sync, _)) = self.table.remove(&cursor).map(|found| found.state) {
            self.syncing.remove(&(sync, cursor));
        }
        self.blocked.remove(&cursor);
    }

    /// Starts the subscriptions that waited for the station's entry `number`. Their live
    /// streams begin at `live`, in the head.
    pub(super) fn handle_synced(
        &mut self,
        now: Instant,
        number: u64,
        live: Place,
        cache: &Cache,
        effects: &mut Vec<Effect>,
    ) {
        let mut resumes = 0;
        let starts = |(sync, cursor): &(u64, CursorId)| {
            let state = self.table.get(cursor).map(|found| &found.state);
            let is_resume = matches!(state, Some(State::Syncing(_, Some(_))));
            resumes += usize::from(is_resume);
            *sync <= number && (!is_resume || resumes <= RESUMES_PER_ENTRY)
        };
        let starting: Vec<_> = self.syncing.extract_if(.., starts).collect();
        for (_, cursor) in starting {
            let Some(&mut Subscription {
                checked,
                since,
                history,
                ref mut state,
                ..
            }) = self.table.get_mut(&cursor)
            else {
                continue;
            };
            let State::Syncing(_, Some(position)) = *state else {
                if let (Some(History::Since), Some(since)) = (history, since) {
                    *state = State::Searching(Search::new(since, None, live), live);
                    self.search(cursor, cache, None, effects);
                } else {
                    self.accept(
                        cursor,
                        Reader::new(live),
                        live,
                        live,
                        ResumeOutcome::None,
                        effects,
                    );
                }
                continue;
            };
            let from = Place::at_offset(position.offset, checked.then_some(position.run));
            if (checked || position.run == self.run_id) && from.sequence <= live.sequence {
                *state = State::Resuming(Resume::new(now, from), live);
                self.resume(now, cursor, cache, None, effects);
            } else {
                self.fail_resume(cursor, from, live, cache, None, effects);
            }
        }
    }

    /// Whether subscriptions that waited for the entry `number` need a further one.
    pub(super) fn is_syncing(&self, number: u64) -> bool {
        self.syncing
            .first()
            .is_some_and(|(sync, _)| *sync <= number)
    }

    fn resume(
        &mut self,
        now: Instant,
        cursor: CursorId,
        cache: &Cache,
        read: Option<Answered>,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(Subscription {
            filter,
            state,
            since,
            ..
        }) = self.table.get_mut(&cursor)
            && let State::Resuming(ref mut resume, live) = *state
        {
            match resume.advance(now, cache, filter, read.map(|read| read.from)) {
                // The log has the position, but has lost some of what followed it.
                Verdict::Covered(Replay { from, .. }) if from.sequence < self.floor => {
                    let start = if since.is_some() { from } else { live };
                    self.accept_after_gap(cursor, start, live, effects);
                }
                Verdict::Covered(replay) => {
                    let end = Place::at_offset(replay.until, replay.from.check);
                    let outcome = ResumeOutcome::Resumed {
                        count: replay.count,
                    };
                    self.accept(
                        cursor,
                        Reader::replaying(&replay),
                        end,
                        live,
                        outcome,
                        effects,
                    );
                }
                Verdict::Expired(from) => {
                    self.fail_resume(cursor, from, live, cache, read, effects)
                }
                Verdict::Needs(sequence) => {
                    self.blocked.insert(cursor, sequence);
                }
            }
        }
    }

    fn search(
        &mut self,
        cursor: CursorId,
        cache: &Cache,
        read: Option<Answered>,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(subscription) = self.table.get_mut(&cursor)
            && let State::Searching(ref mut search, live) = subscription.state
        {
            match search.advance(cache, read) {
                Finding::Found { start, .. } if search.follows_failed_resume() => {
                    self.accept_after_gap(cursor, start, live, effects);
                }
                Finding::Found { start, loss } => {
                    let since = subscription.since.unwrap_or_default();
                    let reader = Reader::new(start).beginning_at(since).after_loss(loss);
                    self.accept(cursor, reader, start, live, ResumeOutcome::None, effects);
                }
                Finding::Needs(sequence) => {
                    self.blocked.insert(cursor, sequence);
                }
            }
        }
    }

    /// After a failed resume, a paced subscription gets what the log still has for it.
    fn fail_resume(
        &mut self,
        cursor: CursorId,
        from: Place,
        live: Place,
        cache: &Cache,
        read: Option<Answered>,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(subscription) = self.table.get_mut(&cursor)
            && let Some(since) = subscription.since
        {
            let search = Search::new(since, Some(from.sequence), live);
            subscription.state = State::Searching(search, live);
            self.search(cursor, cache, read, effects);
        } else {
            self.accept_after_gap(cursor, live, live, effects);
        }
    }

    /// Accepts a cursor at `start` with the outcome `expired`. The subscriber then reports a gap up
    /// to the present, so the reader need not report earlier rollbacks.
    fn accept_after_gap(
        &mut self,
        cursor: CursorId,
        start: Place,
        live: Place,
        effects: &mut Vec<Effect>,
    ) {
        let oldest = start.offset() + 1;
        let outcome = ResumeOutcome::Expired { oldest };
        let reader = Reader::new(start).after_gap(live.stored_at);
        self.accept(cursor, reader, start, live, outcome, effects);
    }

    /// Answers with the position of `answered`. A history ends at `live`.
    fn accept(
        &mut self,
        cursor: CursorId,
        mut reader: Reader,
        answered: Place,
        live: Place,
        resume: ResumeOutcome,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(subscription) = self.table.get_mut(&cursor) {
            if let Some(history) = subscription.history {
                reader.read_history(live, history == History::Last);
            }
            let position = Position {
                run: answered
                    .check
                    .filter(|_| subscription.checked)
                    .unwrap_or(self.run_id),
                offset: answered.offset(),
            };
            effects.push(Effect::Attached(cursor, Attached { position, resume }));
            subscription.state = State::Reading(reader);
        }
    }

    /// The number from which to read next. The blocked subscriptions take turns.
    pub(super) fn poll_read(&mut self) -> Option<u64> {
        let later = self
            .blocked
            .iter()
            .find(|(cursor, _)| Some(**cursor) > self.last_read);
        let (cursor, sequence) = later.or_else(|| self.blocked.first_key_value())?;
        self.last_read = Some(*cursor);
        Some(*sequence)
    }

    /// Retries the blocked subscriptions after a read.
    pub(super) fn handle_read(
        &mut self,
        now: Instant,
        read: Answered,
        cache: &Cache,
        effects: &mut Vec<Effect>,
    ) {
        for cursor in core::mem::take(&mut self.blocked).into_keys() {
            self.wake(cursor, effects, |reader| {
                reader.skip_if_gone(cache, read.from)
            });
            // A resume that fails starts its own search, so it comes second.
            self.search(cursor, cache, Some(read), effects);
            self.resume(now, cursor, cache, Some(read), effects);
        }
    }

    pub(super) fn wake(
        &mut self,
        cursor: CursorId,
        effects: &mut Vec<Effect>,
        change: impl FnOnce(&mut Reader),
    ) {
        if let Some(subscription) = self.table.get_mut(&cursor) {
            subscription.wake(cursor, effects, change);
        }
    }

    pub(super) fn wake_all(&mut self, effects: &mut Vec<Effect>, change: impl Fn(&mut Reader)) {
        for (cursor, subscription) in &mut self.table {
            subscription.wake(*cursor, effects, &change);
        }
    }

    /// Wakes the readers that wait for the last values.
    pub(super) fn handle_scanned(&self, effects: &mut Vec<Effect>) {
        for (cursor, subscription) in &self.table {
            if matches!(&subscription.state, State::Reading(reader) if reader.owes_last_values()) {
                effects.push(Effect::Wake(*cursor));
            }
        }
    }

    /// Writes the frames of one subscription. Returns `None` before its acceptance.
    pub(super) fn write(
        &mut self,
        id: CursorId,
        cursor: &mut Cursor,
        log: View<'_>,
        out: &mut Output<'_>,
    ) -> Option<Stop> {
        let Some(State::Reading(reader)) = self.table.get_mut(&id).map(|found| &mut found.state)
        else {
            cursor.progress_due = false;
            return None;
        };
        let stop = reader.write(cursor, log, out);
        if let Stop::Needs(sequence) = stop {
            self.blocked.insert(id, sequence);
        }
        Some(stop)
    }

    /// Invalidates the unchecked positions, and with a `floor` all that lie before that entry.
    pub(super) fn restart(&mut self, run_id: RunId, floor: Option<u64>) {
        (self.run_id, self.floor) = (run_id, floor.unwrap_or(self.floor));
    }

    /// Fills in the figures of each subscribed filter. `topics` is sorted by name.
    pub(super) fn describe(&self, topics: &mut [TopicInfo]) {
        for Subscription { filter, state, .. } in self.table.values() {
            if let State::Reading(reader) = state
                && let Ok(index) = topics.binary_search_by_key(&&**filter, |info| &info.name)
            {
                let info = &mut topics[index];
                info.published = info.published.max(reader.published);
                info.lag = info.lag.max(reader.lag);
            }
        }
    }

    pub(super) fn lag(&self, id: CursorId) -> Option<u64> {
        match &self.table.get(&id)?.state {
            State::Reading(reader) => Some(reader.lag),
            _ => None,
        }
    }

    pub(super) fn memory(&self) -> usize {
        let states = self.table.values().map(|each| match &each.state {
            State::Syncing(..) | State::Searching(..) => 0,
            State::Resuming(resume, _) => resume.memory(),
            State::Reading(reader) => reader.memory(),
        });
        states.sum::<usize>() + self.table.len() * size_of::<Subscription>()
    }
}
