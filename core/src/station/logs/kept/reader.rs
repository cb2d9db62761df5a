//! Sends one subscription its publications from a kept (persistent) log, and tracks how far it has
//! read.
//!
//! A `Reader` sends the matching entries in the order of their numbers, as far as the subscriber's
//! credit (flow control) and the output allow. It takes them from the log's *tail* in memory, or
//! waits until `Readers` has fetched a *page* from the store. If the subscriber wants the last
//! value (newest publication) of each topic, those come first, with the offset 0. A *peer* (another
//! station) that copies the log gets every topic, but not the publications that this station has
//! received from peers.
//!
//! The subscriber's position never passes a loss without a report. If an entry that it is owed is
//! damaged, removed, expired or too long, the reader sends `skipped` before the next event or
//! `progress`, and continues. It does the same for a *hole*, an entry which records that
//! publications may be missing, and before a last value that is older than a hole (`doubt.rs`). The
//! holes that the store has failed to take follow the last entry. A request for history is not owed
//! what had expired at the requested time. Where the entries of another start of the station begin,
//! a `checkpoint` gives the subscriber their *run id*, which identifies that start.
//!
//! A replay contains publications that have expired since. A subscriber of history therefore judges
//! expiry not by the present time, but by its *floor*. The floor starts at the time that the
//! subscriber has asked for, and rises as the station reports its progress (WIRE.md section 9.11).

use alloc::vec::Vec;

use super::doubt::backlog_accepted;
use super::format::{Content, Kind, LOST, OWN, StoredPublication};
use super::pages::{Fetched, Pages};
use super::run_ids::RunIds;
use super::sources::{Sources, Watch};
use super::tail::Tail;
use super::tallies::Tallies;
use super::timeline::Times;
use super::value_quota::ValueQuota;
use crate::base::settled_clock::SettledClock;
use crate::base::time::Duration;
use crate::code::SkipReason;
use crate::station::cursor::{Cursor, Selection};
use crate::station::logs::doubt::Doubt;
use crate::station::logs::interface::Written;
use crate::station::logs::losses::{Losses, OpenLoss, age, elapsed};
use crate::station::logs::milestones::Milestones;
use crate::station::logs::output::Output;
use crate::store::{Entry, Extent, Page, Read};
use crate::wire::{Freshness, History, Position, Via};
use crate::{NodeId, RunId, WallMs};

/// The parts of a log that its readers see.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    /// The log's committed range, in wall times. `times` converts the stored times of the entries.
    pub(super) extent: &'a Extent,
    pub(super) times: &'a Times,
    pub(super) clock: &'a SettledClock,
    pub(super) values: &'a ValueQuota,
    pub(super) run_ids: &'a RunIds,
    pub(super) tail: &'a Tail,
    /// The time up to which the log has the publications of all peers. `None` without peers.
    pub(super) horizon: Option<WallMs>,
    pub(super) sources: &'a Sources,
    /// Whether no entry waits for a commit.
    pub(super) is_all_committed: bool,
    pub(super) doubt: Option<&'a Doubt>,
}

/// Where a reader begins.
#[derive(Clone, Copy, Debug)]
pub(super) struct Beginning {
    /// The subscriber's position.
    pub(super) position: Position,
    /// No unsent entry is older than this, as far as the station knows.
    pub(super) since: WallMs,
    /// The end of a counted replay.
    pub(super) counted: Option<u64>,
    /// A loss to report first.
    pub(super) loss: Option<OpenLoss>,
    /// Whether the subscription begins at the end of the log.
    pub(super) is_live: bool,
    /// Whether its resume has failed, which gives a gap up to the present.
    pub(super) has_gap: bool,
    pub(super) history: Option<History>,
}

#[derive(Debug)]
pub(super) struct Reader {
    /// `None` for a peer, which gets every topic.
    selection: Option<Selection>,
    /// Everything up to this number was sent or passed over.
    after: u64,
    /// Nothing above this number matches.
    last_wanted: u64,
    /// While the reader sends last values, the position from which it continues afterwards.
    last_values: Option<u64>,
    pages: Pages,
    tallies: Tallies,
    /// No unsent entry is older than this.
    since: WallMs,
    /// The run id in the subscriber's position.
    run_id: RunId,
    milestones: Milestones,
    losses: Losses,
    /// When a live subscription began, and otherwise 0. Earlier holes do not concern it.
    began: WallMs,
    /// A link without `batch` is not owed the batch-signed entries up to this number.
    joined: u64,
    /// Present if the subscriber gets `outstanding` frames, which list the peers that lag.
    pub(super) watch: Option<Watch>,
    /// The run id of the position from which the subscription has resumed, if it has.
    resumed_in: Option<RunId>,
    /// The end of the log when a gap told the subscriber of all that the log had lost by then.
    reported_through: Option<u64>,
    /// Whether the reader has yet to catch up, and then to pass the holes that are not stored.
    owes_unstored: bool,
    /// The holes in the log's own publications that it has passed there, with their starts.
    passed_unstored: Vec<(NodeId, WallMs)>,
}

impl Reader {
    pub(super) fn new(selection: Option<Selection>, beginning: &Beginning, last: u64) -> Self {
        let start = beginning.position.offset;
        let last_values = beginning.history == Some(History::Last);
        Self {
            selection,
            after: if last_values { 0 } else { start },
            last_wanted: last,
            last_values: last_values.then_some(start),
            pages: Pages::default(),
            tallies: Tallies::default(),
            since: beginning.since,
            run_id: beginning.position.run,
            milestones: Milestones {
                counted: beginning.counted,
                replay_end: beginning.history.map(|_| last),
                unconfirmed: 0,
            },
            losses: Losses(beginning.loss),
            began: if beginning.is_live {
                beginning.since
            } else {
                WallMs::new(0)
            },
            joined: 0,
            reported_through: beginning.has_gap.then_some(last),
            owes_unstored: !beginning.is_live || last_values,
            passed_unstored: Vec::new(),
            watch: None,
            resumed_in: beginning.counted.map(|_| beginning.position.run),
        }
    }

    /// Records the newest entry that was admitted before a live subscription got its answer.
    pub(super) fn join(&mut self, admitted: u64) {
        if self.began > WallMs::new(0) {
            self.joined = admitted;
        }
    }

    /// Returns whether the outstanding peers have changed. A replay then includes what they sent.
    pub(super) fn watch_peers(&mut self, log: View<'_>) -> bool {
        let (last, watch) = (log.extent.last, self.watch.as_mut());
        let has_changed = watch.is_some_and(|watch| watch.update(log.sources, last));
        if has_changed {
            self.extend_replay(last);
        }
        has_changed
    }

    /// Lets a replay that has not ended include the entries up to `last`.
    pub(super) fn extend_replay(&mut self, last: u64) {
        if self.milestones.replay_end.is_some() {
            self.mark_replayed(last);
        }
    }

    /// Lets `replayed` follow the entry with this number.
    pub(super) fn mark_replayed(&mut self, last: u64) {
        self.milestones.replay_end = Some(last);
    }

    pub(super) fn is_peer(&self) -> bool {
        self.selection.is_none()
    }

    pub(super) fn filter(&self) -> Option<&str> {
        Some(&self.selection.as_ref()?.filter)
    }

    /// An upper bound on the number of unsent entries.
    pub(super) fn lag(&self) -> u64 {
        self.last_wanted.saturating_sub(self.after)
    }

    /// Records that the new entries from `first` to `last` match.
    pub(super) fn add_unread(&mut self, first: u64, last: u64) {
        if self.is_at_end() {
            self.after = first - 1;
        }
        self.last_wanted = last;
    }

    pub(super) fn first_needed(&self) -> Option<u64> {
        (!self.is_at_end()).then(|| self.after.saturating_add(1))
    }

    fn is_at_end(&self) -> bool {
        self.last_values.is_none() && self.after >= self.last_wanted && self.pages.front().is_none()
    }

    /// The number above which the reader has not fetched anything, and the last one that it wants.
    fn unfetched(&self) -> (u64, u64) {
        let until = self.last_values.unwrap_or(self.last_wanted);
        (self.after.max(self.pages.through()), until)
    }

    /// Whether the reader needs a page soon. It fetches one while it still sends the previous one.
    pub(super) fn needs_page(&self, tail: &Tail, page_bytes: usize) -> bool {
        let (after, until) = self.unfetched();
        let is_cached = self.last_values.is_none() && tail.get(after + 1).is_some();
        after < until && !is_cached && self.pages.bytes() < page_bytes / 2
    }

    /// The next read. `None` if the retention has left nothing to read.
    pub(super) fn poll_read(&mut self, log: View<'_>, max_bytes: usize) -> Option<Read> {
        let ((mut after, until), extent) = (self.unfetched(), log.extent);
        let reads_kept_values = !log.values.filters().is_empty() && self.last_values.is_some();
        if after < extent.removed && !reads_kept_values {
            match self.last_values {
                Some(_) => self.after = extent.removed.min(until).max(self.after),
                None => self.pages.add_removed(extent.removed, extent.removed_at),
            }
            after = extent.removed;
        }
        let read = (after < until).then(|| Read {
            after,
            until,
            filter: self.selection.as_ref().map(|it| it.filter.clone()),
            last_values: self.last_values.is_some(),
            max_bytes,
        })?;
        Some(match self.reads_tallies() {
            true => self.tallies.adapt(read),
            false => read,
        })
    }

    /// Tallies are not among the last values.
    fn reads_tallies(&self) -> bool {
        let has_tallies = self.selection.as_ref().is_some_and(|it| it.has_tallies);
        has_tallies && self.last_values.is_none()
    }

    /// Takes the answer to a read, unless the reader has moved since.
    pub(super) fn handle_page(&mut self, read: &Read, page: Page) {
        if self.unfetched().0 != read.after || self.last_values.is_some() != read.last_values {
            return;
        }
        let page = match self.reads_tallies() {
            true => self.tallies.merge(read, page),
            false => Some(page),
        };
        if let Some(page) = page {
            self.pages.add(page, (read.after, read.until));
        }
    }

    /// Frees the fetched entries. The reader fetches them again when it needs them.
    pub(super) fn drop_pages(&mut self) {
        self.pages = Pages::default();
        self.tallies.release(self.after);
    }

    pub(super) fn page_bytes(&self) -> usize {
        self.pages.bytes() + self.tallies.bytes()
    }

    pub(super) fn write(
        &mut self,
        to: &mut Cursor,
        log: View<'_>,
        out: &mut Output<'_>,
    ) -> Written {
        let has_more = self.write_events(to, log, out);
        let is_caught_up = self.is_at_end();
        // A loss may continue on the next page.
        if is_caught_up || to.progress_due {
            self.losses.write(to, out);
        }
        if to.progress_due {
            self.write_progress(to, log, out);
        }
        if to.owes_end && is_caught_up && log.is_all_committed {
            to.owes_end = false;
            // The peer's position must pass the entries that it is not owed. Otherwise their
            // removal would make its resume fail, although it has missed nothing.
            self.write_progress(to, log, out);
            out.log_end(to);
        }
        Written {
            has_more,
            is_caught_up,
            queue: None,
        }
    }

    /// Returns whether the output or the credit has stopped the reader.
    fn write_events(&mut self, to: &mut Cursor, log: View<'_>, out: &mut Output<'_>) -> bool {
        loop {
            if self.pages.front().is_none() {
                self.after = self.unfetched().0;
                if let Some(start) = self.last_values.take_if(|start| self.after >= *start) {
                    // A value that was replaced while the last values were sent follows as an
                    // ordinary entry, so the history extends to the present end of the log.
                    (self.after, self.pages) = (start, Pages::default());
                    self.milestones.replay_end = Some(log.extent.last);
                }
            }
            if self.owes_unstored && self.is_at_end() {
                self.write_unstored(to, log, out);
            }
            let watch = self.reached().zip(self.watch.as_mut());
            if let Some(peers) = watch.and_then(|(at, watch)| watch.reach(at)) {
                let is_due = to.progress_due;
                self.write_progress(to, log, out);
                to.progress_due |= is_due;
                out.outstanding(to, &peers);
            }
            if let Some(milestone) = self.reached().and_then(|at| self.milestones.reach(at)) {
                milestone.write(to, out, |to, out| self.write_progress(to, log, out));
            }
            if self.is_at_end() {
                return false;
            }
            let cached = match self.pages.front() {
                Some(_) => None,
                None => match log
                    .tail
                    .get(self.after + 1)
                    .filter(|_| self.last_values.is_none())
                {
                    Some(entry) if !self.matches(entry) => {
                        self.after += 1;
                        continue;
                    }
                    None => return false,
                    entry => entry,
                },
            };
            if out.is_full() || !out.credit.is_left() {
                return true;
            }
            match cached {
                Some(entry) => self.write_entry(to, entry, log, out),
                None => self.write_fetched(to, log, out),
            }
        }
    }

    fn matches(&self, entry: &Entry) -> bool {
        let selection = self.selection.as_ref().filter(|_| !entry.topic.is_empty());
        selection.is_none_or(|selection| selection.matches(&entry.topic))
    }

    /// How far the reader has come in the stream. `None` while it sends last values.
    #[inline]
    fn reached(&self) -> Option<u64> {
        let at = if self.is_at_end() {
            u64::MAX
        } else {
            self.after
        };
        self.last_values.is_none().then_some(at)
    }

    fn write_fetched(&mut self, to: &mut Cursor, log: View<'_>, out: &mut Output<'_>) {
        let (after, loss) = match self.pages.pop() {
            Some(Fetched::Entry(entry)) if to.support.has_tallies && !self.matches(&entry) => {
                self.after = self.after.max(entry.number);
                return;
            }
            Some(Fetched::Entry(entry)) => return self.write_entry(to, &entry, log, out),
            Some(Fetched::Damaged(last)) => (last, OpenLoss::unknown(self.since)),
            Some(Fetched::Removed(last, at)) => (last, removed(self.since, at)),
            None => return,
        };
        self.after = self.after.max(after);
        self.losses.add(to, loss, out);
    }

    fn write_entry(&mut self, to: &mut Cursor, entry: &Entry, log: View<'_>, out: &mut Output<'_>) {
        self.after = self.after.max(entry.number);
        let Some(content) = Content::parse(&entry.bytes) else {
            return self.losses.add(to, OpenLoss::unknown(self.since), out);
        };
        if self.last_values.is_none() {
            self.since = self.time_of(entry, &content, log);
        }
        match content.kind {
            Kind::Publication(publication)
                if to.is_too_old(
                    || log.times.wall_of(entry.stored_at),
                    publication.expires_at,
                ) => {}
            Kind::Publication(publication)
                if self.last_values.is_some() && has_outlived_ttl(entry, &publication, log) =>
            {
                // It only tells a view why the topic has no value, so it never causes a gap.
                let is_usable =
                    to.support.expired_values && publication.object.len() <= out.max_object;
                if is_usable && self.wants(to, entry, &publication) {
                    self.milestones.unconfirmed += publication.object.len();
                    out.event(to, publication.via, 0, publication.object);
                }
            }
            Kind::Publication(publication) if self.wants(to, entry, &publication) => {
                match self.floor_above(to, &publication, out.now.wall) {
                    None => self.write_publication(to, entry, &publication, log, out),
                    Some(floor) => {
                        if self.is_misdated(entry, &publication, floor, log, out.now.wall) {
                            let stored = log.times.wall_of(entry.stored_at);
                            self.losses
                                .add(to, OpenLoss::one(stored, SkipReason::Expired), out);
                        }
                    }
                }
            }
            Kind::Publication(_) => {}
            Kind::Hole(LOST, _)
                if Some(entry.number) <= self.reported_through && !self.is_peer() => {}
            Kind::Hole(peer, from) => {
                match self
                    .passed_unstored
                    .iter()
                    .position(|it| *it == (peer, from))
                {
                    Some(passed) => drop(self.passed_unstored.swap_remove(passed)),
                    None => {
                        let until = log.times.wall_of(entry.stored_at);
                        self.write_hole(to, peer, (from, until), log, out);
                    }
                }
            }
        }
    }

    /// Passes the holes that a failing store lacks, as if they followed the last entry.
    #[cold]
    fn write_unstored(&mut self, to: &mut Cursor, log: View<'_>, out: &mut Output<'_>) {
        self.owes_unstored = false;
        for (peer, from) in log.sources.holes.stalled() {
            let mut until = out.now.wall;
            // The log's own loss has ended. A peer's may still grow, so its entry is reported too.
            if peer == OWN || peer == LOST {
                self.passed_unstored.push((peer, from));
                until = log.doubt.map_or(until, |doubt| doubt.until);
                let starts_later = self.resumed_in.is_none() && to.floor() > Some(until);
                let is_known = starts_later || self.reported_through.is_some();
                if self.is_peer() {
                    self.since = until;
                } else if is_known {
                    continue;
                }
            }
            self.write_hole(to, peer, (from, until), log, out);
        }
    }

    fn write_hole(
        &mut self,
        to: &mut Cursor,
        peer: NodeId,
        (from, until): (WallMs, WallMs),
        log: View<'_>,
        out: &mut Output<'_>,
    ) {
        match peer {
            // The log lost those entries before the station started, and so before a live reader.
            LOST if self.began > WallMs::new(0) => {}
            // A peer ignores a loss that ended before it began to copy, so this one has no end. The
            // `progress` has the hole's time, which shows what backlog of other stations is older.
            LOST if self.is_peer() => {
                self.losses.add(to, OpenLoss::unknown(from), out);
                self.losses.write(to, out);
                self.write_checkpoint(to, log.run_ids.of(self.after), self.after, out);
                let behind = elapsed(out.now.wall, self.since).max(Duration::from_millis(1));
                out.progress(to, self.after, behind);
            }
            // A peer has its own links to the other stations. If this one ran without keeping the
            // realm, the mesh's feed has either carried those publications or reported a hole.
            _ if self.is_peer() => {}
            OWN => {
                let loss = OpenLoss {
                    until: Some(until),
                    // Readers take an overrun of unknown size for damage.
                    reason: SkipReason::Expired,
                    ..OpenLoss::unknown(from)
                };
                self.losses.add(to, loss, out);
            }
            _ => {
                let now = out.now.wall;
                self.losses.write(to, out);
                let from = age(now, from.max(self.began));
                out.hole(to, peer, from, elapsed(now, until));
                to.progress_due = true;
            }
        }
    }

    /// The time before which the subscriber has everything once it reaches this entry. A peer has
    /// its own links to the other stations, so their horizons do not concern it.
    fn time_of(&self, entry: &Entry, content: &Content<'_>, log: View<'_>) -> WallMs {
        let earliest = log.times.earliest_from(entry.number, entry.stored_at);
        if self.is_peer() {
            earliest
        } else {
            content.horizon.min(earliest)
        }
    }

    /// The subscriber's floor, if the publication had expired by then. A floor in the future comes
    /// from a wrong clock, and hides nothing.
    fn floor_above(
        &self,
        to: &Cursor,
        publication: &StoredPublication<'_>,
        now: WallMs,
    ) -> Option<WallMs> {
        let floor = to
            .floor()
            .filter(|floor| self.last_values.is_none() && !Freshness::at(now).is_early(*floor));
        floor.filter(|floor| Freshness::at(*floor).is_expired(publication.expires_at))
    }

    /// Whether to report the loss of a publication that had expired at the subscriber's floor.
    ///
    /// Such a publication is normally just older than the request. But a node's publication was
    /// valid when this station stored it. If that happened after the floor, it was dated by a clock
    /// that was behind, and the subscriber has missed it.
    fn is_misdated(
        &self,
        entry: &Entry,
        publication: &StoredPublication<'_>,
        floor: WallMs,
        log: View<'_>,
        now: WallMs,
    ) -> bool {
        let stored = log.times.wall_of(entry.stored_at);
        // Only another station can raise a floor above the entries that follow a position.
        let is_only_source = self.is_peer() || log.horizon.is_none();
        // If the station started with its clock behind, the stored times are too early as well.
        let follows_start = |run_id| is_only_source && log.run_ids.of(entry.number) != run_id;
        let is_estimate = stored <= now && Freshness::at(stored).is_expired(publication.expires_at);
        let is_later = (floor..=now).contains(&stored)
            || self
                .resumed_in
                .is_some_and(|run_id| is_estimate || follows_start(run_id));
        publication.via == Via::Direct && is_later
    }

    /// A peer is not owed what came from another peer. A link that cannot verify batch signatures
    /// is not owed the batches that were admitted before it subscribed.
    fn wants(&self, to: &Cursor, entry: &Entry, publication: &StoredPublication<'_>) -> bool {
        let is_unreadable = to.support.needs_single && publication.is_batch_signed;
        !(self.is_peer() && publication.via == Via::Mesh
            || is_unreadable && entry.number <= self.joined)
    }

    fn write_publication(
        &mut self,
        to: &mut Cursor,
        entry: &Entry,
        publication: &StoredPublication<'_>,
        log: View<'_>,
        out: &mut Output<'_>,
    ) {
        let is_history = to.floor().is_some();
        let is_expired =
            !is_history && Freshness::at(out.now.wall).is_expired(publication.expires_at);
        // An unreadable entry counts as expired, because every node knows that reason.
        let reason = if is_expired || to.support.needs_single && publication.is_batch_signed {
            SkipReason::Expired
        } else if publication.object.len() > out.max_object {
            SkipReason::TooLarge
        } else {
            self.losses.write(to, out);
            if self.last_values.is_some()
                && self.reported_through.is_none()
                && let Some(doubt) = log.doubt
                && doubt.covers(entry.number, || backlog_accepted(entry))
            {
                doubt.write(to, out);
                self.reported_through = Some(log.extent.last);
            }
            let offset = if self.last_values.is_some() {
                0
            } else {
                entry.number
            };
            if offset > 0 {
                self.write_checkpoint(to, log.run_ids.of(offset), offset - 1, out);
            }
            self.milestones.unconfirmed += if is_history {
                publication.object.len()
            } else {
                0
            };
            return out.event(to, publication.via, offset, publication.object);
        };
        self.losses.add(
            to,
            OpenLoss::one(self.since.min(log.times.wall_of(entry.stored_at)), reason),
            out,
        );
    }

    #[cold]
    fn write_progress(&mut self, to: &mut Cursor, log: View<'_>, out: &mut Output<'_>) {
        self.losses.write(to, out);
        (to.progress_due, self.milestones.unconfirmed) = (false, 0);
        let now = out.now.wall;
        let (offset, is_complete) = match self.last_values {
            Some(start) => (start, false),
            None if self.is_at_end() => {
                let horizon = log.horizon.filter(|_| !self.is_peer());
                self.since = horizon.map_or(now, |horizon| horizon.min(now));
                (log.extent.last, horizon.is_none())
            }
            None => {
                let next = match self.pages.front() {
                    Some(Fetched::Entry(entry)) => Some(entry),
                    Some(_) => None,
                    None => log.tail.get(self.after + 1),
                };
                let time = next
                    .and_then(|next| Some(self.time_of(next, &Content::parse(&next.bytes)?, log)));
                self.since = time.unwrap_or(self.since);
                (self.after, false)
            }
        };
        // A node takes 0 to mean that it has everything.
        let behind = match is_complete {
            true => Duration::ZERO,
            false => elapsed(now, self.since).max(Duration::from_millis(1)),
        };
        self.write_checkpoint(to, log.run_ids.of(offset), offset, out);
        out.progress(to, offset, behind);
    }

    #[inline]
    fn write_checkpoint(&mut self, to: &Cursor, run_id: RunId, offset: u64, out: &mut Output<'_>) {
        if to.support.history && core::mem::replace(&mut self.run_id, run_id) != run_id {
            out.checkpoint(
                to,
                Position {
                    run: run_id,
                    offset,
                },
            );
        }
    }
}

/// Whether a publisher gave this entry a time to live that has ended, as it does to clear a topic.
/// A clock that has jumped must hide nothing, and subscribers drop such a value themselves.
fn has_outlived_ttl(entry: &Entry, stored: &StoredPublication<'_>, log: View<'_>) -> bool {
    Freshness::at(log.clock.passed()).is_expired(stored.expires_at)
        && entry.publication().is_some_and(|it| it.ttl_ms.is_some())
}

/// The loss of the entries that the retention has removed, up to the stored time `until`.
pub(super) fn removed(since: WallMs, until: WallMs) -> OpenLoss {
    OpenLoss {
        since: since.min(until),
        until: Some(until),
        count: 0,
        reason: SkipReason::Expired,
    }
}
