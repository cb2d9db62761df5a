//! Copies kept (persistent) realms between peer stations, so that each has the whole history: it
//! requests the peers' logs, serves this station's, and admits the received entries.
//!
//! The *feed*, the live stream between two peers, is in memory, so a restart or a long outage
//! leaves a gap in it. For a kept realm, each station therefore subscribes to the other's log on
//! disk, from the position that it has stored. If the peer cannot serve that log, the station falls
//! back to the feed and reports `not_kept`.
//!
//! A peer's entry is verified and deduplicated before it is appended. While the local log must
//! first commit earlier entries, the link pauses. A refused entry is reported to the operator and
//! to the log's `sources`, which track how much of each peer's log has arrived.

use alloc::vec::Vec;

use super::Station;
use super::submission::{PeerOutcome, Submission};
use crate::base::time::Now;
use crate::code::{DiagnosticCode, PublishRefusal, SubscribeRefusal};
use crate::link::flow::Intake;
use crate::station::logs::FrameResult;
use crate::station::mesh::log_request_id;
use crate::wire::{self, Frame, Freshness, Proof, SubscribePaced, Via, capability};
use crate::{LinkError, LinkId, NodeId, RealmId, StationRef};

impl Station {
    /// Asks a peer for its log of a kept realm, or falls back to its feed.
    pub(super) fn request_log(
        &mut self,
        now: Now,
        station: StationRef,
        link: LinkId,
        realm: RealmId,
    ) -> Option<()> {
        let has_history = self.has_history(link);
        let can_sync = self.links.connections.supports(link, capability::PEER_LOGS);
        let (peer, log) = (self.mesh.get_mut(station)?, self.logs.kept(&realm)?);
        if has_history {
            let (id, request) = peer.exchange.request(realm, log.sources.place(peer.id)?);
            self.links.answer(link, &request);
            match log.is_writable() {
                true => log.sources.handle_requested(peer.id, (link, id), can_sync),
                // The station cannot store entries now, so it cancels the request. The position in
                // it still shows the peer whether the peer has lost entries.
                false => self.links.answer(link, &Frame::Unsubscribe(id)),
            }
        } else if log.sources.fall_back(peer.id) {
            self.report_fallback(now, station);
        }
        Some(())
    }

    fn has_history(&self, link: LinkId) -> bool {
        self.links.has_credit(link) && self.links.connections.supports(link, capability::HISTORY)
    }

    fn report_fallback(&mut self, now: Now, station: StationRef) {
        let reason = SubscribeRefusal::NotKept.text();
        self.report_peer(now, station, DiagnosticCode::RegistrationRefused, reason);
    }

    /// Handles a peer's frame if it concerns the log of a kept realm. Returns `None` for any other
    /// frame, which the caller must handle.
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
            Frame::LogSync(id) => _ = self.handle_log_sync(link, id),
            _ => {
                let id = log_request_id(frame)?;
                return Some(self.read_log(now, (link, id), station, frame, proof));
            }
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
        if let Err(rejection) = checked {
            if rejection.reason == SubscribeRefusal::NotKept {
                self.report_fallback(now, station);
            }
            return self.links.refuse(link, request.id, rejection);
        }
        let Some(peer) = self.mesh.get_mut(station) else {
            return;
        };
        peer.exchange.served.insert(request.realm);
        let id =
            self.subscriptions
                .insert(now.mono, link, peer.id, (request, Some(paced)), support);
        self.links.subscribe(link, request.id, id, false);
        self.attach(now, id, request.resume);
    }

    /// Lets another `replayed` follow the entries that a log has now. An unknown id is ignored.
    fn handle_log_sync(&mut self, link: LinkId, request: u64) -> Option<()> {
        let id = self.links.cursor(link, request)?;
        let realm = self.subscriptions.get(id)?.realm();
        self.logs.kept(realm)?.mark_replayed(id);
        self.wake(id);
        Some(())
    }

    /// Lets `log_end` follow the last entry of each log that a peer reads on this link.
    pub(super) fn end_logs(&mut self, link: LinkId) {
        for id in Vec::from_iter(self.links.cursors(link)) {
            if let Some(cursor) = self.subscriptions.get_mut(id)
                && cursor.support.is_peer
                && cursor.support.peer_logs
                && cursor.is_accepted
                && let Some(log) = self.logs.kept(cursor.realm())
            {
                (cursor.owes_end, log.is_ending) = (true, true);
                self.wake(id);
            }
        }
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
        let peer = self.mesh.get(station).ok_or(LinkError::UnexpectedFrame)?;
        let connection = self.links.connections.get(link);
        let connection = connection.filter(|_| peer.exchange.has_sent(id));
        let sent_after = now.earliest_wall(connection.ok_or(LinkError::UnknownId)?.sent_after());
        let peer = peer.id;
        let mut logs = self.logs.kept.iter_mut();
        // A request that has ended may still have frames in transit. A draining station reads
        // what it ignores here after its restart.
        let found = logs.find(|log| log.sources.has_request(peer, (link, id)));
        let Some(log) = found.filter(|_| !self.draining) else {
            return Ok(Intake::Open);
        };
        let (realm, before) = (log.realm(), log.newest());
        let result = log.sources.handle_frame(now, peer, frame, sent_after)?;
        match (result, frame) {
            (FrameResult::Event { floor, is_backlog }, Frame::Event(event)) => {
                let place = (log.entry_dates(now, floor), is_backlog);
                let outcome = self.admit_entry(now, link, (peer, realm), place, event, proof);
                let refusal = match outcome {
                    PeerOutcome::Admitted => None,
                    PeerOutcome::Refused(reason) => Some(reason),
                    PeerOutcome::MustWait => return Ok(Intake::Later),
                };
                if let Some(reason) = refusal {
                    self.report_peer(now, station, DiagnosticCode::FactsDropped, reason.text());
                }
                self.counts.peer_events_received += 1;
                if let Some(log) = self.logs.kept(&realm) {
                    let entry = Some(log.newest()).filter(|newest| *newest > before);
                    log.sources
                        .finish_event(peer, event.offset, entry, refusal.is_some());
                }
            }
            (FrameResult::FellBack, _) => self.report_fallback(now, station),
            (_, Frame::Replayed(_))
                if self.is_leaving(peer)
                    && !self.logs.kept.iter().any(|log| log.sources.awaits(peer)) =>
            {
                self.delete_peer(now, peer);
            }
            _ => {}
        }
        Ok(Intake::Open)
    }

    /// Admits or refuses an entry of a peer's log, unless it must wait for a commit.
    fn admit_entry(
        &mut self,
        now: Now,
        link: LinkId,
        (peer, realm): (NodeId, RealmId),
        (dates, is_backlog): (Freshness, bool),
        event: &wire::Event<'_>,
        proof: Option<&Proof>,
    ) -> PeerOutcome {
        let publication = match self.parse(link, event.publication, proof) {
            Ok(publication) if publication.realm == realm && !publication.one => publication,
            _ => return PeerOutcome::Refused(PublishRefusal::Malformed),
        };
        let input = Submission {
            entry_dates: Some(dates),
            is_backlog,
            ..self.submission(peer, Via::Mesh, publication)
        };
        self.admit_from_peer(now, link, &input)
    }
}
