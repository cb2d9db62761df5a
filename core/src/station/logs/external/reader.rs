//! The place of one accepted subscription in the log, and the frames that it sends.

use super::cache::{Cache, Place, Step};
use super::entry::{Item, Recent};
use super::resume::Replay;
use crate::RunId;
use crate::code::SkipReason;
use crate::station::cursor::Cursor;
use crate::station::logs::losses::{Losses, OpenLoss, age};
use crate::station::logs::output::Output;
use crate::wire::{Freshness, Position, Via};

/// Why a reader has stopped writing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The output or the credit is used up.
    OutputFull,
    CaughtUp,
    /// The entry with this number must be read first.
    Needs(u64),
}

#[derive(Debug, Default)]
pub(super) struct Reader {
    /// `None` while the log has nothing unsent for this subscription.
    place: Option<Place>,
    /// The log has nothing for this subscription after this offset.
    last_wanted: u64,
    /// The hash in the subscriber's position.
    announced: Option<RunId>,
    /// A replay drops exactly the copies that its count has left out.
    replayed: Option<Recent>,
    /// The end of a replay after which the subscriber is still behind.
    progress_at: Option<u64>,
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
            ..Self::default()
        }
    }

    pub(super) fn replaying(replay: &Replay) -> Self {
        Self {
            replayed: Some(Recent::default()),
            lag: replay.count,
            progress_at: (!replay.is_complete).then_some(replay.until),
            ..Self::new(replay.from)
        }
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

    pub(super) fn write(&mut self, to: &mut Cursor, cache: &Cache, out: &mut Output<'_>) -> Stop {
        let stop = self.write_events(to, cache, out);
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

    fn write_events(&mut self, to: &mut Cursor, cache: &Cache, out: &mut Output<'_>) -> Stop {
        while let Some(mut place) = self.place.filter(|place| place.offset() < self.last_wanted) {
            if self
                .progress_at
                .take_if(|end| place.offset() >= *end)
                .is_some()
            {
                self.write_progress(to, place, out);
            }
            if out.is_full() {
                return Stop::OutputFull;
            }
            let step = cache.advance(&mut place, to.filter());
            if matches!(step, Step::Item(_)) && !out.credit.is_left() {
                return Stop::OutputFull;
            }
            self.place = Some(place);
            match step {
                Step::Item(item) => self.write_item(to, place, item, out),
                Step::Loss(since) => self.losses.add(to, OpenLoss::unknown(since), out),
                Step::Uncached => return Stop::Needs(place.sequence),
                Step::Changed => {
                    self.losses.add(to, OpenLoss::unknown(place.stored_at), out);
                    break;
                }
                Step::End => break,
            }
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
        let loss = |reason| OpenLoss::one(place.stored_at, reason);
        if Freshness::at(out.now.wall).is_expired(item.expires_at) {
            self.losses.add(to, loss(SkipReason::Expired), out);
        } else if item.object.len() > out.max_object {
            self.losses.add(to, loss(SkipReason::TooLarge), out);
        } else {
            self.losses.write(to, out);
            let index = place.index - 1;
            self.write_checkpoint(to, Place { index, ..place }, out);
            out.event(to, Via::Mesh, place.offset(), &item.object);
        }
    }

    fn write_progress(&mut self, to: &mut Cursor, place: Place, out: &mut Output<'_>) {
        self.losses.write(to, out);
        self.write_checkpoint(to, place, out);
        out.progress(to, place.offset(), age(out.now.wall, place.stored_at));
    }

    fn write_checkpoint(&mut self, to: &Cursor, place: Place, out: &mut Output<'_>) {
        if let Some(run) = place.check.filter(|_| to.support.checked_positions)
            && self.announced.replace(run) != Some(run)
        {
            let offset = place.offset();
            out.checkpoint(to, Position { run, offset });
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.replayed.as_ref().map_or(0, Recent::memory)
    }
}
