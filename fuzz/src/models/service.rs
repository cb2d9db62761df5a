//! Checks the service of a client (WIRE.md section 13).
//!
//! The handler sees a request at most once, and only if an accepted caller has sealed and signed
//! it. A reply says what the handler has said, and a refusal means that the handler has not run.

use tidings::call::{Message, ReplyKey, RequestId, ServiceId, Suite};
use tidings::wire::Publication;
use tidings::{Client, Instant, Now};

use crate::input::draft::node;
use crate::models::caller::PARTNERS;

/// The plaintexts of the replies `no_procedure` and `busy`.
const REFUSALS: [&[u8]; 2] = [&[2], &[3]];

/// A message of a caller. Its id and its body are its index.
#[derive(Debug)]
pub struct Asked {
    pub object: Vec<u8>,
    pub partner: usize,
    /// When it was first sent.
    pub at: Instant,
    /// Whether its caller has signed it, and sealed it if it is a request.
    pub is_genuine: bool,
    /// Whether it names the procedure that the client serves.
    pub is_served: bool,
    /// `None` if it only asks for a key.
    pub reply_key: Option<ReplyKey>,
    pub was_handled: bool,
    /// The plaintext of its reply, once the handler or the client has chosen that.
    pub reply: Option<Vec<u8>>,
}

/// A key that the client has handed out.
#[derive(Debug)]
pub struct HandedOut {
    pub suite: Suite,
    pub key: Vec<u8>,
    /// The key is valid for five minutes from this time.
    pub asked_at: Instant,
}

#[derive(Debug, Default)]
pub struct Service {
    /// The running service, and whether it accepts only the first partner.
    pub running: Option<(ServiceId, bool)>,
    pub asked: Vec<Asked>,
    pub keys: Vec<HandedOut>,
    /// The requests that the handler has yet to answer, each with its index.
    pub held: Vec<(RequestId, usize)>,
}

impl Service {
    pub fn next_id(&self) -> [u8; 16] {
        (self.asked.len() as u128).to_le_bytes()
    }

    pub fn accepts(&self, partner: usize) -> bool {
        (self.running).is_some_and(|(_, is_listed)| !is_listed || partner == 0)
    }

    /// Passes the next request to the handler. Returns `None` if there is none.
    pub fn take(&mut self, client: &mut Client, now: Now) -> Option<()> {
        let (service, _) = self.running?;
        while let Some(refused) = client.poll_refused_caller(service) {
            let is_due = refused.caller == node(PARTNERS[1]) && !self.accepts(1);
            assert!(is_due, "{refused}");
        }
        let request = client.poll_request(service)?;
        let index = index_of(request.body[..].try_into().expect("a caller's body"));
        let is_accepted = self.accepts(self.asked[index].partner);
        let asked = &mut self.asked[index];
        assert!(asked.is_genuine, "the handler gets a forgery");
        assert!(asked.is_served, "the handler gets another procedure");
        assert!(is_accepted, "the handler gets a stranger's request");
        assert_eq!(request.caller, node(PARTNERS[asked.partner]));
        assert!(!asked.was_handled, "the handler sees a request twice");
        assert_eq!(asked.reply, None, "a refused request runs");
        assert!(now.mono <= request.deadline, "an overdue request runs");
        asked.was_handled = true;
        self.held.push((request.id, index));
        Some(())
    }

    /// Checks a message of the client.
    pub fn wrote(&mut self, publication: &Publication<'_>, message: Message<'_>) {
        let (Message::Key { id, .. } | Message::Reply { id, .. }) = message else {
            return;
        };
        let asked = &mut self.asked[index_of(*id)];
        let inbox = u64::from_be_bytes(id[..8].try_into().expect("eight bytes"));
        let topic = format!("_call/{}/{inbox:016x}", node(PARTNERS[asked.partner]));
        assert_eq!(publication.topic, topic, "an answer goes astray");
        match message {
            Message::Key { suite, key, .. } => self.keys.push(HandedOut {
                suite,
                key: key.into(),
                asked_at: asked.at,
            }),
            Message::Reply { nonce, ct, .. } => {
                assert!(asked.is_genuine, "a forgery gets a reply");
                let plain = asked.reply_key.as_ref().and_then(|key| key.open(nonce, ct));
                let plain = plain.expect("a reply opens with its request's key");
                if !asked.was_handled && REFUSALS.contains(&&plain[..]) {
                    asked.reply.get_or_insert_with(|| plain.clone());
                }
                assert_eq!(asked.reply, Some(plain), "the handler has not said that");
            }
            _ => {}
        }
    }
}

fn index_of(id: [u8; 16]) -> usize {
    usize::try_from(u128::from_le_bytes(id)).expect("the id of a caller's message")
}
