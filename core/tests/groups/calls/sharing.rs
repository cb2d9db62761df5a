//! Requests that share one key exchange. The test plays the station.

use tidings::call::{Call, CallKey, Message, ServiceId, Suite};
use tidings::wire::{Body, Publication, capability};
use tidings::{NodeId, RealmId};
use tidings_sim::FAKE_PROFILE;

use super::tampering::{End, call, resign, start};
use crate::common::{at, base_config, id_of, move_to, realm, signer};

fn message(object: &[u8]) -> Message<'_> {
    let Body::Payload(payload) = Publication::parse(object, FAKE_PROFILE).unwrap().body else {
        panic!("a call message is a plain payload");
    };
    Message::decode(payload).unwrap()
}

/// The fields of a request.
#[derive(Clone)]
struct Request {
    id: [u8; 16],
    key_id: [u8; 8],
    procedure: String,
    enc: Vec<u8>,
    ct: Vec<u8>,
}

impl Request {
    fn of(object: &[u8]) -> Self {
        match message(object) {
            Message::Request {
                id,
                key_id,
                procedure,
                enc,
                ct,
                ..
            } => Self {
                id: *id,
                key_id: *key_id,
                procedure: procedure.into(),
                enc: enc.into(),
                ct: ct.into(),
            },
            other => panic!("{other:?} is no request"),
        }
    }

    fn encode(&self) -> Vec<u8> {
        let request = Message::Request {
            id: &self.id,
            suite: Suite::XWing,
            key_id: &self.key_id,
            procedure: &self.procedure,
            enc: &self.enc,
            ct: &self.ct,
        };
        request.encode()
    }
}

/// Signs a copy of a publication with another payload.
fn with_payload(object: &[u8], key: u64, payload: &[u8]) -> Vec<u8> {
    resign(object, key, |draft| draft.body = Body::Payload(payload))
}

fn next_request(caller: &mut End, call: &Call) -> Vec<u8> {
    caller.client.call(at(0), call).unwrap();
    caller.sent().unwrap()
}

/// Returns both ends, and the request that has put their context into the target's cache.
fn after_one_request() -> (End, End, ServiceId, Vec<u8>) {
    let (mut caller, _, mut target, service, key) = start();
    let first = caller.deliver(&key).unwrap();
    target.deliver(&first);
    assert!(target.client.poll_request(service).is_some());
    (caller, target, service, first)
}

#[test]
fn the_calls_to_one_key_share_an_exchange_for_five_minutes() {
    let (mut caller, mut target, service, first) = after_one_request();
    let other_procedure = Call::new(realm(), id_of(&signer(2)), "close", "");
    let later = [call(), other_procedure].map(|call| next_request(&mut caller, &call));
    let [first, second, third] = [&first, &later[0], &later[1]].map(|it| Request::of(it));
    assert!(first.enc == second.enc && first.enc == third.enc);
    assert_ne!(first.ct[..12], second.ct[..12], "each has its own nonce");
    target.deliver(&later[0]);
    let received = target.client.poll_request(service).unwrap();
    assert_eq!(received.body, b"secret question");

    let held = |end: &End| end.client.memory().line("calls").unwrap().bytes;
    move_to(&mut caller.client, at(299_999));
    let before = held(&caller);
    move_to(&mut caller.client, at(300_000));
    assert!(
        before - held(&caller) > 1216 + 1120,
        "the key and its context have ended"
    );
}

#[test]
fn a_cached_context_opens_no_request_that_was_replayed_or_moved() {
    let (mut caller, mut target, service, first) = after_one_request();
    let other_realm = RealmId::of_name("other");
    let services = [
        service,
        target.client.serve(at(0), realm(), "close").unwrap(),
    ];
    let second = next_request(&mut caller, &call());
    let (old, new) = (Request::of(&first), Request::of(&second));
    let changed = |change: &dyn Fn(&mut Request)| {
        let mut request = new.clone();
        change(&mut request);
        with_payload(&second, 1, &request.encode())
    };
    for (what, object) in [
        ("a replay", first.clone()),
        (
            "a replay under a new number",
            resign(&first, 1, |it| it.seq = 99),
        ),
        ("another id", changed(&|it| it.id[15] ^= 1)),
        (
            "the body of another call",
            changed(&|it| it.ct = old.ct.clone()),
        ),
        (
            "another procedure",
            changed(&|it| it.procedure = "close".into()),
        ),
        ("another exchange", changed(&|it| it.enc[0] ^= 1)),
        (
            "another deadline",
            resign(&second, 1, |it| it.ttl_ms = Some(60_000)),
        ),
        (
            "another realm",
            resign(&second, 1, |it| it.realm = other_realm),
        ),
        ("another caller", resign(&second, 9, |_| {})),
    ] {
        assert_eq!(target.deliver(&object), None, "{what}");
        for service in services {
            assert!(target.client.poll_request(service).is_none(), "{what}");
        }
    }
    // None of those has used up the request, and it runs only once.
    for runs in [true, false] {
        target.deliver(&second);
        assert_eq!(target.client.poll_request(service).is_some(), runs);
    }
}

#[test]
fn a_request_cannot_move_to_another_target_with_the_same_key() {
    // Test clients have equal entropy, so both targets derive one key.
    let [mut caller, mut target, mut other] =
        [1, 2, 3].map(|key| End::with(base_config(signer(key)), capability::CALLS));
    let redirect = |object: &[u8]| {
        let other: NodeId = id_of(&signer(3));
        let topic = format!("_call/{other}");
        resign(object, 1, |draft| draft.topic = &topic)
    };
    let services = [&mut target, &mut other].map(|it| it.client.serve(at(0), realm(), "open"));
    caller.client.call(at(0), &call()).unwrap();
    caller.sent();
    caller.station.accept(&mut caller.client, at(0), 1);
    let key_request = caller.sent().unwrap();
    let key = target.deliver(&key_request).unwrap();
    let same_key = other.deliver(&redirect(&key_request)).unwrap();
    assert_eq!(message(&key).encode(), message(&same_key).encode());

    let request = caller.deliver(&key).unwrap();
    assert_eq!(other.deliver(&redirect(&request)), None);
    target.deliver(&request);
    let [here, there] = services.map(Result::unwrap);
    assert!(target.client.poll_request(here).is_some());
    assert!(other.client.poll_request(there).is_none());
}

#[test]
fn a_reply_cannot_move_to_another_call_of_its_context() {
    let (mut caller, first, mut target, service, key) = start();
    let Request { id, .. } = Request::of(&caller.deliver(&key).unwrap());
    target.deliver(&next_request(&mut caller, &call()));
    let request = target.client.poll_request(service).unwrap();
    target.client.reply(at(0), request.id, Ok(b"yes")).unwrap();
    let reply = target.sent().unwrap();
    let Message::Reply { nonce, ct, .. } = message(&reply) else {
        panic!("the target has replied");
    };
    let moved = Message::Reply { id: &id, nonce, ct };
    caller.deliver(&with_payload(&reply, 2, &moved.encode()));
    let bad = Err(tidings::call::CallError::BadReply);
    assert_eq!(caller.client.poll_reply(first), Some(bad));
}

#[test]
fn a_target_that_repeats_its_key_gets_the_single_form_until_that_key_changes() {
    let (mut caller, _, _, _, template) = start();
    let answer = |caller: &mut End, request: &[u8], key: &CallKey| {
        let (id, suite, key) = (&Request::of(request).id, Suite::XWing, key.public());
        let answer = Message::Key { id, suite, key }.encode();
        caller
            .deliver(&with_payload(&template, 2, &answer))
            .unwrap()
    };
    let mut request = caller.deliver(&template).unwrap();
    for seed in [1, 2] {
        let key = CallKey::derive(Suite::XWing, &[seed; 32]);
        let shared = answer(&mut caller, &request, &key);
        assert_eq!(Request::of(&shared).key_id, key.shared_id());
        let single = answer(&mut caller, &shared, &key);
        request = next_request(&mut caller, &call());
        let [single, later] = [&single, &request].map(|it| Request::of(it));
        assert_eq!([single.key_id, later.key_id], [key.id(); 2]);
        assert_ne!(single.enc, later.enc);
    }
}
