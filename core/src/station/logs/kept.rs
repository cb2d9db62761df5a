//! Stores the publications of one kept (persistent) realm on the station's own disk, so that
//! subscribers can replay them even after a restart (WIRE.md section 9.11).
//!
//! The driver owns the store, which only this station writes. `KeptLog` gives it one request at a
//! time through `poll_request`, and gets the result through `handle_event`. Commits and reads take
//! turns, so neither starves the other. A publisher gets its answer, and subscribers get the entry,
//! only after the commit. A subscription, or *cursor*, reads the newest entries from the *tail* in
//! memory and fetches older ones in *pages*, so a slow subscriber never slows down a publisher.
//!
//! After a failed commit, the log refuses publications but still serves its readers, and tries an
//! empty commit every `RETRY_AFTER`. It repeats a failed read after the same wait, whereas a
//! damaged entry gives its readers a gap. The operator gets a diagnostic in all three cases.
//!
//! A backup marks its copy of the log. A station that starts on such a copy replaces the mark with
//! a *hole*, which gives readers a gap, unless the start is a *drill* that only tries the copy out.
//! While the store cannot take a hole, readers get it from memory.
//!
//! `log` is where publications and cursors enter, `commit` stores, `readers` reads, and `sources`
//! copies from other stations. `timeline` dates the entries.

mod appends;
mod commit;
mod contents;
mod doubt;
mod format;
mod log;
mod pages;
mod parts;
mod pruning;
mod reader;
mod readers;
mod run_ids;
mod snapshots;
mod sources;
mod start;
mod tail;
mod tallies;
mod timeline;
mod transfer;
mod value_quota;

use alloc::sync::Arc;
use alloc::vec::Vec;

use self::appends::Appends;
use self::commit::{CommitResult, Committing};
use self::format::{LOST, Notes, OWN, State};
use self::pruning::Pruning;
use self::reader::View;
use self::readers::{Readers, Turn};
use self::run_ids::RunIds;
use self::snapshots::Snapshots;
pub(in crate::station) use self::sources::FrameResult;
use self::sources::Sources;
use self::tail::Tail;
use self::timeline::Timeline;
pub use self::transfer::{LogReader, LogWriter};
use self::value_quota::ValueQuota;
use super::doubt::Doubt;
use super::effect::Effect;
use super::usage::Usage;
use crate::base::rng::Entropy;
use crate::base::settled_clock::EXPIRY_HELD;
use crate::base::time::{Duration, Instant, Now, soonest};
use crate::code::DiagnosticCode::{ClockJumped, DeliveryGap, DeliveryInterrupted};
use crate::station::types::{CursorId, new_run_id};
use crate::store::{Contents, Event, Extent, KeptRealm, KeptValues, Read, Request, Retention};
use crate::wire::{Freshness, NUMBER_LIMIT};
use crate::{ConfigError, RealmId, WallMs};

/// Publishers wait while this many bytes wait for the next commit.
const MAX_COMMIT: usize = 4 << 20;
/// The wait before a store that has failed, or has removed nothing, is asked again.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The longest wait for the age limit, because the wall clock can jump.
const CHECK_AGE_EVERY: Duration = Duration::from_secs(30);

/// The settings of a kept realm, and what its store contained at the start.
#[derive(Clone, Debug)]
pub(in crate::station) struct Stored {
    pub(in crate::station) retention: Retention,
    pub(in crate::station) contents: Contents,
}

impl Stored {
    pub(in crate::station) fn check(&self) -> Result<(), ConfigError> {
        let refuse = |setting, must| Err(ConfigError { setting, must });
        let extent = self.contents.extent;
        if self.retention.age < Duration::from_secs(1) {
            return refuse("keep", "at least 1 s");
        }
        if self.retention.bytes < 1 << 20 {
            return refuse("keep_bytes", "at least 1 MiB");
        }
        let is_valid = extent.removed <= extent.last && extent.last < NUMBER_LIMIT / 2;
        if !is_valid || State::parse(&self.contents.state).is_none() {
            return refuse(
                "keep",
                "given a store that a station of this version has written",
            );
        }
        Ok(())
    }
}

/// The request that the store has not answered.
#[derive(Debug)]
enum InFlight {
    Commit(Committing),
    Locate(CursorId),
    Read(CursorId, Read),
}

#[derive(Debug)]
pub(in crate::station) struct KeptLog {
    /// What the station reports about this log. Its extent has wall times.
    status: KeptRealm,
    /// The same extent with stored times.
    extent: Extent,
    /// The notes that the store has.
    notes: Notes,
    /// The doubt that readers see, which the store may not have yet.
    doubt: Option<Doubt>,
    is_drill: bool,
    /// Whether this run has started on a backup, and is no drill.
    is_restored: bool,
    timeline: Timeline,
    pruning: Pruning,
    pub(super) usage: Usage,
    /// `None` if the store does not save the usage.
    snapshots: Option<Snapshots>,
    values: ValueQuota,
    run_ids: RunIds,
    appends: Appends,
    tail: Tail,
    readers: Readers,
    pub(in crate::station) sources: Sources,
    /// Whether a peer's cursor may wait for the last commit, to send `log_end`.
    pub(in crate::station) is_ending: bool,
    in_flight: Option<InFlight>,
    /// Whether the last request was a commit. If so, a waiting reader goes next.
    committed_last: bool,
    /// Whether the store has the current run id.
    has_run_id: bool,
    /// Whether to commit even without entries, for the retention, the notes or to test the disk.
    is_commit_due: bool,
    /// When to check next whether such a commit is due.
    check_at: Option<Instant>,
    max_commit: usize,
}

impl KeptLog {
    /// The waiting entries, the tail and the pages may each use `budget` bytes.
    pub(super) fn new(
        now: Now,
        realm: RealmId,
        (stored, is_drill): (&Stored, bool),
        values: &KeptValues,
        budget: usize,
        mut usage: Usage,
        entropy: &mut Entropy,
    ) -> Self {
        let Contents { id, extent, state } = &stored.contents;
        let state = State::parse(state).unwrap_or_default();
        let is_commit_due = state.notes.lacks_policy
            || state.notes.retention.unwrap_or_default() != stored.retention;
        let mut sources = Sources::new(now.mono, state.sources, extent.last, stored.retention.age);
        let pruning = Pruning::new(stored.retention);
        let restore = |saved| Snapshots::restore(saved, stored.retention.bytes, &mut usage);
        let snapshots = values.usage.as_ref().map(restore);
        let values = ValueQuota::new(values, stored.retention.bytes);
        let newest = state.notes.times.wall_of(extent.last_at);
        sources
            .holes
            .add(OWN, state.notes.was_unkept.then_some(newest.min(now.wall)));
        let restored = state.notes.copied.filter(|_| !is_drill);
        sources.holes.add(LOST, restored.map(|at| at.min(now.wall)));
        let mut log = Self {
            status: KeptRealm {
                realm,
                retention: stored.retention,
                extent: state.notes.times.in_wall_time(*extent),
                is_writable: true,
                is_full: pruning.is_full(extent, 0),
                commits: 0,
                commit_time: Duration::ZERO,
                failed_commits: 0,
                damaged_reads: 0,
                failed_reads: 0,
                evicted: 0,
                values: values.count(),
                value_bytes: values.bytes(),
                value_capacity: values.limit(),
            },
            extent: *extent,
            timeline: Timeline::new(now, state.notes.times.clone(), extent),
            doubt: state.notes.doubt,
            is_drill,
            is_restored: restored.is_some(),
            notes: state.notes,
            pruning,
            usage,
            snapshots,
            values,
            run_ids: RunIds::new(&state.run_ids, *id, extent.last, new_run_id(entropy)),
            appends: Appends::new(extent.last, extent.last_at),
            tail: Tail::new(budget),
            readers: Readers::new(budget),
            sources,
            is_ending: false,
            in_flight: None,
            committed_last: false,
            has_run_id: false,
            is_commit_due,
            check_at: extent.oldest_at.map(|_| now.mono),
            max_commit: (budget / 2).min(MAX_COMMIT),
        };
        log.update_doubt(now.wall);
        log
    }

    pub(in crate::station) fn realm(&self) -> RealmId {
        self.status.realm
    }

    pub(in crate::station) fn status(&self) -> KeptRealm {
        self.status
    }

    /// The filters whose last values the store keeps beyond the log.
    pub(in crate::station) fn kept_filters(&self) -> &[Arc<str>] {
        self.values.filters()
    }

    pub(in crate::station) fn is_writable(&self) -> bool {
        self.status.is_writable
    }

    /// The number of the newest entry, committed or not.
    pub(in crate::station) fn newest(&self) -> u64 {
        self.appends.last()
    }

    /// Lets a cursor send `replayed` after the entries that the log has now.
    pub(in crate::station) fn mark_replayed(&mut self, id: CursorId) {
        if let Some(reader) = self.readers.get_mut(id) {
            reader.mark_replayed(self.extent.last);
        }
    }

    /// Lends out the readers, with what they see of the log.
    fn readers(&mut self) -> (&mut Readers, View<'_>) {
        let unread = || {
            self.appends
                .horizon()
                .into_iter()
                .chain(self.sources.holes.earliest())
        };
        let view = View {
            extent: &self.status.extent,
            run_ids: &self.run_ids,
            tail: &self.tail,
            times: &self.timeline.times,
            clock: &self.timeline.clock,
            values: &self.values,
            horizon: self
                .sources
                .horizon()
                .map(|peers| unread().fold(peers, WallMs::min)),
            sources: &self.sources,
            is_all_committed: self.appends.last() == self.extent.last,
            doubt: self.doubt.as_ref(),
        };
        (&mut self.readers, view)
    }

    /// The horizon of an entry that is appended at `wall`: the time before which the log lacks
    /// nothing from its peers. Holes that are not stored yet will follow the entry, so they count.
    fn horizon(&self, wall: WallMs) -> WallMs {
        let peers = self.sources.horizon().into_iter();
        peers
            .chain(self.sources.holes.earliest())
            .fold(wall, WallMs::min)
    }

    /// The stored time before which entries are too old.
    fn remove_before(&self) -> WallMs {
        let limit = self.pruning.age_limit(&self.timeline.clock);
        self.timeline.times.stored_of(limit)
    }

    #[inline]
    fn advance_clock(&mut self, now: Now) {
        if self.timeline.advance(now, self.appends.last_at()) {
            self.set_extent(self.extent);
            self.is_commit_due = true;
        }
    }

    /// Advances the log's clock. Returns whether to warn that the log postpones the removal of
    /// entries because the wall clock has jumped.
    pub(super) fn check_clock(&mut self, now: Now) -> bool {
        self.advance_clock(now);
        self.pruning
            .warns_of_clock(now.wall, &self.timeline.clock, &self.status.extent)
    }

    /// The dates that an entry of a peer's log may have, given this station's floor at that peer.
    pub(in crate::station) fn entry_dates(&mut self, now: Now, floor: WallMs) -> Freshness {
        self.advance_clock(now);
        self.timeline.entry_dates(now.wall, floor)
    }

    fn set_extent(&mut self, extent: Extent) {
        (self.extent, self.status.extent) = (extent, self.timeline.times.in_wall_time(extent));
    }

    /// Returns the next request for the store, unless one is still unanswered.
    pub(in crate::station) fn poll_request(
        &mut self,
        now: Now,
        effects: &mut Vec<Effect>,
    ) -> Option<Request> {
        let is_all_committed = self.appends.last() == self.extent.last;
        if self.sources.poll_rounds(is_all_committed, effects) {
            let (readers, log) = self.readers();
            readers.watch_peers(log, effects);
        }
        // A store that cannot write begins no commit for a loss that a peer has revealed.
        if self.sources.holes.contains(LOST) {
            self.update_doubt(now.wall);
        }
        while self.in_flight.is_none() {
            let has_changes = self.appends.has_work() || self.sources.is_dirty();
            let must_commit = self.is_commit_due || has_changes && self.is_writable();
            if must_commit && !(self.committed_last && self.readers.is_waiting()) {
                return Some(self.begin_commit(now));
            }
            self.committed_last = false;
            let (readers, log) = self.readers();
            match readers.poll(now.wall, log)? {
                Turn::Done(effect) => effects.push(effect),
                Turn::Request(id, request) => {
                    self.in_flight = Some(match &request {
                        Request::Read(read) => InFlight::Read(id, read.clone()),
                        _ => InFlight::Locate(id),
                    });
                    return Some(request);
                }
            }
        }
        None
    }

    /// Handles the store's answer. `subscribers` returns the subscriptions that match a topic.
    ///
    /// An answer of the wrong kind is ignored.
    pub(in crate::station) fn handle_event(
        &mut self,
        now: Now,
        event: Event,
        subscribers: impl Fn(&str) -> Vec<CursorId>,
    ) -> Vec<Effect> {
        let mut effects = Vec::new();
        match (self.in_flight.take(), event) {
            (
                Some(InFlight::Commit(commit)),
                Event::Committed {
                    is_stored,
                    extent,
                    late,
                },
            ) => {
                let result = CommitResult {
                    is_stored,
                    extent,
                    late: &late,
                };
                self.end_commit(now, commit, result, subscribers, &mut effects);
            }
            (Some(InFlight::Locate(id)), Event::Located(located)) => {
                let (readers, log) = self.readers();
                effects.extend(readers.handle_located(now.wall, id, log, Some(located)));
            }
            (Some(InFlight::Read(id, read)), Event::Read(page)) => {
                if page.is_damaged {
                    self.status.damaged_reads += 1;
                    effects.push(Effect::Report(DeliveryGap, "log_damaged"));
                }
                self.readers.handle_page(id, &read, page, &mut effects);
            }
            (Some(InFlight::Locate(id) | InFlight::Read(id, _)), Event::ReadFailed) => {
                self.status.failed_reads += 1;
                effects.push(Effect::Report(DeliveryInterrupted, "log_not_readable"));
                let retry_at = now.mono.saturating_add(RETRY_AFTER);
                effects.extend(self.readers.handle_failure(now.mono, id, retry_at));
            }
            (in_flight, _) => self.in_flight = in_flight,
        }
        effects
    }

    /// The time until the retention must remove the oldest entry. `None` if there is none.
    fn time_left(&self) -> Option<Duration> {
        self.pruning
            .time_left(&self.timeline.clock, &self.status.extent)
    }

    /// Sets the time at which to check the retention, or a store that has failed.
    fn schedule_check(&mut self, now: Instant) {
        self.tail.remove_before(self.remove_before());
        let wait = match self.is_writable() {
            true => self.time_left(),
            false => Some(RETRY_AFTER),
        };
        let wait = wait.map(|wait| wait.clamp(RETRY_AFTER, CHECK_AGE_EVERY));
        self.check_at = wait.map(|wait| now.saturating_add(wait));
    }

    #[inline]
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let parts = soonest(self.sources.poll_timeout(), self.readers.poll_timeout());
        soonest(self.check_at, parts)
    }

    pub(super) fn handle_timeout(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.sources.handle_timeout(now);
        self.readers.handle_timeout(now.mono);
        if self.check_at.take_if(|at| *at <= now.mono).is_some() {
            effects.extend(self.report_room());
            if self.check_clock(now) {
                effects.push(Effect::Report(ClockJumped, EXPIRY_HELD));
            }
            match !self.is_writable() || self.time_left() == Some(Duration::ZERO) {
                true => self.is_commit_due = true,
                false => self.schedule_check(now.mono),
            }
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.appends.memory()
            + self.usage.memory()
            + self.values.memory()
            + self.tail.memory()
            + self.readers.memory()
            + self.run_ids.memory()
            + self.sources.memory()
    }
}
