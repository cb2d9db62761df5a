//! How a subscription starts, resumes and ends.

use super::Station;
use crate::code::{DiagnosticCode, SubscribeRefusal};
use crate::station::realms::Recording;
use crate::station::types::{CursorId, FilterKey, PeerLinks, Queue, Rejection};
use crate::time::Now;
use crate::wire::{Frame, Position, Refused, ResumeOutcome, Subscribe, Subscribed};
use crate::{LinkId, NodeId, RealmId, call, topic};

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
            Ok((cursor, _)) if self.backbone.is_enabled() => {
                self.subscribe_on_backbone(now, link, cursor, request)
            }
            Ok((cursor, answer)) if self.mesh.is_empty() => self.answer(now, cursor, answer),
            Ok((cursor, answer)) => {
                let key = (request.realm, request.filter.into());
                if !matches!(answer.resume, ResumeOutcome::Resumed { .. }) {
                    self.logs.begin_wait(cursor);
                }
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
        if let Some((key, mut answer)) = self.pending.remove(cursor) {
            if self.logs.end_wait(now, cursor) {
                answer.position.offset = self.realms.offset(&key.0);
            }
            self.mesh.rely_on(now, &key);
            self.answer(now, cursor, answer);
        }
    }

    pub(super) fn pending_timeout(&mut self, now: Now) {
        if let Some(cursor) = self.pending.pop_due(now.mono) {
            let would_skip = self.logs.needs_single(cursor)
                && self
                    .pending
                    .filter(cursor)
                    .is_some_and(|key| self.mesh.expects_batches(key));
            if !(would_skip && self.pending.extend(cursor)) {
                self.answer_pending(now, cursor);
            }
        }
    }

    pub(super) fn fallback_timeout(&mut self, now: Now) {
        if let Some(ended) = self.fallback.handle_timeout(now.mono) {
            self.realms.repeat_demand(&ended);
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
        if !call::may_subscribe(node, request.filter) {
            return Err(SubscribeRefusal::BadFilter.into());
        }
        if self.backbone.is_enabled() {
            self.check_backbone_subscribe(link, &request.realm)?;
        }
        if !self.records.admits(now, request.realm, node) {
            return Err(SubscribeRefusal::NotAllowed.into());
        }
        let wildcard = topic::has_wildcard(request.filter);
        self.links.check_subscribe(link, wildcard)?;
        self.realms.check_subscribe(node, request)?;
        if !self.realms.serves(&request.realm) {
            let (used, limit) = (self.realms.len() + 1, self.config.limits.subscribed_realms);
            self.reports
                .check_usage(now, "subscribed_realms", used, limit);
        }

        let single = self.config.batch_signatures && !self.links.has_batches(link);
        if single {
            let key = (request.realm, request.filter.into());
            if self.fallback.add_reader(&key) {
                self.realms.repeat_demand(&key);
            }
        }
        let cursor = self.logs.add_cursor(now.mono, link, node, request, single);
        self.links.subscribe(link, request.id, cursor, wildcard);
        let recording = self
            .realms
            .subscribe(node, request, cursor, &mut self.entropy);
        let from = request.resume.filter(|_| !self.backbone.is_enabled());
        let resume = self.position_cursor(now, cursor, &recording, from);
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
    /// matching publication after that position may be evicted, expired or unreadable.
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
                .complete_after(now.wall, cursor, topics)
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
            self.backbone.unsubscribe(id);
            if cursor.needs_single
                && let key = (cursor.realm, cursor.filter.as_str().into())
                && let Some(ended) = self.fallback.remove_reader(now.mono, key)
            {
                self.realms.repeat_demand(&ended);
            }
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

    pub(super) fn unsubscribe_all(&mut self, now: Now, link: LinkId) {
        for id in self.links.halt_subscriptions(link) {
            self.handle_unsubscribe(now, link, id);
        }
    }

    /// Ends all subscriptions of `node` with `refused { purged }`, and returns their number.
    pub fn purge(&mut self, now: Now, node: NodeId) -> usize {
        let now = self.advance_clock(now);
        self.withdraw(now, SubscribeRefusal::Purged, |other, _| other == node)
    }

    /// Ends the selected subscriptions with a refusal, and returns their number.
    pub(super) fn withdraw(
        &mut self,
        now: Now,
        reason: SubscribeRefusal,
        select: impl FnMut(NodeId, RealmId) -> bool,
    ) -> usize {
        let (selected, limit) = (self.logs.select(select), None);
        for &(link, id) in &selected {
            self.handle_unsubscribe(now, link, id);
            self.links
                .answer(link, &Frame::Refused(Refused { id, reason, limit }));
        }
        selected.len()
    }
}
