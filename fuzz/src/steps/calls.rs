//! Decodes fuzz input into the calls and services of a client's program, and into the messages of
//! its partners. A station forges those, repeats them and passes them on any link.

use tidings::call::{Call, CallContext, CallError, Message, Suite};
use tidings::code::{OutcomeCode, PublishRefusal, SubscribeRefusal};
use tidings::internal::fakes::{fake_signer, seal_request};
use tidings::wire::{
    Body, Draft, Event, Frame, Published, Refused, ResumeOutcome, Subscribed, Via,
};
use tidings::{Duration, Now, Sources};

use crate::harness::hostile::Harness;
use crate::input::draft::{node, realm};
use crate::models::caller::{CallResult, KeyName, PARTNERS};
use crate::models::mailboxes::Mailbox;
use crate::models::service::Asked;
use crate::steps::common::position;

/// The seed of the client's key.
pub const OWN_KEY: u64 = 5;

const PROCEDURE: &str = "p";
const TIMEOUTS_MS: [u64; 4] = [15_000, 20, 1_000, 100_000];
/// The time to live of a partner's message.
const TTL_MS: u32 = 15_000;
/// How long a key that a target has handed out lasts at least.
const KEY_LIFE: Duration = Duration::from_secs(300);

/// The program calls, cancels, serves, takes a request, replies or stops serving, as `a` selects.
pub fn program(harness: &mut Harness<'_>, [a, b, c]: [u8; 3]) -> Option<()> {
    let now = harness.now();
    let (application, client) = harness.program()?;
    let (caller, service) = (&mut application.caller, &mut application.service);
    match a % 8 {
        0 | 1 => {
            let partner = usize::from(b % 2);
            let timeout = Duration::from_millis(TIMEOUTS_MS[usize::from(c % 4)]);
            let target = node(PARTNERS[partner]);
            let call = Call::new(realm(), target, PROCEDURE, caller.next_body());
            let id = client.call(now, &call.timeout(timeout).suite(suite(b)));
            caller.began(id.ok()?, partner, now.mono.saturating_add(timeout));
        }
        2 => {
            let index = from_end(caller.calls.len(), b)?;
            let call = &mut caller.calls[index];
            client.cancel_call(call.id);
            call.result.get_or_insert(Err(CallError::Closed));
        }
        3 => {
            let is_listed = b % 2 == 1;
            let id = match is_listed {
                true => {
                    let sources = Sources::Nodes(vec![node(PARTNERS[0])]);
                    client.serve_from(now, realm(), PROCEDURE, sources)
                }
                false => client.serve(now, realm(), PROCEDURE),
            };
            assert_eq!(id.is_err(), service.running.is_some(), "{id:?}");
            service.running = Some((id.ok()?, is_listed));
        }
        4 => service.take(client, now)?,
        5 | 6 => {
            let (request, index) = service.held[from_end(service.held.len(), b)?];
            let text = format!("{index} {c}");
            let is_failure = c % 2 == 1;
            let result = (!is_failure).then_some(text.as_bytes()).ok_or(&*text);
            client.reply(now, request, result).ok()?;
            let plain = [&[u8::from(is_failure)], text.as_bytes()].concat();
            let earlier = service.asked[index].reply.replace(plain);
            assert_eq!(earlier, None, "a request takes two replies");
        }
        _ => client.stop_serving(now, service.running.take()?.0),
    }
    Some(())
}

/// A station passes on an answer to one of the client's messages, which `b` counts from the last.
///
/// `a` selects the kind of answer, and `c` the key or the status.
pub fn answer(harness: &mut Harness<'_>, at: usize, [a, b, c]: [u8; 3]) -> Option<()> {
    let now = harness.now();
    let (application, _) = harness.program()?;
    let inbox = application.mailboxes.find(at, true)?;
    if a % 16 >= 13 {
        return as_station(harness, at, &inbox, a % 16 - 13, c);
    }
    let caller = &mut application.caller;
    let index = from_end(caller.questions.len(), b)?;
    let question = &caller.questions[index];
    let (id, was_answered) = (&question.id, question.is_answered);
    let (is_forged, is_impostor) = (a % 16 == 7, a % 16 == 8);
    let partner = question.partner ^ usize::from(is_impostor);
    let name = KeyName {
        partner,
        suite: question.suite,
        is_second: c % 2 == 1,
    };
    let (plain, result) = reply(c, index);
    // The target may also seal its reply for another request.
    let other = caller.questions.iter().find_map(|it| it.request.as_ref());
    let request = question.request.as_ref();
    let sealed_for = if a % 16 == 9 { other } else { request };
    let sealed_for = sealed_for.filter(|_| !matches!(a % 16, 10..=12));
    let payload = match sealed_for {
        Some((_, key)) => {
            let (nonce, ct) = (&[c; 12], &key.seal(&[c; 12], &plain));
            Message::Reply { id, nonce, ct }.encode()
        }
        None => {
            let key = &name.key().public()[usize::from(a % 16 == 12)..];
            let suite = name.suite;
            Message::Key { id, suite, key }.encode()
        }
    };
    let is_key = sealed_for.is_none();
    let is_own = request
        .zip(sealed_for)
        .filter(|(it, to)| std::ptr::eq(*it, *to));
    let call = is_own.map(|((call, _), _)| *call);
    let mut owed = None;
    if !is_forged && !is_impostor {
        caller.questions[index].is_answered = true;
        if is_key {
            caller.hands_out(index, name);
        } else if let Some(call) = call {
            caller.replies(call, result.clone());
            owed = Some(call).filter(|_| !was_answered && caller.calls[call].result.is_none());
        }
    }
    let object = sign((partner, is_forged), &inbox.topic, &payload, now);
    if deliver(harness, at, &inbox, &object) {
        let settled = &harness.program()?.0.caller.calls[owed?].result;
        assert_eq!(*settled, Some(result), "a call ignores its reply");
    }
    Some(())
}

/// Chooses the plaintext of a reply, and returns it with the result that it stands for.
fn reply(choice: u8, question: usize) -> (Vec<u8>, CallResult) {
    let text = format!("{question} {choice}");
    let with_text = |status| [&[status], text.as_bytes()].concat();
    match choice % 8 {
        4 => (with_text(1), Err(CallError::Failed(text.clone()))),
        5 => (vec![2], Err(CallError::NoResponder)),
        6 => (vec![3], Err(CallError::Busy)),
        7 => (with_text(4), Err(CallError::BadReply)),
        _ => (with_text(0), Ok(text.clone().into())),
    }
}

/// A station passes on a partner's message to the client's service.
///
/// `a` selects the kind of message, and whether the handler then takes all requests. `b` selects
/// the partner, the form and the suite, and `c` the key or the message to repeat.
pub fn request(harness: &mut Harness<'_>, at: usize, [a, b, c]: [u8; 3]) -> Option<()> {
    let now = harness.now();
    let (application, _) = harness.program()?;
    let mailbox = application.mailboxes.find(at, false)?;
    let service = &mut application.service;
    let (id, partner) = (&service.next_id(), usize::from(b % 2));
    let (is_forged, is_stolen, is_served) = (a % 16 == 7, a % 16 == 8, a % 16 != 9);
    let mut is_owed = false;
    let (payload, reply_key) = match a % 16 {
        13.. => return as_station(harness, at, &mailbox, a % 16 - 13, c),
        10..=12 => {
            let object = service.asked[from_end(service.asked.len(), c)?]
                .object
                .clone();
            deliver(harness, at, &mailbox, &object);
            return take_all(harness, a);
        }
        0 | 1 => {
            let suite = suite(b);
            (Message::KeyRequest { id, suite }.encode(), None)
        }
        _ => {
            let handed = &service.keys[from_end(service.keys.len(), c)?];
            let context = CallContext {
                realm: realm(),
                procedure: if is_served { PROCEDURE } else { "other" },
                // A thief signs a request that the other partner has sealed.
                caller: node(PARTNERS[partner ^ usize::from(is_stolen)]),
                target: node(OWN_KEY),
                id,
                deadline: now.wall.saturating_add(TTL_MS.into()),
            };
            let sealed = seal_request((handed.suite, &handed.key), &context, id, b & 2 == 0);
            let (payload, key) = sealed.expect("the client hands out valid keys");
            is_owed = a % 16 < 7
                && service.accepts(partner)
                && now.mono < handed.asked_at.saturating_add(KEY_LIFE);
            (payload, Some(key))
        }
    };
    let object = sign((partner, is_forged), &mailbox.topic, &payload, now);
    service.asked.push(Asked {
        object: object.clone(),
        partner,
        at: now.mono,
        is_genuine: !is_forged && !is_stolen,
        is_served,
        reply_key,
        was_handled: false,
        reply: None,
    });
    is_owed &= deliver(harness, at, &mailbox, &object);
    take_all(harness, a)?;
    let asked = harness.program()?.0.service.asked.last()?;
    assert!(asked.was_handled || !is_owed, "a request is lost");
    Some(())
}

/// Lets the handler take every request, or returns `None` if it is busy.
fn take_all(harness: &mut Harness<'_>, choice: u8) -> Option<()> {
    let now = harness.now();
    let (application, client) = harness.program().filter(|_| choice < 128)?;
    while application.service.take(client, now).is_some() {}
    Some(())
}

/// A station accepts a mailbox, refuses it, or answers the client's last message.
fn as_station(
    harness: &mut Harness<'_>,
    at: usize,
    &Mailbox { id, .. }: &Mailbox,
    kind: u8,
    c: u8,
) -> Option<()> {
    let reason = (c >= 2).then(|| PublishRefusal::ALL[usize::from(c) % PublishRefusal::ALL.len()]);
    let frame = match kind {
        0 => Frame::Subscribed(Subscribed {
            id,
            resume: ResumeOutcome::None,
            position: position(0),
        }),
        1 => Frame::Refused(Refused {
            id,
            limit: None,
            reason: SubscribeRefusal::ALL[usize::from(c) % SubscribeRefusal::ALL.len()],
        }),
        _ => Frame::Published(Published {
            id: harness.program()?.0.mailboxes.last_message[at]?,
            limit: None,
            reason,
            outcome: match c {
                0 => OutcomeCode::Routed,
                1 => OutcomeCode::NoSubscriber,
                _ => OutcomeCode::Refused,
            },
            subscribers: u64::from(c == 0),
        }),
    };
    harness.frame(at, &frame);
    Some(())
}

/// Sends a message to a mailbox. Returns whether the client has read it at once.
fn deliver(harness: &mut Harness<'_>, at: usize, mailbox: &Mailbox, object: &[u8]) -> bool {
    let event = Event {
        id: mailbox.id,
        via: Via::Direct,
        offset: 0,
        publication: object,
    };
    harness.frame(at, &Frame::Event(event));
    harness.drain();
    harness.is_clean(at)
}

fn sign((partner, is_forged): (usize, bool), topic: &str, payload: &[u8], now: Now) -> Vec<u8> {
    let draft = Draft {
        realm: realm(),
        topic,
        publisher: node(PARTNERS[partner]),
        epoch: None,
        seq: 1,
        published_at: now.wall,
        ttl_ms: Some(TTL_MS),
        one: true,
        body: Body::Payload(payload),
    };
    let mut object = Vec::new();
    let signed = draft.sign(&fake_signer(PARTNERS[partner]), &mut object);
    signed.expect("the fake signer signs");
    *object.last_mut().expect("it has a signature") ^= u8::from(is_forged);
    object
}

/// The hybrid suite is rare, because it is slow and reaches no other rule.
fn suite(choice: u8) -> Suite {
    match choice {
        0xf0.. => Suite::XWing,
        _ => Suite::X25519,
    }
}

/// Picks an index of a list, counted from its end. Returns `None` if the list is empty.
pub fn from_end(len: usize, choice: u8) -> Option<usize> {
    Some(len - usize::from(choice).checked_rem(len)? - 1)
}
