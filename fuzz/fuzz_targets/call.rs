//! Call messages and key pulls have one encoding. A request decrypts only unchanged and in its own
//! context, and so does its reply.
//!
//! Input: 104 bytes of context (realm, caller, target, deadline), then a message or a pull. The
//! seeds hold one request per suite and form, which the Python model has sealed.

#![no_main]

use std::sync::{LazyLock, OnceLock};

use libfuzzer_sys::fuzz_target;
use tidings::call::{CallContext, CallKey, Message, ReplyKey, Suite};
use tidings::distributor::Pull;
use tidings::{NodeId, RealmId, WallMs};
use tidings_fuzz::decoders::{cbor, topic};

static KEYS: LazyLock<[CallKey; 2]> = LazyLock::new(|| {
    [Suite::X25519, Suite::XWing].map(|suite| CallKey::derive(suite, &[0x11; 32]))
});
/// The first input that decrypted in each suite and form. No other input may.
static GENUINE: [[OnceLock<Vec<u8>>; 2]; 2] = [const { [const { OnceLock::new() }; 2] }; 2];

fuzz_target!(|data: &[u8]| {
    let Some((head, payload)) = data.split_at_checked(104) else {
        return;
    };
    let canonical = |again: Vec<u8>| again == payload && cbor::parse(payload, false).is_ok();
    if let Some(pull) = Pull::decode(payload) {
        assert!(canonical(pull.encode()));
    }
    let Some(message) = Message::decode(payload) else {
        return;
    };
    assert!(canonical(message.encode()));
    let Message::Request {
        id,
        suite,
        key_id,
        procedure,
        enc,
        ct,
    } = message
    else {
        return;
    };
    assert_eq!(topic::fault(procedure, false), None);
    let (ids, deadline) = head.as_chunks();
    let context = CallContext {
        realm: RealmId::new(ids[0]),
        procedure,
        caller: NodeId::new(ids[1]),
        target: NodeId::new(ids[2]),
        id,
        deadline: WallMs::new(u64::from_be_bytes(deadline.try_into().unwrap())),
    };
    let at = usize::from(suite == Suite::XWing);
    let single = KEYS[at].open(&context, enc, ct);
    let shared = KEYS[at].accept(&context, enc);
    let forms = [single, shared.and_then(|it| it.open(&context, ct))];
    for (opened, genuine) in forms.into_iter().zip(&GENUINE[at]) {
        let Some((body, reply_key)) = opened else {
            continue;
        };
        // `key_id` only selects the key, so it is free to vary the reply.
        let bound = [head, id, procedure.as_bytes(), enc, ct].concat();
        assert_eq!(*genuine.get_or_init(|| bound.clone()), bound);
        assert_eq!(body, b"kettle");
        reply(&reply_key, key_id);
    }
});

fn reply(key: &ReplyKey, [len, bit, plain @ ..]: &[u8; 8]) {
    let plain = &plain[..usize::from(len % 7)];
    let mut sealed = key.seal(&[1; 12], plain);
    assert_eq!(key.open(&[1; 12], &sealed).as_deref(), Some(plain));
    assert_eq!(key.open(&[2; 12], &sealed), None);
    let at = usize::from(bit / 8) % sealed.len();
    sealed[at] ^= 1 << (bit % 8);
    assert_eq!(key.open(&[1; 12], &sealed), None);
}
