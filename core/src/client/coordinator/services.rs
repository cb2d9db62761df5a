//! Connects the parts behind a client's services to its frames, links and timers.
//!
//! Those parts exist only from the first `serve` on. `calls.rs` reaches them through [`Serving`],
//! and the application through the methods in `serving.rs`. `judging` takes a request from its
//! arrival to its service's queue.

mod judging;

use super::Client;
use super::link_sink::LinkSink;
use super::purpose::Purpose;
use super::records::doubt_dates;
use crate::base::optional::{Optional, Part};
use crate::call::{CallError, Message, RequestId, Response, ServiceId};
use crate::client::calls::{
    Callers, Calls, Envelope, Judgement, Kind, Outages, Received, Responder, Services, answer_of,
};
use crate::client::records::Records;
use crate::client::signature_checks::SignatureChecks;
use crate::inbound::verdicts::LookupId;
use crate::record::Found;
use crate::wire::Publication;
use crate::{
    AskId, Entropy, Instant, LinkId, NodeId, Now, RealmId, SourceAnswer, StationRef, soonest,
};

/// What a client needs from its services, which are an [optional](crate::base::optional) part.
pub(super) trait Serving: Part<State = Services> {
    /// Handles a message from a caller, and returns the service that has become ready. `verify`
    /// checks its signature, and `may_be_old` says whether a request for a service must meet its
    /// signed deadline.
    fn handle_message(
        &mut self,
        cx: &mut Context<'_>,
        message: (LinkId, &Publication<'_>, Message<'_>),
        verify: &mut dyn FnMut(&mut SignatureChecks) -> bool,
        may_be_old: &dyn Fn(ServiceId) -> bool,
    ) -> Option<ServiceId>;

    /// Takes the driver's verdict on a caller. Returns `None` if the question is not open.
    fn handle_verdict(&mut self, now: Now, ask: AskId, answer: SourceAnswer) -> Option<()>;

    /// Takes the result of the client's own lookup of a caller.
    fn handle_found(&mut self, now: Now, id: LookupId, found: &Found, is_clock_wrong: bool);

    /// Notes an event, and returns its realm if it belongs to a mailbox that drains.
    fn handle_event(&mut self, link: LinkId, id: u64) -> Option<RealmId>;

    /// Returns `None` if the `pong` does not belong to a mailbox that drains.
    fn handle_pong(&mut self, cx: &mut Context<'_>, link: LinkId, nonce: &[u8; 16]) -> Option<()>;

    /// Learns what has become of the copy of a reply for one station.
    fn handle_result(&mut self, id: RequestId, station: StationRef, result: &Result<(), CallError>);

    /// Queues the kept replies on a new link.
    fn add_link(&mut self, calls: &mut Calls, link: LinkId, station: StationRef);

    fn remove_link(&mut self, link: LinkId);

    /// Refuses the unread requests that have expired during a sleep. Returns false if no request
    /// was open.
    fn handle_sleep(&mut self, cx: &mut Context<'_>) -> bool;

    /// Passes on the requests whose lookups have ended, advances the mailboxes that drain, and
    /// queues the refusals that need wait no longer.
    fn advance(&mut self, cx: &mut Context<'_>);

    /// Whether the caller of a reply may still be reconnecting to a station.
    fn expects_caller(
        &self,
        now: Instant,
        id: RequestId,
        station: StationRef,
        outages: &Outages,
    ) -> bool;

    fn poll_timeout(&self) -> Option<Instant>;

    fn handle_timeout(&mut self, now: Now);

    /// Ends every service, request and reply.
    fn close(&mut self);
}

/// The other parts that the services use.
pub(super) struct Context<'a> {
    now: Now,
    id: NodeId,
    pub(super) calls: &'a mut Calls,
    pub(super) sink: LinkSink<'a>,
    entropy: &'a mut Entropy,
    checks: &'a mut SignatureChecks,
    records: &'a mut Records<Purpose>,
}

impl Client {
    pub(super) fn serving_parts(&mut self) -> (&mut Optional<dyn Serving>, Context<'_>) {
        let cx = Context {
            now: self.now,
            id: self.id,
            calls: &mut self.calls,
            sink: LinkSink::new(self.now.mono, &mut self.links, &mut self.actions),
            entropy: &mut self.entropy,
            checks: &mut self.checks,
            records: &mut self.records,
        };
        (&mut self.services, cx)
    }

    /// Calls the services with their context, if the client has ever served.
    pub(super) fn with_services<R>(
        &mut self,
        call: impl FnOnce(&mut dyn Serving, &mut Context<'_>) -> R,
    ) -> Option<R> {
        let (services, mut cx) = self.serving_parts();
        Some(call(services.get_mut()?, &mut cx))
    }
}

impl Serving for Services {
    fn handle_message(
        &mut self,
        cx: &mut Context<'_>,
        (link, publication, message): (LinkId, &Publication<'_>, Message<'_>),
        verify: &mut dyn FnMut(&mut SignatureChecks) -> bool,
        may_be_old: &dyn Fn(ServiceId) -> bool,
    ) -> Option<ServiceId> {
        let verify = || verify(cx.checks);
        let (message, tests) = (
            (publication, message),
            (may_be_old, |it| self.replies.answers(it)),
        );
        match (self.responder).handle_message(cx.now, cx.id, message, verify, tests, cx.entropy)? {
            Received::Answer(answer) => {
                self.drains.send_answer(answer, &mut cx.calls.sender);
                None
            }
            Received::Request(arrival) => self.judge(cx, link, arrival),
        }
    }

    fn handle_verdict(&mut self, now: Now, ask: AskId, answer: SourceAnswer) -> Option<()> {
        let (_, slot, turn) = ask.parts_of();
        self.end_lookup(now, LookupId { slot, turn }, (answer, None))
    }

    fn handle_found(&mut self, now: Now, id: LookupId, found: &Found, is_clock_wrong: bool) {
        let (answer, name) = answer_of(now, found);
        self.end_lookup(now, id, (doubt_dates(answer, is_clock_wrong), name));
    }

    fn handle_event(&mut self, link: LinkId, id: u64) -> Option<RealmId> {
        self.drains.handle_event(link, id)
    }

    fn handle_pong(&mut self, cx: &mut Context<'_>, link: LinkId, nonce: &[u8; 16]) -> Option<()> {
        self.drains
            .handle_pong(cx.now.mono, link, nonce, &mut cx.sink)
    }

    fn handle_result(
        &mut self,
        id: RequestId,
        station: StationRef,
        result: &Result<(), CallError>,
    ) {
        self.replies.handle_result(id, station, result);
    }

    fn add_link(&mut self, calls: &mut Calls, link: LinkId, station: StationRef) {
        self.replies
            .resend(station, |reply| calls.sender.push_to(link, reply));
    }

    fn remove_link(&mut self, link: LinkId) {
        self.drains.remove_link(link);
    }

    fn handle_sleep(&mut self, cx: &mut Context<'_>) -> bool {
        if self.responder.len() == 0 {
            return false;
        }
        for request in self.responder.handle_sleep(cx.now) {
            self.keep_reply(cx, request, Response::Busy, 0);
        }
        true
    }

    fn advance(&mut self, cx: &mut Context<'_>) {
        self.release_judged(cx);
        let lost = (self.drains).advance(cx.now.mono, &mut cx.calls.sender, &mut cx.sink);
        cx.calls.answers_lost += lost;
        while let Some(request) = self.drains.poll_unread() {
            self.keep_reply(cx, request, Response::NoProcedure, 0);
        }
    }

    fn expects_caller(
        &self,
        now: Instant,
        id: RequestId,
        station: StationRef,
        outages: &Outages,
    ) -> bool {
        self.replies.expects_caller(now, id, station, outages)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let replies = soonest(self.drains.poll_timeout(), self.replies.poll_timeout());
        let lookups = self.callers.as_ref().and_then(Callers::poll_timeout);
        soonest(soonest(self.responder.poll_timeout(), lookups), replies)
    }

    fn handle_timeout(&mut self, now: Now) {
        self.responder.handle_timeout(now.mono);
        self.replies.handle_timeout(now.mono);
        while let Some(id) = self.callers.as_mut().and_then(|it| it.handle_timeout(now)) {
            self.judged.push((id, Judgement::Refuse(None)));
        }
    }

    fn close(&mut self) {
        self.replies.give_up_all();
        (self.responder, self.callers) = (Responder::default(), None);
    }
}

impl Services {
    /// Queues a reply of one of the application's services, whose body has `len` bytes. Returns
    /// `None` if the request is no longer open.
    pub(super) fn keep_reply(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        response: Response<'_>,
        len: usize,
    ) -> Option<()> {
        let origin = self.responder.origin(request)?;
        let mut reply = self.seal_reply(cx, request, response, &[])?;
        if self.can_take_reply(cx.calls, len) {
            reply.kind = Kind::Reply(request);
            cx.calls.sender.push(&reply);
            let copies = cx.calls.sender.links().len();
            self.replies.keep(reply, origin, len, copies);
        } else {
            cx.calls.answers_lost += 1;
        }
        Some(())
    }

    pub(super) fn can_take_reply(&self, calls: &Calls, len: usize) -> bool {
        calls.is_connected() || self.replies.has_room(len)
    }

    pub(super) fn seal_reply(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        response: Response<'_>,
        fallbacks: &[&[u8]],
    ) -> Option<Envelope> {
        cx.entropy.refresh();
        (self.responder).reply(cx.now, request, response, fallbacks, cx.entropy)
    }
}
