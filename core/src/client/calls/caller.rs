//! The requesting side of a call (request and reply): fetches the other node's key, seals
//! (encrypts) the request and awaits the reply.
//!
//! A request is encrypted to a short-lived key of the node that it calls, the *target*. Unless that
//! key is cached, a call begins with a request for it. A target that no longer has the key answers
//! with its current one, and the caller seals the request again. Each of these messages is an
//! *attempt*, of which every station gets a copy. A call awaits one attempt at a time, accepts only
//! an answer that its target has signed, and gets one result, which stays until it is taken.
//!
//! A call fails when every copy of a message has failed, and with `TimedOut` at its deadline. It
//! fails with `BadReply` if the target's key or reply is unusable, or after `MAX_ATTEMPTS`
//! messages. The client also uses calls itself, to *pull* (fetch) encryption keys from a
//! distributor, which is a key service.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use zeroize::Zeroizing;

use super::target_keys::{Sharing, TargetKeys};
use super::types::{Envelope, Kind, ttl_until};
use crate::base::deadlines::Deadlines;
use crate::call::{
    self, Call, CallContext, CallError, CallId, Message, MessageId, ReplyKey, Response,
};
use crate::collections::arena::Arena;
use crate::collections::btree::BTreeMap;
use crate::wire::Publication;
use crate::{Entropy, Instant, NodeId, Now, soonest};

/// The most messages of one call. Each one after the first follows a new key from the target. A
/// call that has to change to the single form gets one more.
const MAX_ATTEMPTS: u8 = 4;

type CallResult = Result<Vec<u8>, CallError>;

#[derive(Debug)]
struct OpenCall {
    call: Call,
    deadline: Instant,
    attempts: u8,
    /// Whether the target has refused this call's request in the shared form.
    needs_single: bool,
    /// The id of the latest message.
    message: MessageId,
    result: Option<CallResult>,
}

/// A message that awaits its answer.
#[derive(Debug)]
struct Attempt {
    call: CallId,
    /// The id of the key that the request has named, and the key of its reply. `None` for a key
    /// request.
    keys: Option<([u8; 8], ReplyKey)>,
    /// The number of copies that may still reach the target.
    copies: usize,
    failure: CallError,
}

#[derive(Debug, Default)]
pub(in crate::client) struct Caller {
    inbox: Option<[u8; 8]>,
    calls: Arena<CallId, OpenCall>,
    attempts: BTreeMap<MessageId, Attempt>,
    deadlines: Deadlines<CallId>,
    keys: TargetKeys,
    /// Present from the application's first call on.
    sharing: Option<Sharing>,
    /// The calls that need their next message.
    unsent: VecDeque<CallId>,
    /// The calls of key pulls that have just got their target's key.
    keyed_pulls: VecDeque<CallId>,
    finished: VecDeque<CallId>,
}

impl Caller {
    /// The random id in the topic on which answers arrive. It distinguishes this run from other
    /// processes that use the same key.
    pub(in crate::client) fn inbox(&mut self, entropy: &mut Entropy) -> [u8; 8] {
        *self.inbox.get_or_insert_with(|| call::draw(entropy))
    }

    /// Lets the requests of the application's calls share a key exchange.
    pub(in crate::client) fn start_sharing(&mut self) {
        self.sharing = Some(Sharing::new());
    }

    pub(in crate::client) fn len(&self) -> usize {
        self.calls.len()
    }

    pub(in crate::client) fn start(&mut self, call: Call, deadline: Instant) -> CallId {
        let id = self.calls.insert(OpenCall {
            call,
            deadline,
            attempts: 0,
            needs_single: false,
            message: MessageId::default(),
            result: None,
        });
        self.deadlines.insert(deadline, id);
        self.unsent.push_back(id);
        id
    }

    /// Builds the next message from `node`, of which `copies` will be sent.
    pub(in crate::client) fn next_message(
        &mut self,
        now: Now,
        node: NodeId,
        copies: usize,
        entropy: &mut Entropy,
    ) -> Option<Envelope> {
        loop {
            let id = self.unsent.pop_front()?;
            match self.attempt(now, id, node, copies, entropy) {
                Some(envelope) => return Some(envelope),
                None => self.finish(id, Err(CallError::BadReply)),
            }
        }
    }

    /// Returns `None` if the target's key is invalid or keeps changing.
    fn attempt(
        &mut self,
        now: Now,
        call: CallId,
        caller: NodeId,
        copies: usize,
        entropy: &mut Entropy,
    ) -> Option<Envelope> {
        let inbox = self.inbox(entropy);
        let open = self.calls.get_mut(call)?;
        let Call {
            realm,
            target,
            suite,
            ..
        } = open.call;
        if open.attempts == MAX_ATTEMPTS + u8::from(open.needs_single) {
            self.keys.remove(target);
            return None;
        }
        open.attempts += 1;
        open.message = call::draw(entropy);
        // The target derives the topic of its answer from the start of the message id.
        open.message[..inbox.len()].copy_from_slice(&inbox);
        let (id, procedure) = (&open.message, &*open.call.procedure);
        let ttl_ms = ttl_until(now, open.deadline);
        let (payload, keys) = match self.keys.contains(target, suite) {
            false => (Message::KeyRequest { id, suite }.encode(), None),
            true => {
                let deadline = now.wall.saturating_add(ttl_ms.into());
                let context = CallContext {
                    realm,
                    procedure,
                    caller,
                    target,
                    id,
                    deadline,
                };
                // A pull is rare, and a context would keep its group keys within reach.
                let is_single = open.needs_single || open.call.is_pull;
                let form = (suite, self.sharing.filter(|_| !is_single));
                let sealed = self.keys.seal(form, &context, &open.call.body, entropy)?;
                let (key_id, enc, ct) = (&sealed.key_id, &*sealed.enc, &*sealed.ct);
                let request = Message::Request {
                    id,
                    suite,
                    key_id,
                    procedure,
                    enc,
                    ct,
                };
                (request.encode(), Some((sealed.key_id, sealed.reply_key)))
            }
        };
        let failure = CallError::NoResponder;
        self.attempts.insert(
            *id,
            Attempt {
                call,
                keys,
                copies,
                failure,
            },
        );
        Some(Envelope {
            realm,
            topic: call::request_topic(target),
            payload: payload.into(),
            fallbacks: Vec::new(),
            created: now,
            ttl_ms,
            kind: Kind::Question(*id),
        })
    }

    /// Makes the next call to `target` begin with a request for its key.
    pub(in crate::client) fn forget_key(&mut self, target: NodeId) {
        self.keys.remove(target);
    }

    pub(in crate::client) fn awaits(&self, id: &MessageId) -> bool {
        self.attempts.contains_key(id)
    }

    /// The call of a message that awaits its answer, unless the message only asks for a key.
    #[cfg(feature = "testbed")]
    pub(in crate::client) fn call_of_request(&self, id: &MessageId) -> Option<CallId> {
        let attempt = self.attempts.get(id)?;
        attempt.keys.as_ref().map(|_| attempt.call)
    }

    /// Whether a message belongs to the call of a key pull.
    pub(in crate::client) fn is_pull(&self, id: &MessageId) -> bool {
        let open = self.attempts.get(id).and_then(|it| self.calls.get(it.call));
        open.is_some_and(|open| open.call.is_pull)
    }

    /// Handles a message in the inbox, or returns `None` if it ignores it. `verify` checks the
    /// signature, and runs only for an awaited answer.
    pub(in crate::client) fn handle_answer(
        &mut self,
        now: Instant,
        publication: &Publication<'_>,
        message: Message<'_>,
        verify: impl FnOnce() -> bool,
    ) -> Option<()> {
        let (Message::Key { id, .. } | Message::Reply { id, .. }) = message else {
            return None;
        };
        let open = self.calls.get_mut(self.attempts.get(id)?.call)?;
        let call = &open.call;
        let from_target = (publication.realm, publication.publisher) == (call.realm, call.target);
        if now >= open.deadline || !from_target || !verify() {
            return None;
        }
        let attempt = self.attempts.remove(id)?;
        match (message, attempt.keys) {
            (Message::Key { suite, key, .. }, keys) if suite == call.suite => {
                // A target that has this key, but does not know its id, lacks the shared form.
                let lacks_form = keys.is_some_and(|(named, _)| named == call::shared_id(key));
                open.needs_single |= lacks_form;
                self.keys.insert(now, (call.target, suite), key, lacks_form);
                self.unsent.push_back(attempt.call);
                self.keyed_pulls
                    .extend(call.is_pull.then_some(attempt.call));
            }
            (Message::Reply { nonce, ct, .. }, Some((_, key))) => {
                let plain = key
                    .open(nonce, ct)
                    .map(Zeroizing::new)
                    .ok_or(CallError::BadReply);
                self.finish(
                    attempt.call,
                    plain.and_then(|plain| Response::decode(&plain)),
                );
            }
            _ => self.finish(attempt.call, Err(CallError::BadReply)),
        }
        Some(())
    }

    /// Records that one copy of a message did not reach the target. The last one fails the call.
    pub(in crate::client) fn handle_failure(&mut self, id: &MessageId, error: CallError) {
        let Some(attempt) = self.attempts.get_mut(id) else {
            return;
        };
        // Report `NoResponder` only if every station says so. A station that failed in another way
        // might have reached the target.
        if attempt.failure == CallError::NoResponder {
            attempt.failure = error;
        }
        attempt.copies -= 1;
        if attempt.copies == 0 {
            let (call, error) = (attempt.call, attempt.failure.clone());
            self.finish(call, Err(error));
        }
    }

    fn finish(&mut self, id: CallId, result: CallResult) {
        if let Some(open) = self.calls.get_mut(id).filter(|open| open.result.is_none()) {
            self.attempts.remove(&open.message);
            self.deadlines.cancel(Some(open.deadline), id);
            open.result = Some(result);
            self.finished.push_back(id);
        }
    }

    pub(in crate::client) fn poll_keyed_pull(&mut self) -> Option<CallId> {
        self.keyed_pulls.pop_front()
    }

    pub(in crate::client) fn poll_finished(&mut self) -> Option<CallId> {
        self.finished.pop_front()
    }

    pub(in crate::client) fn take_result(&mut self, id: CallId) -> Option<CallResult> {
        match self.calls.get(id) {
            None => Some(Err(CallError::Closed)),
            Some(OpenCall { result: None, .. }) => None,
            Some(_) => self.calls.remove(id)?.result,
        }
    }

    pub(in crate::client) fn cancel(&mut self, id: CallId) {
        if let Some(open) = self.calls.remove(id) {
            self.finished.retain(|finished| *finished != id);
            self.attempts.remove(&open.message);
            self.deadlines.cancel(Some(open.deadline), id);
        }
    }

    pub(in crate::client) fn close(&mut self) {
        for id in self.calls.handles() {
            self.finish(id, Err(CallError::Closed));
        }
        self.keys = TargetKeys::default();
    }

    pub(in crate::client) fn poll_timeout(&self) -> Option<Instant> {
        soonest(self.deadlines.next(), self.keys.poll_timeout())
    }

    pub(in crate::client) fn handle_timeout(&mut self, now: Instant) {
        while let Some(id) = self.deadlines.pop_due(now) {
            self.finish(id, Err(CallError::TimedOut));
        }
        self.keys.handle_timeout(now);
    }

    pub(in crate::client) fn memory(&self) -> usize {
        let calls = self.calls.iter().map(|(_, open)| {
            let reply: usize = open.result.iter().flatten().map(Vec::len).sum();
            1024 + open.call.body.len() + reply
        });
        calls.sum::<usize>() + self.keys.memory()
    }
}
