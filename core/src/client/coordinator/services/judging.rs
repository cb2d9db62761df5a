//! Takes a decrypted request to its service's queue, if the service's sources accept its caller.
//!
//! `Callers` judges the caller, and the responder holds the request during a lookup. That lookup
//! asks the stations if the client trusts the realm's key, and otherwise the driver. Its result
//! stays in `Services::judged` until the next `update_calls`, which always follows at once.

use alloc::boxed::Box;
use alloc::string::String;

use super::{Client, Context, Purpose};
use crate::base::id::Asked;
use crate::call::{RefusedCaller, Request, Response, ServiceId};
use crate::client::calls::{Arrival, Judgement, NewLookup, Services};
use crate::code::SourceRefusal;
use crate::inbound::verdicts::{Lookup, LookupId, SourceAnswer};
use crate::{Action, AskId, LinkId, Misuse, NodeId, Now, Question, Ready};

impl Services {
    /// Decides on a request that has come on `link`. Returns its service if that has become ready.
    pub(super) fn judge(
        &mut self,
        cx: &mut Context<'_>,
        link: LinkId,
        arrival: Arrival,
    ) -> Option<ServiceId> {
        let (service, caller) = (arrival.service, arrival.caller());
        let (judgement, lookup) = match &mut self.callers {
            Some(callers) if caller != cx.id => callers.judge(cx.now, service, (caller, link)),
            _ => (Judgement::Admit(None), None),
        };
        if let Some(lookup) = lookup {
            self.start_lookup(cx, lookup);
        }
        let (refusal, has_news) = match judgement {
            Judgement::Admit(name) if self.responder.has_room_for(caller, false) => {
                let mut request = self.responder.accept(arrival, false);
                request.name = name;
                self.responder.admit(request);
                return self.responder.announce(service).then_some(service);
            }
            Judgement::Wait(lookup, is_stranger)
                if self.responder.has_room_for(caller, is_stranger) =>
            {
                let request = self.responder.accept(arrival, is_stranger);
                self.responder
                    .hold_for(cx.now.mono, (service, lookup), request);
                return None;
            }
            Judgement::Admit(_) | Judgement::Wait(..) => (Response::Busy, false),
            Judgement::Refuse(reason) => (refusal_of(reason), self.warn(service, caller, reason)),
        };
        let answer = arrival.refuse(cx.now, refusal, cx.entropy);
        self.drains.send_answer(answer, &mut cx.calls.sender);
        (has_news && self.responder.announce(service)).then_some(service)
    }

    /// The frames of a request for records leave with the next timer, which is due at once.
    fn start_lookup(&mut self, cx: &mut Context<'_>, new: NewLookup) {
        let Lookup { id, deadline } = new.lookup;
        if cx.records.realm_key(new.question.realm).is_none() {
            return cx.sink.actions.push_back(Action::Ask {
                ask: AskId::about(Asked::Caller, id.slot, id.turn),
                question: Question::Source(Box::new(new.question)),
                deadline,
            });
        }
        if let Some(callers) = &mut self.callers {
            callers.clear_deadline(id);
        }
        let purpose = Purpose::Caller(id);
        if let Err(error) = cx.records.find(cx.now, purpose.clone(), new.query) {
            cx.records.report_found(cx.now, purpose, Err(error));
        }
    }

    /// Records the answer to a lookup, and the caller's name. Returns `None` if it has ended.
    pub(super) fn end_lookup(
        &mut self,
        now: Now,
        id: LookupId,
        answer: (SourceAnswer, Option<String>),
    ) -> Option<()> {
        let judgement = self.callers.as_mut()?.answer(now, id, answer)?;
        self.judged.push((id, judgement));
        Some(())
    }

    /// Queues or refuses the requests whose lookups have ended or take too long.
    pub(super) fn release_judged(&mut self, cx: &mut Context<'_>) {
        for (lookup, judgement) in core::mem::take(&mut self.judged) {
            for waiting in self.responder.take_waiting(|_, own, _| own == lookup) {
                self.release(cx, waiting, &judgement);
            }
        }
        for waiting in self.responder.take_overdue(cx.now.mono) {
            self.release(cx, waiting, &Judgement::Refuse(None));
        }
    }

    fn release(
        &mut self,
        cx: &mut Context<'_>,
        (service, mut request): (ServiceId, Request),
        judgement: &Judgement,
    ) {
        let (id, caller) = (request.id, request.caller);
        let (refusal, has_news) = match *judgement {
            // The request's own timer is due.
            _ if request.deadline <= cx.now.mono => return,
            Judgement::Admit(ref name) => {
                request.name.clone_from(name);
                let is_queued = self.responder.admit(request);
                ((!is_queued).then_some(Response::Busy), is_queued)
            }
            Judgement::Refuse(reason) => {
                (Some(refusal_of(reason)), self.warn(service, caller, reason))
            }
            Judgement::Wait(..) => (Some(Response::Busy), false),
        };
        // The end of a link may have failed the lookup, so the refusal waits for the next one.
        if let Some(refusal) = refusal {
            self.keep_reply(cx, id, refusal, 0);
        }
        if has_news && self.responder.announce(service) {
            (cx.sink.actions).push_back(Action::Ready(Ready::Service(service)));
        }
    }

    /// Returns whether the service has a new warning.
    fn warn(&mut self, service: ServiceId, caller: NodeId, reason: Option<SourceRefusal>) -> bool {
        let refused = RefusedCaller {
            procedure: self.responder.procedure(service).unwrap_or_default().into(),
            caller,
            reason,
        };
        (self.callers.as_mut()).is_some_and(|it| it.warn(service, refused))
    }
}

/// Without a reason, the lookup has failed, and the caller may try again.
fn refusal_of(reason: Option<SourceRefusal>) -> Response<'static> {
    reason.map_or(Response::Busy, |_| Response::NoProcedure)
}

impl Client {
    /// Takes the driver's answer to a question about a caller.
    pub(in crate::client::coordinator) fn answer_about_caller(
        &mut self,
        ask: AskId,
        answer: SourceAnswer,
    ) -> Result<(), Misuse> {
        let services = self.services.get_mut();
        let ended = services.and_then(|it| it.handle_verdict(self.now, ask, answer));
        self.update_calls();
        ended.ok_or(Misuse::DeadHandle)
    }
}
