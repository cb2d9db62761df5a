//! Builds each *commit*, or durable write, of a kept (persistent) log, and acts on its result.
//!
//! `begin_commit` puts the waiting entries, the limits of the retention and any changed state into
//! one request. The state includes the station's place in each log that it copies from a peer
//! station, so a crash cannot leave that place ahead of the entries. When the store confirms the
//! commit, `end_commit` answers the publishers, wakes the readers and moves the entries to the tail
//! in memory.
//!
//! If the commit fails, the log drops all uncommitted publications. It cannot be sure that none has
//! reached the disk, so it closes their publishers' links instead of answering, and lets the
//! station accept them again. It also stops reading its peers' logs, and reports
//! `log_not_writable`. Further commits are empty until one succeeds, which makes the log writable
//! again.

use alloc::vec::Vec;

use super::appends::Staged;
use super::format::{Content, Kind, LOST, Notes, State};
use super::snapshots::charge_of;
use super::{InFlight, KeptLog};
use crate::WallMs;
use crate::base::settled_clock::EXPIRY_HELD;
use crate::base::time::{Duration, Instant, Now};
use crate::code::DiagnosticCode::{
    ClockJumped, DeliveryGap, DeliveryInterrupted, DeliveryResumed, NearLimit,
};
use crate::station::logs::effect::Effect;
use crate::station::types::CursorId;
use crate::store::{Commit, Extent, Request};
use crate::wire::Via;

/// A commit that the store has not answered.
#[derive(Debug)]
pub(super) struct Committing {
    began: Instant,
    remove_before: WallMs,
    /// The notes in the commit's state, if it has one.
    notes: Option<Notes>,
}

/// The store's answer to a commit.
pub(super) struct CommitResult<'a> {
    pub(super) is_stored: bool,
    /// What the log contains now.
    pub(super) extent: Extent,
    /// The ascending numbers of the new entries that did not replace their topic's kept value.
    pub(super) late: &'a [u64],
}

impl KeptLog {
    pub(super) fn begin_commit(&mut self, now: Now) -> Request {
        self.advance_clock(now);
        (self.is_commit_due, self.committed_last) = (false, true);
        let limit = (self.pruning).removal_limit(&self.timeline.clock, &self.status.extent);
        let mut commit = Commit {
            entries: Vec::new(),
            state: None,
            remove_before: self.timeline.times.stored_of(limit),
            max_bytes: self.pruning.evicts_above(),
            usage: None,
        };
        let mut new_notes = None;
        if self.is_writable() {
            let (stamp, horizon) = (self.timeline.stamp(now.wall), self.horizon(now.wall));
            self.update_doubt(now.wall);
            let holes = self.sources.holes.take();
            commit.entries = self.appends.close(stamp, horizon, holes);
            let notes = Notes {
                times: self.timeline.to_store(self.appends.last_at()),
                retention: Some(self.status.retention),
                lacks_policy: false,
                was_unkept: false,
                copied: self.notes.copied.filter(|_| self.is_drill),
                doubt: self.doubt,
            };
            let is_changed = notes != self.notes || !self.has_run_id && !commit.entries.is_empty();
            let sources = self
                .sources
                .begin_commit(self.extent.removed, self.appends.last())
                .cloned();
            let sources = sources.or_else(|| is_changed.then(|| self.sources.committed().clone()));
            if let Some(sources) = sources {
                let state = State {
                    run_ids: self.run_ids.retain(self.status.extent.removed),
                    sources,
                    notes,
                };
                (commit.state, new_notes) = (Some(state.encode()), Some(state.notes));
            }
        }
        self.in_flight = Some(InFlight::Commit(Committing {
            began: now.mono,
            remove_before: commit.remove_before,
            notes: new_notes,
        }));
        let entries = commit.entries.iter().map(|(entry, _)| entry);
        if let Some(snapshots) = &mut self.snapshots {
            commit.usage = snapshots.begin_commit(now.wall, &self.extent, entries, &self.usage);
        }
        Request::Commit(commit)
    }

    pub(super) fn end_commit(
        &mut self,
        now: Now,
        commit: Committing,
        result: CommitResult<'_>,
        subscribers: impl Fn(&str) -> Vec<CursorId>,
        effects: &mut Vec<Effect>,
    ) {
        let extent = result.extent;
        let removed = extent.removed.saturating_sub(self.extent.removed);
        // If a removed entry had not reached its age, the size limit has evicted it.
        if removed > 0 && extent.removed_at >= commit.remove_before {
            self.status.evicted += removed;
            effects.extend(self.usage.warn_of_eviction(now.mono));
        }
        if self.pruning.warns_of_size(now.mono, &extent) {
            effects.push(self.usage.report(NearLimit, "log_too_small"));
        }
        self.set_extent(extent);
        self.pruning.handle_removed(removed, &extent);
        effects.extend(self.report_room());
        if result.is_stored {
            self.values.finish(extent.last, result.late);
            // A replay that has not passed a hole in memory must now pass its entry.
            if self.sources.holes.stalled().next().is_some() {
                self.readers.extend_replays(extent.last);
            }
            let staged = self.finish_commit(now.mono, commit, effects);
            self.announce(staged, subscribers, effects);
            let snapshots = self.snapshots.as_ref();
            self.is_commit_due |= snapshots.is_some_and(|it| it.is_behind(&extent));
        } else {
            self.values.abandon();
            self.abandon(now.mono, effects);
        }
        (self.status.values, self.status.value_bytes) = (self.values.count(), self.values.bytes());
        if self.values.warns() {
            effects.push(Effect::Report(NearLimit, "kept_values"));
        }
        if self.is_ending {
            effects.extend(self.readers.peers().map(Effect::Wake));
        }
        if self.check_clock(now) {
            effects.push(Effect::Report(ClockJumped, EXPIRY_HELD));
        }
        // A removal that is under way continues at once.
        self.is_commit_due |= removed > 0 && self.time_left() == Some(Duration::ZERO);
        self.schedule_check(now.mono);
    }

    /// Tells the operator if the log has become full, or has room again.
    pub(super) fn report_room(&mut self) -> Option<Effect> {
        self.status.is_full = self.pruning.is_full(&self.extent, 0);
        (self.pruning.full_report).update(self.status.is_full, &self.usage)
    }

    /// The size that the commits so far suggest for this log.
    pub(in crate::station) fn needed_bytes(&self) -> Option<u64> {
        self.pruning.needed_bytes()
    }

    fn finish_commit(
        &mut self,
        now: Instant,
        commit: Committing,
        effects: &mut Vec<Effect>,
    ) -> Staged {
        let was_copy = self.notes.copied.is_some();
        if let Some(notes) = commit.notes {
            self.notes = notes;
        }
        let staged = self.appends.finish();
        self.sources.finish_commit();
        // A peer that has revealed lost entries gets its answer once their hole is stored.
        let is_revealed = !self.sources.holes.contains(LOST) && self.readers.release();
        if is_revealed || was_copy && self.notes.copied.is_none() {
            effects.push(Effect::Report(DeliveryGap, "log_lost_entries"));
        }
        if !staged.entries.is_empty() {
            self.has_run_id = true;
            self.status.commits += 1;
            self.status.commit_time += now.saturating_since(commit.began);
        }
        if !core::mem::replace(&mut self.status.is_writable, true) {
            effects.push(Effect::Report(DeliveryResumed, "log_writable"));
            effects.push(Effect::Recovered(self.status.realm));
        }
        staged
    }

    /// Wakes the readers of committed entries, and answers their publishers.
    fn announce(
        &mut self,
        staged: Staged,
        subscribers: impl Fn(&str) -> Vec<CursorId>,
        effects: &mut Vec<Effect>,
    ) {
        let is_own = |bytes: &[u8]| match Content::parse(bytes).map(|content| content.kind) {
            Some(Kind::Publication(publication)) => publication.via == Via::Direct,
            kind => matches!(kind, Some(Kind::Hole(LOST, _))),
        };
        for chunk in staged.entries.chunk_by(|a, b| a.0.topic == b.0.topic) {
            let (first, topic) = (chunk[0].0.number, &*chunk[0].0.topic);
            let mut cursors = if topic.is_empty() {
                self.readers.nodes()
            } else {
                subscribers(topic)
            };
            // The log is a subscriber too, so the outcome is always `routed`.
            let subscribers = cursors.len().max(1) as u64;
            let origins = chunk.iter().filter_map(|(.., origin)| *origin);
            effects.extend(origins.map(|origin| Effect::Stored {
                origin,
                subscribers,
            }));
            if chunk.iter().any(|(entry, ..)| is_own(&entry.bytes)) {
                cursors.extend(self.readers.peers());
            }
            for id in cursors {
                if let Some(reader) = self.readers.get_mut(id) {
                    reader.add_unread(first, first + chunk.len() as u64 - 1);
                    effects.push(Effect::Wake(id));
                }
            }
        }
        effects.extend(staged.copies.into_iter().map(Effect::Copy));
        for (entry, ..) in staged.entries {
            self.tail.push(entry);
        }
        self.tail.trim(|| self.readers.first_needed());
    }

    /// Forgets everything that is not stored, and stops taking publications.
    fn abandon(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        self.status.failed_commits += 1;
        if let Some(snapshots) = &mut self.snapshots {
            snapshots.abandon();
        }
        let both = self.appends.abandon(self.status.extent.last);
        if let Some(doubt) = &mut self.doubt {
            doubt.through = doubt.through.min(self.status.extent.last);
        }
        let lost_since = both.iter().filter_map(|staged| staged.horizon).min();
        for staged in both {
            for (entry, _, origin) in staged.entries {
                effects.extend(origin.map(|(link, _)| Effect::Undecided(link)));
                if let Some(charge) = charge_of(&entry, &self.timeline.times) {
                    self.usage.refund(charge);
                }
                match Content::parse(&entry.bytes).map(|content| content.kind) {
                    Some(Kind::Hole(peer, from)) => self.sources.holes.queue(peer, from),
                    Some(Kind::Publication(lost)) => {
                        effects.push(Effect::Forget(entry.bytes.slice_ref(lost.object)));
                    }
                    None => {}
                }
            }
            effects.extend(
                staged
                    .copies
                    .into_iter()
                    .map(|(link, _)| Effect::Undecided(link)),
            );
        }
        let requests = self.sources.abandon(now, lost_since).into_iter();
        effects.extend(requests.map(|(link, id)| Effect::Unsubscribe(link, id)));
        if core::mem::take(&mut self.status.is_writable) {
            effects.push(Effect::Report(DeliveryInterrupted, "log_not_writable"));
        }
    }
}
