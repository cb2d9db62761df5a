//! Workloads whose instructions valgrind counts.
//!
//! Each workload does its set-up first and returns the closure to count. Closures leak their data,
//! so that drops are not counted. Warm-up uses unsigned publications, because signing under
//! valgrind takes minutes.

use std::hint::black_box;

use tidings::crypto::{Profile, PublicKey, Seal, SecretKey, SignError, Signer, Subkey};
use tidings::record::{RecordDraft, Statement, Subject, Term, key_id};
use tidings::tls::NodeKey;
use tidings::wire::{Draft, MAX_BATCH};
use tidings::{AccessRules, Admission, Batches, PublicationHash, StationConfig, Verification};
use tidings_benches::attack::{Victim, strangers};
use tidings_benches::fan_out::FanOut;
use tidings_benches::fixtures::{
    Facts, Key, START, TOPIC, after, batched, draft, key, payload, period, realm, resigned, view,
};
use tidings_benches::reader::{PER_READ, Reader, Setup};
use tidings_sim::fake_signer;

use crate::Work;
use crate::turns::turns;

/// Events per workload, with and without Ed25519.
const FEW: usize = 32;
const MANY: usize = 256;
/// Seconds between reads. A longer interval reaches the steady state in fewer reads.
const PACE: u64 = 4;

/// A name, the number of events, and the set-up.
pub(crate) type Workload = (&'static str, usize, fn() -> Work);

pub(crate) const WORKLOADS: [Workload; 22] = [
    ("new", FEW, || new_events(Verification::Here)),
    ("verified-elsewhere", MANY, || {
        new_events(Verification::Asked)
    }),
    ("committed", MANY, committed),
    ("decode-and-hash", MANY, decodes_and_hashes),
    ("copy", MANY, copies),
    ("run", MAX_BATCH, || run_after(0)),
    ("copy-of-run", MAX_BATCH, || run_after(1)),
    ("sealed-run", MAX_BATCH, sealed_run),
    ("hash", MANY, hashes),
    ("decode", MANY, decodes),
    ("sign", FEW, || signs(key(4))),
    ("sign-in-driver", FEW, || {
        signs(NodeKey::new(SecretKey::from_seed([4; 32])))
    }),
    ("seal", MANY, seals),
    ("unseal", MANY, unseals),
    ("forged", FEW, forged),
    ("verify", FEW, forged_verifications),
    ("unlisted", FEW, || {
        unwanted(Victim::with_list(Verification::Here))
    }),
    ("no-lookups", FEW, || {
        unwanted(Victim::without_lookups(Verification::Here))
    }),
    ("own", PER_READ, || own_topic(0)),
    ("own-after-300", PER_READ, || own_topic(300)),
    ("turn-among-50", MANY, || turns(MANY, 50, fake_signer)),
    ("turn-among-5000", MANY, || turns(MANY, 5000, fake_signer)),
];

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
    Facts::from(keys.map(|key| Key::new(Unsigned(key))).collect())
}

/// Returns a warmed-up node, its next publications and their arrival second.
fn settled(verification: Verification, count: usize) -> (Reader, Vec<Vec<u8>>, u64) {
    let mut reader = Reader::new(Setup {
        verification,
        ..Setup::default()
    });
    let mut facts = match verification {
        Verification::Asked => unsigned(),
        _ => Facts::default(),
    };
    let second = match verification {
        Verification::Asked => reader.settle(PACE, &mut facts),
        _ => {
            // Cache every key and open every lane.
            reader.receive(after(0), &facts.many(after(0), 32));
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

/// As `verified-elsewhere`, for a reader that commits every fact.
fn committed() -> Work {
    let mut reader = Reader::new(Setup {
        verification: Verification::Asked,
        commits: true,
        ..Setup::default()
    });
    let mut facts = unsigned();
    let second = reader.settle(PACE, &mut facts);
    reading(reader, &facts.many(after(second), MANY), second, PACE)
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

/// Reads a full batch as one run, of which the node has had this many copies before.
fn run_after(copies: usize) -> Work {
    let mut reader = Reader::new(Setup {
        batches: Batches::Accept,
        ..Setup::default()
    });
    let objects = Facts::from(vec![key(4)]).many(after(0), MAX_BATCH);
    let batch = batched(&key(4), &objects);
    for _ in 0..copies {
        let mut read = reader.run(&batch);
        reader.read(after(0), &mut read);
    }
    let mut read = reader.run(&batch);
    Box::new(move || {
        reader.read(after(0), &mut read);
        assert_eq!((reader.taken.facts, read.len()), (MAX_BATCH, 0));
        std::mem::forget((reader, read, batch));
    })
}

/// Reads the second sealed batch of a publisher, whose subkey the node then has.
fn sealed_run() -> Work {
    let mut reader = Reader::new(Setup {
        batches: Batches::Accept,
        has_group: true,
        ..Setup::default()
    });
    let (signer, seal, payload) = (key(4), seal(), payload(9));
    let sealed = |seq| {
        let (draft, mut object) = (draft(&signer, after(0), &payload), Vec::new());
        let signed = Draft { seq, ..draft }.sign_sealed(&signer, &seal, &mut object);
        signed.map(|()| object).expect("a key in memory")
    };
    let objects = Vec::from_iter((1..=2 * MAX_BATCH as u64).map(sealed));
    let (first, second) = objects.split_at(MAX_BATCH);
    let mut read = reader.run(&batched(&signer, first));
    reader.read(after(0), &mut read);
    let mut read = reader.run(&batched(&signer, second));
    Box::new(move || {
        reader.read(after(0), &mut read);
        assert_eq!(reader.taken.facts, 2 * MAX_BATCH);
        std::mem::forget((reader, read));
    })
}

fn forged() -> Work {
    let mut victim = Victim::open(Verification::Here);
    let objects = victim.forgeries(FEW);
    reading(victim.reader, &objects, 0, 0)
}

fn forged_verifications() -> Work {
    let objects = Victim::open(Verification::Here).forgeries(FEW).leak();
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

fn unwanted(victim: Victim) -> Work {
    reading(victim.reader, &strangers(TOPIC, FEW), 0, 0)
}

/// A station admits publications under `own`, from a member whose name has had former holders. Half
/// of those were revoked, and half were guests. The signatures are fake, because a verification
/// would hide the cost of the permission.
fn own_topic(former_holders: u64) -> Work {
    const HOUR_MS: u64 = 3_600_000;
    let key = |number| Key::new(fake_signer(number));
    let sign = |statement, life_ms| {
        let mut draft = RecordDraft::new(realm(), statement, START.saturating_sub(2 * HOUR_MS));
        draft.expires_at = draft.issued_at.saturating_add(life_ms);
        draft.sign(&key(0)).expect("a valid record")
    };
    let mut records = Vec::new();
    for number in (5000..5000 + former_holders).chain([2]) {
        let node = key(number).node_id();
        let mut term = Term::new(node);
        term.name = Some("app".into());
        records.push(sign(Statement::Term(term), 3 * HOUR_MS));
        records.push(match number {
            2 => sign(Statement::Member { node }, 3 * HOUR_MS),
            _ if number % 2 == 0 => sign(Statement::Member { node }, HOUR_MS),
            _ => sign(Statement::Tombstone(Subject::Member(node)), 0),
        });
    }
    let rules = AccessRules::default()
        .trust(realm(), key_id(&key(0)))
        .may_publish(realm(), "bench/acme/*/**", Admission::Own);
    let config = StationConfig::new(key(1)).rules(rules);
    let mut station = FanOut::with_config(config.stored_records(records), 1, key);
    let mut read = station.next_read();
    station.publish(&mut read);
    let mut read = station.next_read();
    Box::new(move || {
        station.publish(&mut read);
        std::mem::forget((station, read));
    })
}

fn decodes_and_hashes() -> Work {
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

fn signs(signer: impl Signer + 'static) -> Work {
    let mut draft = draft(&key(4), after(0), payload(9).to_vec().leak());
    let mut object = Vec::with_capacity(1024);
    Box::new(move || {
        for _ in 0..FEW {
            draft.seq += 1;
            object.clear();
            assert!(black_box(&draft).sign(&signer, &mut object).is_ok());
        }
    })
}

fn seal() -> Seal<'static> {
    let period = period();
    Seal {
        key_id: *period.key().id(),
        subkey: Box::leak(Box::new(Subkey::derive(period.key(), &key(4).node_id()))),
        entropy: [5; 32],
    }
}

fn seals() -> Work {
    let (seal, mut tbs) = (seal(), Vec::with_capacity(1024));
    let mut draft = draft(&key(4), after(0), payload(9).to_vec().leak());
    Box::new(move || {
        for _ in 0..MANY {
            draft.seq += 1;
            tbs.clear();
            let sealed = black_box(&draft).encode_sealed_tbs(Profile::ED25519, &seal, &mut tbs);
            assert!(sealed.is_ok());
        }
    })
}

fn unseals() -> Work {
    let (seal, mut object) = (seal(), Vec::new());
    let draft = draft(&key(4), after(0), payload(9).to_vec().leak());
    assert!(draft.sign_sealed(&key(4), &seal, &mut object).is_ok());
    let (view, mut text) = (view(object.leak()), [0; 1024]);
    Box::new(move || {
        for _ in 0..MANY {
            assert!(black_box(&view).unseal(seal.subkey, &mut text).is_ok());
        }
    })
}
