//! Workloads whose instructions valgrind counts.
//!
//! Each workload does its set-up first and returns the closure to count. Closures leak their data,
//! so that drops are not counted. Warm-up uses unsigned publications, because signing under
//! valgrind takes minutes.

use std::fmt;
use std::hint::black_box;
use std::sync::Arc;

use tidings::crypto::{Profile, PublicKey, SecretKey, SignError, Signer};
use tidings::wire::object::PUBLICATION_LABEL;
use tidings::{PublicationHash, Verification};

use crate::fixtures::{Facts, Key, Keys, after, key, key_hash, resigned, signed_parts, view};
use crate::goals::attack::Attack;
use crate::goals::publish;
use crate::line::Line;
use crate::lookups::{LOOKUPS, LookupOrder, held_keys, verdicts};
use crate::reader::{Reader, Setup};

/// Events per workload, with and without Ed25519.
const FEW: usize = 32;
const MANY: usize = 256;
/// Seconds between reads. A longer interval reaches the steady state in fewer reads.
const PACE: u64 = 4;

/// The closure to count.
type Work = Box<dyn FnOnce()>;

/// One workload.
#[derive(Clone, Copy)]
pub struct Workload {
    /// The name for `--count`.
    pub name: &'static str,
    /// The number of events it processes.
    pub events: usize,
    make: fn() -> Work,
}

impl fmt::Debug for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl Workload {
    const fn new(name: &'static str, events: usize, make: fn() -> Work) -> Self {
        Self { name, events, make }
    }

    /// Runs the set-up and the counted closure.
    pub fn run(&self) {
        counted((self.make)());
    }
}

/// All workloads.
pub const WORKLOADS: [Workload; 17] = [
    Workload::new("new", FEW, || new_events(Verification::Here)),
    Workload::new("new-parts", FEW, new_parts),
    Workload::new("asked", MANY, || new_events(Verification::Asked)),
    Workload::new("asked-parts", MANY, asked_parts),
    Workload::new("copy", MANY, copies),
    Workload::new("hash", MANY, hashes),
    Workload::new("decode", MANY, decodes),
    Workload::new("publish", FEW, publishes),
    Workload::new("sign", FEW, signs),
    Workload::new("verdict", LOOKUPS, verdicts),
    Workload::new("key", LOOKUPS, || held_keys(LookupOrder::One)),
    Workload::new("key-publishers", LOOKUPS, || {
        held_keys(LookupOrder::Publishers)
    }),
    Workload::new("key-periods", LOOKUPS, || held_keys(LookupOrder::Periods)),
    Workload::new("forged", FEW, forged),
    Workload::new("forged-verify", FEW, forged_verifications),
    Workload::new("unlisted", FEW, unlisted),
    Workload::new("no-lookup", FEW, lookups_exhausted),
];

/// The function whose calls are counted.
#[inline(never)]
pub fn counted(work: Work) {
    work();
    black_box(());
}

/// A signer that produces cheap, invalid signatures.
struct Unsigned([u8; 32]);

impl Signer for Unsigned {
    fn profile(&self) -> Profile {
        Profile::ED25519
    }

    fn public_key(&self) -> [u8; 32] {
        self.0
    }

    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
        let mut signature = [0u8; 64];
        for part in parts {
            // Mix in every byte, so that different publications get different signatures.
            for (at, byte) in part.iter().enumerate() {
                let mixed = signature[at % 61].rotate_left(3) ^ byte;
                signature[at % 61] = mixed.wrapping_add(at as u8);
            }
        }
        Ok(signature)
    }
}

fn unsigned() -> Facts {
    let keys = (100..116u8).map(|n| SecretKey::from_seed([n; 32]).public_key());
    Facts::from(keys.map(|key| Key::new(Arc::new(Unsigned(key)))).collect())
}

/// Returns a warmed-up node, its next publications and their arrival second.
fn settled(verification: Verification, count: usize) -> (Reader, Vec<Vec<u8>>, u64) {
    let mut reader = Reader::new(Setup {
        verification,
        ..Setup::default()
    });
    let mut facts = match verification {
        Verification::Asked => unsigned(),
        _ => Facts::new(Keys::Real),
    };
    let second = match verification {
        Verification::Asked => reader.settle_every(PACE, &mut facts),
        _ => {
            // Cache every key and open every lane.
            let known = facts.many(after(0), 32);
            for mut read in reader.reads(&known) {
                reader.read(after(0), &mut read);
            }
            1
        }
    };
    let objects = facts.many(after(second), count);
    (reader, objects, second)
}

fn reading(mut reader: Reader, objects: &[Vec<u8>], second: u64, pace: u64) -> Work {
    let mut reads = reader.reads(objects);
    let facts = reader.taken.facts;
    let all = if pace > 0 { objects.len() } else { 0 };
    Box::new(move || {
        for (at, read) in reads.iter_mut().enumerate() {
            reader.read(after(second + at as u64 * pace), read);
        }
        assert_eq!(reader.taken.facts, facts + all);
        std::mem::forget((reader, reads));
    })
}

fn new_events(verification: Verification) -> Work {
    let count = match verification {
        Verification::Asked => MANY,
        _ => FEW,
    };
    let (reader, objects, second) = settled(verification, count);
    reading(reader, &objects, second, PACE)
}

fn copies() -> Work {
    let (mut reader, objects, mut second) = settled(Verification::Asked, MANY);
    for mut read in reader.reads(&objects) {
        // Keep expiries in step with insertions.
        second += PACE;
        reader.read(after(second), &mut read);
    }
    let copies: Vec<_> = objects.iter().map(|object| resigned(object)).collect();
    reading(reader, &copies, second, 0)
}

fn forged() -> Work {
    let mut attack = Attack::with_strangers(FEW);
    let objects = attack.forged(FEW);
    reading(attack.open, &objects, 0, 0)
}

fn forged_verifications() -> Work {
    let objects = Attack::with_strangers(FEW).forged(FEW).leak();
    let views: Vec<_> = objects.iter().map(|object| view(object)).collect();
    let keys: Vec<_> = views
        .iter()
        .map(|view| PublicKey::decode(Profile::ED25519, view.key).expect("a valid key"))
        .collect();
    Box::new(move || {
        for (view, key) in views.iter().zip(&keys) {
            assert!(!view.verify(key));
        }
        std::mem::forget((views, keys));
    })
}

fn unlisted() -> Work {
    let attack = Attack::with_strangers(FEW);
    reading(attack.closed, &attack.strangers, 0, 0)
}

fn lookups_exhausted() -> Work {
    let attack = Attack::with_strangers(FEW);
    reading(attack.spent, &attack.strangers, 0, 0)
}

fn new_parts() -> Work {
    let objects = Facts::new(Keys::Real).many(after(0), FEW);
    let decode = |object: &Vec<u8>| PublicKey::decode(Profile::ED25519, view(object).key);
    let keys: Vec<PublicKey> = objects.iter().flat_map(decode).collect();
    Box::new(move || {
        for (object, key) in objects.iter().zip(&keys) {
            let view = view(black_box(object));
            black_box(PublicationHash::of_tbs(view.tbs));
            assert!(key.verify(PUBLICATION_LABEL, view.tbs, view.signature));
        }
        std::mem::forget(objects);
    })
}

fn asked_parts() -> Work {
    let objects = unsigned().many(after(0), MANY);
    Box::new(move || {
        for object in &objects {
            let view = view(black_box(object));
            black_box(PublicationHash::of_tbs(view.tbs));
        }
        std::mem::forget(objects);
    })
}

fn hashes() -> Work {
    let objects = unsigned().many(after(0), MANY);
    let all: Vec<Vec<u8>> = objects
        .iter()
        .map(|object| view(object).tbs.to_vec())
        .collect();
    Box::new(move || {
        for tbs in &all {
            black_box(PublicationHash::of_tbs(black_box(tbs)));
        }
        std::mem::forget(all);
    })
}

fn decodes() -> Work {
    let objects = unsigned().many(after(0), MANY);
    Box::new(move || {
        for object in &objects {
            black_box(view(black_box(object)));
        }
        std::mem::forget(objects);
    })
}

fn publishes() -> Work {
    let mut publish = publish::Publish::new();
    Box::new(move || publish.sign_next(FEW))
}

fn signs() -> Work {
    let (signer, object) = (key(4), Facts::from(vec![key(4)]).next(after(0)));
    let hash = key_hash(&signer);
    Box::new(move || {
        let tbs = view(&object).tbs;
        for _ in 0..FEW {
            black_box(signer.sign(&signed_parts(&hash, black_box(tbs)))).expect("a key");
        }
    })
}

/// Builds the table lines from per-event counts in the order of [`WORKLOADS`].
pub fn lines(counts: [f64; WORKLOADS.len()]) -> Vec<Line> {
    let [
        new,
        parts,
        asked,
        asked_parts,
        copy,
        hash,
        decode,
        publish,
        sign,
        verdict,
        key,
        key_publishers,
        key_periods,
        forged,
        verify,
        unlisted,
        no_lookup,
    ] = counts;
    let count = |goal, what, count, wanted| {
        Line::count(goal, what, (count, "instructions"), wanted).with_instructions(count)
    };
    let ratio = |goal, what, counts: [f64; 2], wanted| {
        Line::times(goal, what, counts, wanted).with_instructions(counts[0])
    };
    vec![
        ratio(
            1,
            "I: new event, verified, vs its parts",
            [new, parts],
            1.03,
        ),
        count(
            2,
            "I: new event, verified elsewhere, beyond hash and decode",
            asked - asked_parts,
            1500.0,
        ),
        count(
            3,
            "I: duplicate by hash, beyond the hash",
            copy - hash,
            400.0,
        ),
        count(5, "I: one strict decode", decode, 1500.0),
        ratio(
            6,
            "I: encode and sign, vs the signature",
            [publish, sign],
            1.03,
        ),
        count(7, "I: key lookup, one publisher", key, 100.0),
        count(7, "I: key lookup, 256 publishers", key_publishers, 100.0),
        count(
            7,
            "I: key lookup, 256 publishers, two periods",
            key_periods,
            100.0,
        ),
        Line::shown(
            19,
            "I: verdict lookup, 256 publishers",
            format!("{verdict:.0} instructions"),
        )
        .with_instructions(verdict),
        // The hash takes a larger share of instructions than of time, about 5 % on its own.
        ratio(
            19,
            "I: forged fact, vs its hash and verification",
            [forged, hash + verify],
            1.05,
        ),
        ratio(
            19,
            "I: unlisted publisher, vs a verification",
            [unlisted, verify],
            0.1,
        ),
        ratio(
            19,
            "I: lookups exhausted, vs a verification",
            [no_lookup, verify],
            0.1,
        ),
    ]
}
