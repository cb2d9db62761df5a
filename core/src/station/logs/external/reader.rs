//! Sends one subscription its publications from a *backbone*, an external log that stations share,
//! and tracks how far it has read.
//!
//! A `Reader` first sends the last value (newest publication) of each topic, if the subscriber
//! wants those. It then walks the shared cache, and sends the matching publications in log order,
//! without the copies that it recognises. It sends only verified publications, because others can
//! write to the backbone. `Stop` tells `Readers` why a turn has ended, for example because an entry
//! must be fetched. A reader that has caught up holds no place until a new entry concerns it.
//!
//! If something that the subscriber is owed is missing, invalid, expired or too long, the reader
//! sends `skipped` before the next event or `progress`, and continues. It does the same for the
//! marker of a rollback, and before a last value that is older than one (`doubt.rs`). On a link
//! with *checked positions*, a `checkpoint` puts the hash of the current entry into the position's
//! field `run`, so that the subscriber can resume at any station of the backbone.

use alloc::sync::Arc;

use super::cache::{Cache, Place, Step};
use super::entry::{Item, Recent};
use super::resume::Replay;
use super::scan::Scan;
use crate::code::SkipReason;
use crate::station::cursor::Cursor;
use crate::station::logs::losses::{Losses, OpenLoss, age};
use crate::station::logs::milestones::Milestones;
use crate::station::logs::output::Output;
use crate::wire::{Freshness, Position, Via};
use crate::{RunId, WallMs};

/// The parts of a log that its readers see.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) cache: &'a Cache,
    /// `None` if the log has no history.
    pub(super) scan: Option<&'a Scan>,
}

/// Why a reader has stopped writing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The output or the credit is used up.
    OutputFull,
    CaughtUp,
    /// The entry with this number must be read first.
    Needs(u64),
    /// The station has not found all last values yet.
    AwaitsScan,
}

#[derive(Debug, Default)]
pub(super) struct Reader {
    /// `None` while the log has nothing unsent for this subscription.
    place: Option<Place>,
    /// The log has nothing for this subscription after this offset.
    last_wanted: u64,
    /// The hash in the subscriber's position.
    announced: Option<RunId>,
    /// The publications seen since a resume. The reader must drop the same copies as `Resume` did
    /// when it counted them, so it cannot rely on `Item::is_copy` until it has caught up.
    replayed: Option<Recent>,
    milestones: Milestones,
    /// While the reader sends last values, the last topic that it has passed.
    last_topic: Option<Arc<str>>,
    /// A rollback concerns the subscriber only if it lost entries from this time on.
    began: WallMs,
    /// Whether a gap has told the subscriber that its last values may be outdated.
    knows_doubt: bool,
    losses: Losses,
    /// The matching publications since the subscription was accepted.
    pub(super) published: u64,
    /// The publications that are known to be unsent.
    pub(super) lag: u64,
}

impl Reader {
    pub(super) fn new(from: Place) -> Self {
        Self {
            place: Some(from),
            last_wanted: u64::MAX,
            announced: from.check,
            began: from.stored_at,
            ..Self::default()
        }
    }

    pub(super) fn replaying(replay: &Replay) -> Self {
        Self {
            replayed: Some(Recent::default()),
            lag: replay.count,
            milestones: Milestones {
                // Only a subscriber that is still behind needs a `progress` there.
                counted: (!replay.is_complete).then_some(replay.until),
                ..Milestones::default()
            },
            ..Self::new(replay.from)
        }
    }

    /// The subscriber is not owed what was stored before this time, or has a gap for it.
    pub(super) fn beginning_at(self, began: WallMs) -> Self {
        Self { began, ..self }
    }

    /// The subscriber has a gap for everything that the log has lost up to this time.
    pub(super) fn after_gap(mut self, until: WallMs) -> Self {
        self.knows_doubt = true;
        self.beginning_at(until.saturating_add(1))
    }

    pub(super) fn after_loss(self, loss: Option<OpenLoss>) -> Self {
        let losses = Losses(loss);
        Self { losses, ..self }
    }

    /// Makes this a reader of the history up to `end`.
    pub(super) fn read_history(&mut self, end: Place, wants_last_values: bool) {
        self.milestones.replay_end = Some(end.offset());
        self.last_topic = wants_last_values.then(|| "".into());
    }

    pub(super) fn owes_last_values(&self) -> bool {
        self.last_topic.is_some()
    }

    /// Records new output with `count` publications between a place and an offset.
    pub(super) fn add_unread(&mut self, from: Place, until: u64, count: u64) {
        self.published += count;
        self.lag += count;
        self.place.get_or_insert(from);
        self.last_wanted = self.last_wanted.max(until);
    }

    /// Moves on after a read, if the log no longer has the reader's entry.
    pub(super) fn skip_if_gone(&mut self, cache: &Cache, read: u64) {
        if let Some(place) = self.place
            && place.sequence == read
            && cache.confirms(&place).is_none()
        {
            self.place = cache.first_after(read);
            let since = self.losses.0.map_or(place.stored_at, |loss| loss.since);
            self.losses.0 = Some(OpenLoss::unknown(since));
        }
    }

    pub(super) fn write(&mut self, to: &mut Cursor, log: View<'_>, out: &mut Output<'_>) -> Stop {
        let cache = log.cache;
        let stop = self.write_last_values(to, log, out);
        let stop = stop.unwrap_or_else(|| self.write_events(to, cache, out));
        // A loss may continue on the next page.
        if stop == Stop::CaughtUp || to.progress_due {
            self.losses.write(to, out);
        }
        if core::mem::take(&mut to.progress_due)
            && let Some(place) = self.place.or_else(|| cache.end())
        {
            self.write_progress(to, place, out);
        }
        stop
    }

    /// Sends the last values that are still owed. Returns why it stopped, or `None` if none is
    /// left.
    fn write_last_values(
        &mut self,
        to: &mut Cursor,
        log: View<'_>,
        out: &mut Output<'_>,
    ) -> Option<Stop> {
        let (after, scan) = self.last_topic.clone().zip(log.scan)?;
        if scan.next_read(log.cache).is_some() {
            return Some(Stop::AwaitsScan);
        }
        let (values, filter) = (&scan.last_values, to.selection().filter);
        let (start, oldest) = (self.place?.offset(), values.oldest(out.now.wall));
        for value in values.matching(&filter, &after) {
            // A value that was stored after the subscription's start follows as an ordinary event.
            if value.place.offset() <= start && value.place.stored_at >= oldest {
                if out.is_full() || !out.credit.is_left() {
                    return Some(Stop::OutputFull);
                }
                if self.may_send(to, value.place, &value.item, out) {
                    if let Some(doubt) = values.doubt.filter(|_| !self.knows_doubt)
                        && doubt.covers(value.place.sequence, || None)
                    {
                        doubt.write(to, out);
                        self.knows_doubt = true;
                        self.began = self.began.max(doubt.until.saturating_add(1));
                    }
                    out.event(to, Via::Mesh, 0, &value.item.object);
                }
                self.last_topic = Some(Arc::clone(&value.item.topic));
            }
        }
        if values.may_lack(&filter, out.now.wall) {
            self.losses.add(to, OpenLoss::unknown(oldest), out);
        }
        self.last_topic = None;
        self.milestones.replay_end = log.cache.end().map(|end| end.offset());
        None
    }

    fn write_events(&mut self, to: &mut Cursor, cache: &Cache, out: &mut Output<'_>) -> Stop {
        let selection = to.selection();
        while let Some(mut place) = self.place.filter(|place| place.offset() < self.last_wanted) {
            if let Some(milestone) = self.milestones.reach(place.offset()) {
                milestone.write(to, out, |to, out| self.write_progress(to, place, out));
            }
            if out.is_full() {
                return Stop::OutputFull;
            }
            let step = cache.advance(&mut place, &selection);
            if matches!(step, Step::Item(_)) && !out.credit.is_left() {
                return Stop::OutputFull;
            }
            self.place = Some(place);
            match step {
                Step::Item(item) => self.write_item(to, place, item, out),
                Step::Loss(since) => self.losses.add(to, OpenLoss::unknown(since), out),
                Step::Rollback(until) if self.began <= until => {
                    let loss = OpenLoss::restored(self.began);
                    self.began = until.saturating_add(1);
                    self.losses.add(to, loss, out);
                }
                Step::Rollback(_) => {}
                Step::Uncached => return Stop::Needs(place.sequence),
                Step::Changed => {
                    self.losses.add(to, OpenLoss::unknown(place.stored_at), out);
                    break;
                }
                Step::End => break,
            }
        }
        if let Some(end) = self.milestones.replay_end.and_then(|_| cache.end())
            && let Some(milestone) = self.milestones.reach(u64::MAX)
        {
            milestone.write(to, out, |to, out| self.write_progress(to, end, out));
        }
        (self.place, self.last_wanted, self.replayed, self.lag) = (None, 0, None, 0);
        Stop::CaughtUp
    }

    fn write_item(&mut self, to: &mut Cursor, place: Place, item: &Item, out: &mut Output<'_>) {
        let replayed = self.replayed.as_mut();
        if replayed.map_or(item.is_copy, |recent| !recent.insert(item.digest)) {
            return;
        }
        self.lag = self.lag.saturating_sub(1);
        if Freshness::at(to.floor().unwrap_or(out.now.wall)).is_expired(item.expires_at) {
            // History passes over what had expired at its start.
            if to.floor().is_none() {
                let loss = OpenLoss::one(place.stored_at, SkipReason::Expired);
                self.losses.add(to, loss, out);
            }
        } else if self.may_send(to, place, item, out) {
            let index = place.index - 1;
            self.write_checkpoint(to, Place { index, ..place }, out);
            self.milestones.unconfirmed += to.floor().map_or(0, |_| item.object.len());
            out.event(to, Via::Mesh, place.offset(), &item.object);
        }
    }

    /// Verifies a publication, and records its loss unless its event may follow.
    fn may_send(
        &mut self,
        to: &mut Cursor,
        place: Place,
        item: &Item,
        out: &mut Output<'_>,
    ) -> bool {
        if to.is_too_old(|| place.stored_at, item.expires_at) {
            return false;
        }
        let loss = match item.verify(out.verifier) {
            Ok(()) if item.object.len() <= out.max_object => {
                self.losses.write(to, out);
                return true;
            }
            Ok(()) => OpenLoss::one(place.stored_at, SkipReason::TooLarge),
            Err(fault) => {
                out.faults.push(fault);
                OpenLoss::unknown(place.stored_at)
            }
        };
        self.losses.add(to, loss, out);
        false
    }

    fn write_progress(&mut self, to: &mut Cursor, place: Place, out: &mut Output<'_>) {
        self.losses.write(to, out);
        self.milestones.unconfirmed = 0;
        self.write_checkpoint(to, place, out);
        out.progress(to, place.offset(), age(out.now.wall, place.stored_at));
    }

    fn write_checkpoint(&mut self, to: &Cursor, place: Place, out: &mut Output<'_>) {
        if let Some(hash) = place.check.filter(|_| to.support.checked_positions)
            && self.announced.replace(hash) != Some(hash)
        {
            let offset = place.offset();
            out.checkpoint(to, Position { run: hash, offset });
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.replayed.as_ref().map_or(0, Recent::memory)
    }
}
