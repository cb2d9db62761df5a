//! The driver's side of the stores, and the exchange of kept logs between peers.

use alloc::vec::Vec;

use super::Station;
use super::submission::Submission;
use crate::action::Intake;
use crate::code::{DiagnosticCode, PublishRefusal, SubscribeRefusal};
use crate::error::LinkError;
use crate::station::flow::Wait;
use crate::station::logs::FrameResult;
use crate::station::mesh::FEED_ID;
use crate::station::types::Rejection;
use crate::store::{Event, Request};
use crate::time::Now;
use crate::wire::{self, Frame, Proof, Refused, SubscribePaced, Via, capability};
use crate::{LinkId, NodeId, RealmId, StationRef, WallMs};

impl Station {
    /// Returns the next request to the [store](crate::store) of a kept realm.
    ///
    /// No action announces one, so poll after every other call, including `poll_transmit`. This
    /// call can queue actions, even if it returns `None`.
    pub fn poll_store(&mut self, realm: RealmId) -> Option<Request> {
        let mut effects = Vec::new();
        let log = self.logs.kept(&realm)?;
        let request = log.poll_request(self.now, &mut effects);
        self.apply(self.now, effects);
        if matches!(request, Some(Request::Commit(_))) {
            self.release(Wait::Log);
        }
        request
    }

    /// Handles the answer of a [store](crate::store). One that fits no request is ignored.
    pub fn handle_store(&mut self, now: Now, realm: RealmId, event: Event) {
        let now = self.advance_clock(now);
        if let Some(log) = self.logs.kept(&realm) {
            let matching = |topic: &str| self.realms.subscribers(&realm, topic).unwrap_or_default();
            let effects = log.handle_event(now, event, matching);
            self.apply(now, effects);
            self.release(Wait::Log);
            self.retry_parked(now);
        }
    }

    /// Asks a peer for its log of a kept realm, or falls back to its feed.
    pub(super) fn request_log(
        &mut self,
        now: Now,
        station: StationRef,
        link: LinkId,
        realm: RealmId,
    ) -> Option<()> {
        let has_history = self.has_history(link);
        let (peer, log) = (self.mesh.get(station)?.id, self.logs.kept(&realm)?);
        if has_history {
            let state = &mut self.links.connections.get_mut(link)?.state;
            let id = state.last_log_id.max(FEED_ID) + 1;
            let request = log.request_log(peer, link, id)?;
            state.last_log_id = id;
            self.links.answer(link, &request);
        } else if log.fall_back(peer) {
            self.report_fallback(now, station);
        }
        Some(())
    }

    fn has_history(&self, link: LinkId) -> bool {
        self.links.has_credit(link) && self.links.connections.supports(link, capability::HISTORY)
    }

    fn report_fallback(&mut self, now: Now, station: StationRef) {
        let (code, reason) = (
            DiagnosticCode::RegistrationRefused,
            SubscribeRefusal::NotKept,
        );
        self.report_peer(now, station, code, reason.text());
    }

    /// Handles a peer's frame if it concerns the log of a kept realm, and not the feed.
    pub(super) fn handle_log_frame(
        &mut self,
        now: Now,
        link: LinkId,
        station: StationRef,
        frame: &Frame<'_>,
        proof: Option<&Proof>,
    ) -> Option<Result<Intake, LinkError>> {
        if self.logs.kept.is_empty() || !self.has_history(link) {
            return None;
        }
        match *frame {
            Frame::SubscribePaced(ref request) => self.serve_log(now, link, station, request),
            Frame::Unsubscribe(id) => self.handle_unsubscribe(now, link, id),
            Frame::Subscribed(wire::Subscribed { id, .. })
            | Frame::Refused(Refused { id, .. })
            | Frame::Event(wire::Event { id, .. })
            | Frame::Progress(wire::Progress { id, .. })
            | Frame::Skipped(wire::Skipped { id, .. })
            | Frame::Checkpoint(wire::Checkpoint { id, .. })
            | Frame::CaughtUp(id)
            | Frame::Replayed(id)
                if id != FEED_ID =>
            {
                return Some(self.read_log(now, (link, id), station, frame, proof));
            }
            _ => return None,
        }
        Some(Ok(Intake::Open))
    }

    /// Lets a peer read the log of a kept realm. It claims nothing, so it attracts no anycast.
    fn serve_log(
        &mut self,
        now: Now,
        link: LinkId,
        station: StationRef,
        paced: &SubscribePaced<'_>,
    ) {
        let (request, support) = (&paced.subscribe, self.support(link));
        let checked = match self.logs.kept(&request.realm).is_some() {
            _ if self.draining => Err(SubscribeRefusal::Draining.into()),
            true if support.needs_single => Err(SubscribeRefusal::NotAllowed.into()),
            true => self.links.check_subscribe(link, false),
            false => Err(SubscribeRefusal::NotKept.into()),
        };
        if let Err(Rejection { reason, limit }) = checked {
            if reason == SubscribeRefusal::NotKept {
                self.report_fallback(now, station);
            }
            let id = request.id;
            return self
                .links
                .answer(link, &Frame::Refused(Refused { id, reason, limit }));
        }
        let Some(peer) = self.mesh.get_mut(station) else {
            return;
        };
        peer.logs_read.insert(request.realm);
        let id =
            self.subscriptions
                .insert(now.mono, link, peer.id, (request, Some(paced)), support);
        self.links.subscribe(link, request.id, id, false);
        self.attach(now, id, request.resume);
    }

    /// Handles a frame of a log that this station has requested from a peer.
    fn read_log(
        &mut self,
        now: Now,
        (link, id): (LinkId, u64),
        station: StationRef,
        frame: &Frame<'_>,
        proof: Option<&Proof>,
    ) -> Result<Intake, LinkError> {
        let connection = self.links.connections.get(link);
        let connection = connection.filter(|found| id <= found.state.last_log_id);
        let sent_after = connection.ok_or(LinkError::UnknownId)?.sent_after();
        let peer = self.mesh.get(station).ok_or(LinkError::UnexpectedFrame)?.id;
        let mut logs = self.logs.kept.iter_mut();
        // A request that has ended may still have frames in transit. The next run reads what a
        // draining station ignores.
        let found = logs.find(|log| log.has_request(peer, link, id));
        let Some(log) = found.filter(|_| !self.draining) else {
            return Ok(Intake::Open);
        };
        let realm = log.realm();
        match (log.handle_peer_frame(now, peer, frame, sent_after)?, frame) {
            (FrameResult::Event(floor), Frame::Event(event)) => {
                let admitted = self.admit_entry(now, link, (peer, realm), floor, event, proof);
                let Some(refusal) = admitted else {
                    return Ok(Intake::Later);
                };
                if let Err(reason) = refusal {
                    self.report_peer(now, station, DiagnosticCode::FactsDropped, reason.text());
                }
                self.counts.peer_events_received += 1;
                if let Some(log) = self.logs.kept(&realm) {
                    log.finish_event(peer, event.offset, refusal.is_err());
                }
            }
            (FrameResult::FellBack, _) => self.report_fallback(now, station),
            _ => {}
        }
        Ok(Intake::Open)
    }

    /// Admits or refuses an entry of a peer's log. `None` if it must wait for a commit.
    fn admit_entry(
        &mut self,
        now: Now,
        link: LinkId,
        (peer, realm): (NodeId, RealmId),
        floor: WallMs,
        event: &wire::Event<'_>,
        proof: Option<&Proof>,
    ) -> Option<Result<(), PublishRefusal>> {
        let publication = match self.parse(link, event.publication, proof) {
            Ok(publication) if publication.realm == realm && !publication.one => publication,
            _ => return Some(Err(PublishRefusal::Malformed)),
        };
        let input = Submission {
            floor: Some(floor),
            ..self.submission(peer, Via::Mesh, publication)
        };
        self.admit_from_peer(now, link, &input)
    }
}
