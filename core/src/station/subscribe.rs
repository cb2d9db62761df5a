//! How a subscription starts, resumes and ends.

use alloc::vec::Vec;

use super::Station;
use super::realms::Recording;
use super::types::{CursorId, FilterKey, Queue, Rejection};
use crate::code::{DiagnosticCode, SubscribeRefusal};
use crate::time::Now;
use crate::wire::{Frame, Position, Refused, ResumeOutcome, Subscribe, Subscribed};
use crate::{LinkId, NodeId, topic};

impl Station {
    pub(super) fn handle_subscribe(
        &mut self,
        now: Now,
        link: LinkId,
        node: NodeId,
        request: &Subscribe<'_>,
    ) {
        let id = request.id;
        match self.subscribe(now, link, node, request) {
            Ok((cursor, answer)) if self.mesh.is_empty() => self.answer(now, cursor, answer),
            Ok((cursor, answer)) => {
                let key = (request.realm, request.filter.into());
                self.pending
                    .insert(now.mono, cursor, FilterKey::clone(&key), answer);
                self.update_mesh(now);
                self.answer_if_confirmed(now, &key);
            }
            Err(Rejection { reason, limit }) => {
                self.counts.subscriptions_refused += 1;
                self.reports
                    .record(now, DiagnosticCode::RegistrationRefused, reason.text());
                self.links
                    .answer(link, &Frame::Refused(Refused { id, reason, limit }));
            }
        }
    }

    fn answer(&mut self, now: Now, cursor: CursorId, answer: Subscribed) {
        if let Some((link, _)) = self.logs.address(cursor) {
            self.links.answer(link, &Frame::Subscribed(answer));
            if self.logs.start(now, cursor, &answer) {
                self.links.wake(link, cursor);
            }
        }
    }

    /// Answers the subscriptions of a filter if all peers have accepted it.
    pub(super) fn answer_if_confirmed(&mut self, now: Now, key: &FilterKey) {
        while let Some(cursor) = self.pending.waiting_for(key)
            && self.mesh.is_confirmed(key)
        {
            self.answer_pending(now, cursor);
        }
    }

    /// Answers a waiting subscription. A peer that does not hold its filter causes a hole.
    pub(super) fn answer_pending(&mut self, now: Now, cursor: CursorId) {
        if let Some((key, answer)) = self.pending.remove(cursor) {
            self.mesh.rely_on(now, &key);
            self.answer(now, cursor, answer);
        }
    }

    pub(super) fn pending_timeout(&mut self, now: Now) {
        if let Some(cursor) = self.pending.pop_due(now.mono) {
            self.answer_pending(now, cursor);
        }
    }

    fn subscribe(
        &mut self,
        now: Now,
        link: LinkId,
        node: NodeId,
        request: &Subscribe<'_>,
    ) -> Result<(CursorId, Subscribed), Rejection<SubscribeRefusal>> {
        if self.draining {
            return Err(SubscribeRefusal::Draining.into());
        }
        topic::check_filter(request.filter).map_err(|_| SubscribeRefusal::BadFilter)?;
        let wildcard = topic::has_wildcard(request.filter);
        self.links.check_subscribe(link, wildcard)?;
        self.realms.check_subscribe(node, request)?;

        let cursor = self.logs.add_cursor(now.mono, link, node, request);
        self.links.subscribe(link, request.id, cursor, wildcard);
        let recording = self
            .realms
            .subscribe(node, request, cursor, &mut self.entropy);
        let resume = self.position_cursor(now, cursor, &recording, request.resume);
        let answer = Subscribed {
            id: request.id,
            position: recording.position,
            resume,
        };
        Ok((cursor, answer))
    }

    /// Starts a cursor after `resume` if the replay would be complete, and otherwise at the end.
    ///
    /// A complete replay needs a position of the current run that lies within the recording. No
    /// matching publication after that position may have been evicted or have expired.
    fn position_cursor(
        &mut self,
        now: Now,
        cursor: CursorId,
        recording: &Recording,
        resume: Option<Position>,
    ) -> ResumeOutcome {
        let (current, topics) = (recording.position, &recording.topics);
        let mut outcome = ResumeOutcome::None;
        if let Some(from) = resume {
            let floor = self
                .logs
                .complete_after(now.wall, topics)
                .max(recording.floor);
            if from.run == current.run && (floor..=current.offset).contains(&from.offset) {
                let count = self.logs.attach(now, cursor, topics, from.offset);
                self.counts.resumed += 1;
                self.counts.replayed += count;
                return ResumeOutcome::Resumed { count };
            }
            self.counts.resumes_expired += 1;
            outcome = ResumeOutcome::Expired { oldest: floor + 1 };
        }
        self.logs.attach(now, cursor, topics, current.offset);
        outcome
    }

    /// Ends a subscription. An unknown id is ignored.
    pub(super) fn handle_unsubscribe(&mut self, now: Now, link: LinkId, id: u64) {
        if let Some(id) = self.links.unsubscribe(link, id)
            && let Some(cursor) = self.logs.remove_cursor(id)
        {
            self.pending.remove(id);
            // This subscription may have been the slowest one.
            for (topic, _) in cursor.topics() {
                self.release_publishers(Queue::Topic(topic));
            }
            let unwanted =
                self.realms
                    .unsubscribe(now.mono, cursor.node, cursor.realm, &cursor.filter, id);
            self.close_logs(unwanted);
            self.update_mesh(now);
        }
    }

    /// Ends all subscriptions of a link, and returns their ids.
    pub(super) fn unsubscribe_all(&mut self, now: Now, link: LinkId) -> Vec<u64> {
        let ids = self.links.halt_subscriptions(link);
        for id in &ids {
            self.handle_unsubscribe(now, link, *id);
        }
        ids
    }

    /// Ends all subscriptions of `node` with `refused { purged }`, and returns their number.
    pub fn purge(&mut self, now: Now, node: NodeId) -> usize {
        let now = self.advance_clock(now);
        let (reason, limit) = (SubscribeRefusal::Purged, None);
        let mut links = self.links.ids();
        links.retain(|link| self.links.peer(*link) == Some(node));
        let mut ended = 0;
        for link in links {
            for id in self.unsubscribe_all(now, link) {
                let refused = Frame::Refused(Refused { id, reason, limit });
                self.links.answer(link, &refused);
                ended += 1;
            }
        }
        ended
    }
}
