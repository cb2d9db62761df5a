//! Checks a client's calls, and holds the keys of their targets (WIRE.md section 13).
//!
//! A call settles once, and by its deadline. Its reply is one that its target has made for it. Only
//! that target can read a request, and only that target's answer makes the client send it anew.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use tidings::call::{CallContext, CallError, CallId, CallKey, Message, ReplyKey, Suite};
use tidings::wire::Publication;
use tidings::{Client, Duration, Instant, Now};

use crate::input::draft::node;

/// The seeds of the nodes that the client calls, and that call it.
pub const PARTNERS: [u64; 2] = [20, 21];

pub type CallResult = Result<Vec<u8>, CallError>;

/// One of the two keys that each partner has in each suite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyName {
    pub partner: usize,
    pub suite: Suite,
    pub is_second: bool,
}

impl KeyName {
    pub fn key(self) -> &'static CallKey {
        static KEYS: [OnceLock<CallKey>; 8] = [const { OnceLock::new() }; 8];
        let is_hybrid = self.suite == Suite::XWing;
        let index = 4 * self.partner + 2 * usize::from(is_hybrid) + usize::from(self.is_second);
        KEYS[index].get_or_init(|| CallKey::derive(self.suite, &[index as u8; 32]))
    }
}

#[derive(Debug)]
pub struct Call {
    pub id: CallId,
    partner: usize,
    deadline: Instant,
    /// How many more requests the client may seal for it.
    requests_left: u32,
    /// The replies that its target has made for it.
    replies: Vec<CallResult>,
    /// A cancelled call has the result `Closed`.
    pub result: Option<CallResult>,
}

/// A message of the client that awaits an answer.
#[derive(Debug)]
pub struct Question {
    pub id: [u8; 16],
    pub partner: usize,
    pub suite: Suite,
    /// For a request, the index of its call and the key of its reply.
    pub request: Option<(usize, ReplyKey)>,
    /// Whether its target has signed any answer to it.
    pub is_answered: bool,
}

#[derive(Debug, Default)]
pub struct Caller {
    /// The body of each call is its index.
    pub calls: Vec<Call>,
    pub questions: Vec<Question>,
    /// The keys that their owners have handed out.
    handed_out: BTreeSet<KeyName>,
}

impl Caller {
    pub fn next_body(&self) -> Vec<u8> {
        self.calls.len().to_be_bytes().into()
    }

    pub fn began(&mut self, id: CallId, partner: usize, deadline: Instant) {
        self.calls.push(Call {
            id,
            partner,
            deadline,
            requests_left: 1,
            replies: Vec::new(),
            result: None,
        });
    }

    /// Checks a message of the client. Each station gets a copy.
    pub fn wrote(&mut self, publication: &Publication<'_>, message: Message<'_>) {
        let (Message::KeyRequest { id, suite } | Message::Request { id, suite, .. }) = message
        else {
            return;
        };
        if self.questions.iter().any(|question| question.id == *id) {
            return;
        }
        let is_target = |key: &u64| publication.topic == format!("_call/{}", node(*key));
        let partner = PARTNERS.iter().position(is_target).expect("a target");
        let request = self.open(partner, publication, message);
        if let Some((index, _)) = request {
            let call = &mut self.calls[index];
            assert_eq!(call.partner, partner, "a request goes to another node");
            assert!(call.requests_left > 0, "a request can run twice: {call:?}");
            call.requests_left -= 1;
        }
        self.questions.push(Question {
            id: *id,
            partner,
            suite,
            request,
            is_answered: false,
        });
    }

    /// Decrypts a request as its target. Returns `None` for any other message.
    fn open(
        &self,
        partner: usize,
        publication: &Publication<'_>,
        message: Message<'_>,
    ) -> Option<(usize, ReplyKey)> {
        let Message::Request {
            id,
            key_id,
            procedure,
            enc,
            ct,
            ..
        } = message
        else {
            return None;
        };
        let ttl_ms = publication.ttl_ms.expect("a request has a deadline");
        let context = CallContext {
            realm: publication.realm,
            procedure,
            caller: publication.publisher,
            target: node(PARTNERS[partner]),
            id,
            deadline: publication.published_at.saturating_add(ttl_ms.into()),
        };
        let own = self.handed_out.iter().filter(|it| it.partner == partner);
        let opened = own.map(|name| name.key()).find_map(|key| match *key_id {
            named if named == key.id() => key.open(&context, enc, ct),
            named if named == key.shared_id() => key.accept(&context, enc)?.open(&context, ct),
            _ => None,
        });
        let (body, key) = opened.expect("a request is sealed for a key from its target");
        let body = body.try_into().expect("the body of a call");
        Some((usize::from_be_bytes(body), key))
    }

    /// Records that the target of a question answers it with its key.
    pub fn hands_out(&mut self, question: usize, key: KeyName) {
        self.handed_out.insert(key);
        if let Some((index, _)) = self.questions[question].request {
            self.calls[index].requests_left += 1;
        }
    }

    /// Records that the target of a call has made a reply for it.
    pub fn replies(&mut self, index: usize, reply: CallResult) {
        self.calls[index].replies.push(reply);
    }

    pub fn handle_ready(&mut self, client: &mut Client, id: CallId, now: Now) {
        let call = self.calls.iter_mut().find(|call| call.id == id);
        let call = call.expect("the program has made the call");
        assert_eq!(call.result, None, "a call settles twice");
        let result = client.poll_reply(id).expect("it was announced");
        match &result {
            Ok(_) | Err(CallError::Failed(_)) => assert!(
                call.replies.contains(&result),
                "its target has not made {result:?} for {call:?}"
            ),
            Err(CallError::BadReply) => {
                let mut own = self.questions.iter();
                let has_cause = own.any(|it| it.partner == call.partner && it.is_answered);
                assert!(has_cause, "another node has failed {call:?}");
            }
            // A message's time to live is in whole milliseconds.
            Err(CallError::TimedOut) => assert!(
                call.deadline < now.mono.saturating_add(Duration::from_millis(1)),
                "{call:?} times out early"
            ),
            Err(error) => assert_ne!(*error, CallError::Closed),
        }
        assert_eq!(client.poll_reply(id), Some(Err(CallError::Closed)));
        call.result = Some(result);
    }

    pub fn balance(&self, now: Now) {
        for call in self.calls.iter().filter(|call| call.result.is_none()) {
            assert!(now.mono < call.deadline, "{call:?} outlasts its deadline");
        }
    }
}
