//! Serves subscriptions from the ring buffers that hold each topic's recent publications in memory.
//! It implements [`Log`] for them: how a subscription, or *cursor*, starts, reads and leaves.
//!
//! `attach` accepts a resume only if the rings still have every matching publication after its
//! position. Otherwise the outcome is `expired`, which the subscriber reports as a gap. A cursor
//! with credit-based flow control then gets what is left, unless that could be older than its pass
//! (a temporary permission to read) allows. Any other starts at the end. Each call of `write` sends
//! a due `progress`, or events from the topic with the lowest unread offset, or a `skipped` if that
//! topic's next entry cannot be sent.
//!
//! A filter's *recording* is the range of offsets during which the station has kept its topics. In
//! a mesh, the *horizon* is the time up to which the publications of all peers have arrived.

use super::Rings;
use super::reader::Reader;
use crate::RealmId;
use crate::base::time::{Duration, Now};
use crate::station::cursor::Cursor;
use crate::station::logs::interface::{Log, Written};
use crate::station::logs::output::Output;
use crate::station::status::TopicInfo;
use crate::station::types::{Attached, CursorId, Queue, RealmIndex};
use crate::wire::{Pace, Position, ResumeOutcome};

impl Log for Rings {
    /// A complete replay needs a position that has the realm's current run id and lies within the
    /// recording. No matching publication after it may be evicted, expired or unreadable.
    fn attach(
        &mut self,
        now: Now,
        id: CursorId,
        cursor: &Cursor,
        from: Option<Position>,
        realms: &dyn RealmIndex,
    ) -> Option<Attached> {
        let recording = realms.recording(&cursor.key)?;
        let (mut position, topics) = (recording.position, &recording.topics);
        let single = cursor.support.needs_single;
        let is_always_paced = cursor.pace() == Some(Pace::Always);
        self.readers
            .insert(id, Reader::new(now.mono, single, is_always_paced));
        let (mut resume, mut after) = (ResumeOutcome::None, position.offset);
        if from.is_some() && cursor.may_meet_too_old(now.wall) {
            let oldest = position.offset + 1;
            resume = ResumeOutcome::Expired { oldest };
        } else if let Some(from) = from {
            let floor = self
                .complete_after(now.wall, single, topics)
                .max(recording.floor);
            if from.run == position.run && (floor..=position.offset).contains(&from.offset) {
                let count = self.add_reader(now, id, topics, from.offset);
                let resume = ResumeOutcome::Resumed { count };
                return Some(Attached { position, resume });
            }
            resume = ResumeOutcome::Expired { oldest: floor + 1 };
            if cursor.pacing.is_some() {
                let is_current = from.run == position.run && from.offset <= position.offset;
                after = if is_current { from.offset } else { 0 };
            }
        }
        self.add_reader(now, id, topics, after);
        if let Some(first) = self.readers.get(id).and_then(Reader::unread) {
            position.offset = first.offset - 1;
        }
        Some(Attached { position, resume })
    }

    fn start(&mut self, id: CursorId, cursor: &mut Cursor, attached: &Attached) -> bool {
        let Some(reader) = self.readers.get_mut(id) else {
            return false;
        };
        // A node assumes that it is up to date after a replay. A `progress` gives it the horizon.
        reader.replay_end = self.horizon.map(|_| attached.position.offset);
        cursor.progress_due |= reader.ends_replay();
        reader.unread().is_some()
    }

    /// A due `progress` precedes the unread events.
    fn write(
        &mut self,
        id: CursorId,
        cursor: &mut Cursor,
        realms: &dyn RealmIndex,
        out: &mut Output<'_>,
    ) -> Written {
        let progress_due = core::mem::take(&mut cursor.progress_due);
        if progress_due {
            self.write_progress(id, cursor, realms.offset(cursor.realm()), out);
        }
        let Some(reader) = self.readers.get_mut(id) else {
            return Written::default();
        };
        let may_write = !progress_due && out.credit.is_left();
        let unread = reader.unread().filter(|_| may_write);
        if let Some(unread) = unread
            && let Some(log) = self.logs.get_mut(unread.topic)
        {
            let (place, until) = (log.reader(unread.slot), reader.next_of_other_topics());
            let (events, next) = self.frames.write(unread.topic, place, cursor, until, out);
            reader.mark_active(out.now.mono);
            if events > 0 {
                reader.advance(next);
            } else {
                let (loss, next) = log.skip(unread.slot, out.now, self.horizon);
                reader.advance(next);
                out.skipped(cursor, &loss);
                // If no event follows, a `progress` moves the subscriber's position past the loss.
                // A resume would otherwise report the loss again.
                cursor.progress_due = reader.unread().is_none();
            }
        } else if may_write {
            reader.advance(None);
        }
        cursor.progress_due |= reader.ends_replay();
        Written {
            has_more: reader.unread().is_some(),
            is_caught_up: reader.unread().is_none(),
            queue: unread.map(|unread| Queue::Topic(unread.topic)),
        }
    }

    fn detach(&mut self, id: CursorId) {
        let Some(reader) = self.readers.remove(id) else {
            return;
        };
        self.counts.readers_cut_off += u64::from(reader.unread().is_some());
        for (topic, slot) in reader.topics() {
            if let Some(log) = self.logs.get_mut(topic)
                && let Some(moved) = log.remove_reader(slot)
                && let Some(moved) = self.readers.get_mut(moved)
            {
                moved.set_slot(topic, slot);
            }
        }
    }

    fn lag(&self, id: CursorId) -> Option<u64> {
        let topics = self.readers.get(id)?.topics();
        let lags = topics.filter_map(|(topic, slot)| self.logs.get(topic)?.lag(slot));
        Some(lags.sum())
    }

    fn describe(&self, realm: &RealmId, realms: &dyn RealmIndex, topics: &mut [TopicInfo]) {
        for info in topics {
            let topic = realms.topic(realm, &info.name);
            if let Some(log) = topic.and_then(|topic| self.logs.get(topic)) {
                log.describe(info);
            }
        }
    }
}

impl Rings {
    /// The rings in which a cursor can slow publishers down.
    pub(in crate::station) fn queues(&self, id: CursorId) -> impl Iterator<Item = Queue> {
        let topics = self.readers.get(id).into_iter().flat_map(Reader::topics);
        topics.map(|(topic, _)| Queue::Topic(topic))
    }

    /// Keeps a new cursor from slowing publishers down while its answer waits for the peers.
    ///
    /// The cursor cannot read yet. It would otherwise pause the links that it waits for.
    pub(in crate::station) fn set_aside(&mut self, id: CursorId) {
        if let Some(reader) = self.readers.get_mut(id) {
            reader.waiting = true;
            for (topic, slot) in reader.topics() {
                if let Some(log) = self.logs.get_mut(topic) {
                    log.reader(slot).0.live = false;
                }
            }
        }
    }

    /// Reverses `set_aside`. If the cursor would begin with a loss, it moves to the end of its
    /// rings instead. Returns whether it moved.
    pub(in crate::station) fn take_back(&mut self, now: Now, id: CursorId) -> bool {
        let Some(reader) = self.readers.get_mut(id).filter(|reader| reader.waiting) else {
            return false;
        };
        reader.waiting = false;
        let skips = |(topic, slot)| self.logs.get(topic).is_some_and(|log| log.would_skip(slot));
        let moves = reader.topics().any(skips);
        if moves {
            reader.clear_unread();
        }
        for (topic, slot) in reader.topics() {
            if let Some(log) = self.logs.get_mut(topic) {
                if moves {
                    let (place, ring) = log.reader(slot);
                    place.advance_to(ring.end(), self.horizon.unwrap_or(now));
                }
                log.make_live(slot);
            }
        }
        moves
    }

    #[cold]
    fn write_progress(&self, id: CursorId, cursor: &Cursor, end: u64, out: &mut Output<'_>) {
        let unread = self.readers.get(id).and_then(Reader::unread);
        let since =
            unread.and_then(|unread| Some(self.logs.get(unread.topic)?.unread_since(unread.slot)));
        let behind = since.map(|since| out.now.longest_since(since));
        // A node takes 0 to mean that the station has everything, which no station of a mesh knows.
        let behind_peers = self
            .horizon
            .map(|horizon| out.now.longest_since(horizon).max(Duration::from_millis(1)));
        let offset = unread.map_or(end, |unread| unread.offset - 1);
        out.progress(cursor, offset, behind.max(behind_peers).unwrap_or_default());
    }
}
