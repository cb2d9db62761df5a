//! Payload encryption under both schemes. Checks that:
//!
//! - a ciphertext decrypts only unchanged and in its own context;
//! - failed decryption leaves the buffer unchanged;
//! - cached subkeys equal freshly derived ones;
//! - key requests and answers round-trip, and a flipped bit never decodes to the same value.
//!
//! Input, in bytes: key (32), key id (8), entropy (32), realm (32), epoch, seq and time (8 each),
//! mutation selectors (2), then the plaintext.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::code::SealPolicy;
use tidings::crypto::{
    AesSubkey, OpenError, PeriodKey, SEAL_TAG, SealContext, Subkey, SubkeyCache, SubkeySlot,
};
use tidings::internal::fakes::{FAKE_PROFILE, fake_signer};
use tidings::keyring::{KeyPeriod, KeySelector, read_question, write_answer, write_question};
use tidings::wire::{self, Body, Draft, Publication, Sealed};
use tidings::{KeyPeriods, NodeId, RealmId, Seed, WallMs};
use tidings_fuzz::decoders::cbor;

const TOPIC: &str = "weather/acme/app/days/measured_v1";

fuzz_target!(|data: &[u8]| {
    run(data);
});

/// The decoded fuzz input.
struct Input<'a> {
    period: PeriodKey,
    secret: [u8; 32],
    entropy: [u8; 32],
    context: SealContext<'a>,
    /// Chooses bits and bytes to change.
    flip: u8,
    other: u8,
    text: &'a [u8],
}

fn run(mut data: &[u8]) -> Option<()> {
    let secret: [u8; 32] = take(&mut data)?;
    let id: [u8; 8] = take(&mut data)?;
    let entropy: [u8; 32] = take(&mut data)?;
    let realm: [u8; 32] = take(&mut data)?;
    let [epoch, seq, at]: [u64; 3] =
        [(); 3].map(|()| take(&mut data).map_or(1, u64::from_be_bytes) >> 11);
    let [flip, other]: [u8; 2] = take(&mut data)?;
    let input = Input {
        period: PeriodKey::new(id, secret),
        secret,
        entropy,
        context: SealContext {
            realm: RealmId::new(realm),
            topic: TOPIC,
            publisher: NodeId::new([other; 32]),
            epoch: (epoch > 0).then_some(epoch),
            seq,
            published_at: WallMs::new(at),
            key_id: id,
        },
        flip,
        other,
        text: data,
    };
    bare(&input);
    let payload = wire::to_payload(data).expect("a list of numbers");
    for plain in [data, &payload] {
        for scheme in [1, 2] {
            round_trip(&input, plain, scheme);
        }
    }
    key_codec(&input);
    Some(())
}

/// Contexts that differ in one field. Only scheme 2 binds the first two.
fn elsewhere<'a>(context: &SealContext<'a>) -> [SealContext<'a>; 7] {
    let SealContext {
        epoch,
        key_id,
        realm,
        publisher,
        ..
    } = *context;
    let not = |id: &[u8; 32]| id.map(|byte| !byte);
    // Choose a different epoch within the valid range.
    let another = epoch
        .filter(|epoch| *epoch > 1)
        .map_or(2, |epoch| epoch - 1);
    [
        SealContext {
            epoch: Some(another),
            ..*context
        },
        SealContext {
            key_id: key_id.map(|byte| !byte),
            ..*context
        },
        SealContext {
            seq: context.seq ^ 1,
            ..*context
        },
        SealContext {
            published_at: WallMs::new(context.published_at.as_millis() ^ 1),
            ..*context
        },
        SealContext {
            topic: "weather/acme/app/days/measured_v2",
            ..*context
        },
        SealContext {
            publisher: NodeId::new(not(publisher.as_bytes())),
            ..*context
        },
        SealContext {
            realm: RealmId::new(not(realm.as_bytes())),
            ..*context
        },
    ]
}

/// The cipher alone.
fn bare(input: &Input<'_>) {
    let Input {
        period,
        entropy,
        context,
        text,
        ..
    } = input;
    let flip = input.flip;
    let subkey = Subkey::derive(period, &context.publisher);
    let mut sealed = text.to_vec();
    let (nonce, tag) = subkey
        .seal(context, entropy, &mut sealed)
        .expect("short enough");
    sealed.extend_from_slice(&tag);
    assert_eq!(sealed.len(), text.len() + SEAL_TAG);

    let mut cache = SubkeyCache::new(
        [const { SubkeySlot::EMPTY }; 2],
        &mut Seed::new(input.secret).fork("fuzz"),
    );
    let kept = cache.subkey(period, &context.publisher);
    let mut opened = sealed.clone();
    assert_eq!(
        kept.open(context, &nonce, &mut opened).ok().as_deref(),
        Some(*text)
    );

    for wrong in &elsewhere(context) {
        refuses(&subkey, wrong, &nonce, &sealed);
    }
    refuses(
        &Subkey::derive(period, &NodeId::new([!input.other; 32])),
        context,
        &nonce,
        &sealed,
    );
    let mut changed = sealed.clone();
    let at = usize::from(flip) % changed.len();
    changed[at] ^= 1 << (flip % 8);
    refuses(&subkey, context, &nonce, &changed);
    let mut other_nonce = nonce;
    other_nonce[usize::from(flip) % 12] ^= 1;
    refuses(&subkey, context, &other_nonce, &sealed);
    // The plaintext is not a valid ciphertext.
    refuses(&subkey, context, &nonce, text);
}

fn refuses(subkey: &Subkey, context: &SealContext<'_>, nonce: &[u8; 12], sealed: &[u8]) {
    let mut bytes = sealed.to_vec();
    assert!(
        subkey.open(context, nonce, &mut bytes).is_err(),
        "it opens elsewhere"
    );
    assert_eq!(bytes, sealed, "what does not open stays as it was");
}

/// Seals, signs, parses and decrypts a whole publication.
fn round_trip(input: &Input<'_>, plain: &[u8], scheme: u8) {
    let context = SealContext {
        seq: input.context.seq.max(1),
        ..input.context
    };
    let publisher = &context.publisher;
    let mut ct = plain.to_vec();
    let sealed = match scheme {
        1 => {
            let nonce = *input.entropy.first_chunk().expect("longer");
            let subkey = AesSubkey::derive(&input.period, publisher);
            subkey
                .seal(&context, &nonce, &mut ct)
                .map(|tag| (nonce, tag))
        }
        _ => Subkey::derive(&input.period, publisher).seal(&context, &input.entropy, &mut ct),
    };
    let (nonce, tag) = sealed.expect("short enough");
    ct.extend_from_slice(&tag);
    let sealed = Sealed {
        ct: &ct,
        nonce: &nonce,
        key_id: &context.key_id,
        scheme,
    };
    let object = object(&context, sealed);
    let is_payload = cbor::parse(plain, true).is_ok_and(|payload| payload.depth() <= 63);
    let wanted = is_payload.then(|| plain.to_vec());
    assert_eq!(open(input, &object), wanted);

    for (n, wrong) in elsewhere(&context).iter().enumerate() {
        let key_id = &wrong.key_id;
        let moved = self::object(wrong, Sealed { key_id, ..sealed });
        let opens = wanted.clone().filter(|_| scheme == 1 && n < 2);
        assert_eq!(open(input, &moved), opens, "moved");
    }
    let other = Sealed {
        scheme: 3 - scheme,
        ..sealed
    };
    assert_eq!(
        open(input, &self::object(&context, other)),
        None,
        "another scheme"
    );
    let (flip, around) = (usize::from(input.flip), usize::from(input.other) * 3);
    for at in [flip * object.len() / 256, around % object.len()] {
        let mut changed = object.clone();
        changed[at] ^= 1 << (flip % 8);
        if open(input, &changed).is_some() {
            let read = Publication::parse(&changed, FAKE_PROFILE).expect("it opened");
            let (its, there) = read.sealed().expect("it opened");
            let unbound = SealContext {
                epoch: context.epoch,
                key_id: context.key_id,
                ..there
            };
            assert_eq!((its.ct, its.nonce, its.scheme), (&ct[..], &nonce, scheme));
            assert_eq!(
                if scheme == 1 { unbound } else { there },
                context,
                "bit at {at}"
            );
        }
    }
}

fn object(context: &SealContext<'_>, sealed: Sealed<'_>) -> Vec<u8> {
    let draft = Draft {
        realm: context.realm,
        topic: context.topic,
        publisher: context.publisher,
        epoch: context.epoch,
        seq: context.seq,
        published_at: context.published_at,
        ttl_ms: context.seq.is_multiple_of(2).then_some(1000),
        one: context.seq.is_multiple_of(3),
        body: Body::Sealed(sealed),
    };
    let mut object = Vec::new();
    let signed = draft.sign(&fake_signer(1), &mut object);
    signed.expect("the fake signer signs");
    object
}

/// Decrypts as the client does.
fn open(input: &Input<'_>, object: &[u8]) -> Option<Vec<u8>> {
    let read = Publication::parse(object, FAKE_PROFILE).ok()?;
    let (sealed, context) = read.sealed()?;
    let mut text = vec![0; sealed.ct.len()];
    let subkey = Subkey::derive(&input.period, &context.publisher);
    let opened = match read.unseal(&subkey, &mut text) {
        Err(OpenError::OtherScheme) => read.unseal_otherwise(&input.period, &mut text),
        opened => opened,
    };
    let opened = opened.ok().map(<[u8]>::to_vec);
    let short = &mut text[1..];
    let small = match read.unseal(&subkey, short) {
        Err(OpenError::OtherScheme) => read.unseal_otherwise(&input.period, short),
        small => small,
    };
    let needed = sealed.ct.len();
    assert_eq!(small, Err(OpenError::TooSmall { needed }));
    opened
}

/// Checks the encoding of key requests and answers.
fn key_codec(input: &Input<'_>) {
    let prefix = core::str::from_utf8(input.text).unwrap_or(TOPIC);
    let change = |bytes: &[u8]| {
        let mut changed = bytes.to_vec();
        changed[usize::from(input.flip) * bytes.len() / 256] ^= 1 << (input.other % 8);
        changed
    };
    let which = match input.flip % 2 {
        0 => KeySelector::Current,
        _ => KeySelector::One(input.context.key_id),
    };
    let mut question = Vec::new();
    write_question(which, prefix, &mut question);
    assert_eq!(read_question(&question), Ok((which, prefix)));
    let changed = change(&question);
    assert_ne!(read_question(&changed), Ok((which, prefix)));

    // `accept_until` must also stay below 2^53.
    let (from, until) = (
        input.context.published_at,
        WallMs::new(input.context.seq / 2),
    );
    let period = || KeyPeriod::new(input.context.key_id, input.secret, from, until);
    let policy = SealPolicy::ALL[usize::from(input.other) % 3];
    let written = |answer: &KeyPeriods| {
        let mut bytes = Vec::new();
        write_answer(answer.policy, prefix, &answer.periods, &mut bytes);
        bytes
    };
    let periods = (0..input.flip % 4).map(|_| period()).collect();
    let answer = written(&KeyPeriods { policy, periods });
    let read = KeyPeriods::read(&answer, prefix);
    assert_eq!(read.is_ok(), (1..=2).contains(&(input.flip % 4)));
    if let Ok(read) = read {
        assert_eq!(written(&read), answer);
        if let Ok(read) = KeyPeriods::read(&change(&answer), prefix) {
            assert_ne!(written(&read), answer, "a changed bit does not show");
        }
    }
}

fn take<const N: usize>(data: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = data.split_first_chunk()?;
    *data = rest;
    Some(*first)
}
