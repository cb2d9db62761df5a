//! Genuine and altered members of several batches arrive in any order, alone or in runs.
//! Checks that:
//!
//! - exactly the unchanged objects verify, without a cache and with a cache in any state;
//! - a client or a station delivers each genuine publication once, whatever came before it.
//!
//! Input: the receiver, the sizes of two batches, then steps of five bytes.

#![no_main]

use std::collections::BTreeSet;

use libfuzzer_sys::fuzz_target;
use sha2::{Digest, Sha256, Sha384};
use tidings::crypto::PublicKey;
use tidings::internal::fakes::{FAKE_PROFILE, START, fake_signer};
use tidings::wire::cbor::Writer;
use tidings::wire::object::PUBLICATION_LABEL;
use tidings::wire::{
    BatchTree, Body, Draft, MAX_BATCH_OVERHEAD, Object, Publication, RootCache, RootSlot,
};
use tidings::{PublicationHash, Verification};
use tidings_fuzz::harness::receiver::{Receiver, TOPIC};
use tidings_fuzz::input::draft::{node, realm};

const PUBLISHER: u64 = 1;
/// The change that sends a run.
const RUN: u8 = 13;

fuzz_target!(|data: &[u8]| {
    let [mode, first, second, steps @ ..] = data else {
        return;
    };
    let mut receiver = match mode % 3 {
        0 => Receiver::client(Verification::Here),
        1 => Receiver::client(Verification::Asked),
        _ => Receiver::station(),
    };
    // All four hold the same publications. Another key signs the last, so it is not genuine.
    let sets = [
        batch(PUBLISHER, *first),
        batch(PUBLISHER, *second),
        singles(),
        batch(PUBLISHER + 1, *first),
    ];
    let pick = |set: u8, index: u8| {
        let set = &sets[usize::from(set % 4)];
        Object::parse(&set[usize::from(index) % set.len()]).unwrap()
    };
    let mut cache = RootCache::new(vec![RootSlot::EMPTY; usize::from(mode >> 6)]);
    let mut genuine = BTreeSet::new();
    for &[flags, index, change, a, b] in steps.as_chunks().0.iter().take(48) {
        let objects = match change % 16 {
            RUN => receiver.offer_run(&altered_run(&sets[usize::from(flags % 2)], index, a, b)),
            _ => {
                let bytes = alter(pick(flags, index), pick(a, b), change, a, b);
                receiver.offer(&bytes);
                vec![bytes]
            }
        };
        for bytes in objects {
            let set = sets.iter().position(|set| set.contains(&bytes));
            verify(&bytes, set.is_some(), &mut cache);
            if matches!(set, Some(0..3)) {
                genuine.insert(bytes);
            }
        }
        if change & 0x30 == 0 {
            receiver.exchange();
        }
        if flags & 4 != 0 {
            receiver.answer(usize::from(flags >> 3));
        }
    }
    let seq = |bytes: &Vec<u8>| Publication::open(bytes, FAKE_PROFILE).unwrap().0.seq;
    let mut missing: BTreeSet<u64> = genuine.iter().map(seq).collect();
    for bytes in receiver.finish() {
        assert!(genuine.contains(&bytes), "a forgery was delivered");
        assert!(missing.remove(&seq(&bytes)), "a copy was delivered");
    }
    assert!(missing.is_empty(), "{missing:?} were suppressed");
});

fn verify(bytes: &[u8], unchanged: bool, cache: &mut RootCache<Vec<RootSlot>>) {
    let object = Object::parse(bytes).unwrap();
    assert_eq!(
        object.verify(FAKE_PROFILE, PUBLICATION_LABEL).is_ok(),
        unchanged
    );
    let key = PublicKey::decode(FAKE_PROFILE, object.key.try_into().unwrap()).unwrap();
    let by_model = tidings_fuzz::decoders::batch::signed(object.tbs, object.signature).is_some_and(
        |(label, message)| key.verify(label, &message, object.signature.first_chunk().unwrap()),
    );
    assert_eq!(by_model, unchanged);
    let cached = Publication::parse(bytes, FAKE_PROFILE)
        .is_ok_and(|parsed| parsed.verify_cached(&key, &parsed.hash(), cache));
    assert_eq!(cached, unchanged);
}

/// Encodes up to eight members from the index `first` on. The bits of `carried` choose them.
fn altered_run(batch: &[Vec<u8>], first: u8, carried: u8, change: u8) -> Vec<u8> {
    let objects: Vec<_> = batch
        .iter()
        .map(|one| Object::parse(one).unwrap())
        .collect();
    let first = usize::from(first) % batch.len();
    let is_carried = |index: usize| {
        index
            .checked_sub(first)
            .is_some_and(|bit| bit < 8 && carried >> bit & 1 == 1)
    };
    let leaves = objects.iter().enumerate();
    let mut leaves: Vec<_> = leaves
        .map(|(index, one)| (one.tbs, is_carried(index)))
        .collect();
    let (other, mut foreign) = ((first + 1) % batch.len(), Vec::new());
    draft(200).encode_tbs(FAKE_PROFILE, &mut foreign);
    match change % 8 {
        1 => leaves[first].0 = &foreign,
        2 => _ = leaves.remove(first),
        3 => leaves.insert(first, leaves[first]),
        4 => leaves[other] = leaves[first],
        5 => leaves.swap(first, other),
        _ => {}
    }
    let count = if change & 8 == 0 {
        leaves.len()
    } else {
        batch.len()
    };
    let (key, signature) = (objects[0].key, &objects[0].signature[..64]);
    let mut run = tidings_fuzz::decoders::batch::run(key, signature, count, &leaves);
    if change % 8 == 6 {
        // The key stays, because the checks need a valid one.
        let at = 34 + (first * 251 + usize::from(change)) % (run.len() - 34);
        run[at] ^= 1;
    }
    run
}

fn alter(own: Object<'_>, other: Object<'_>, change: u8, a: u8, b: u8) -> Vec<u8> {
    let (mut key, mut tbs, mut signature) = (own.key, own.tbs.to_vec(), own.signature.to_vec());
    let (at, len) = (
        usize::from(a) + 256 * usize::from(change >> 7),
        signature.len(),
    );
    match change % 16 {
        1 => tbs[at % own.tbs.len()] ^= b,
        2 => signature[at % len] ^= b,
        3 if len > 64 => signature[64] = b,
        4 if len > 64 => signature[65] = b,
        5 => signature.resize(at, b),
        6 => key = other.key,
        7 => signature = other.signature.to_vec(),
        8 => signature[..64].copy_from_slice(&other.signature[..64]),
        9 => signature = [&own.signature[..64], &other.signature[64..]].concat(),
        10 if len > 64 => signature[66..].rotate_left(32),
        // Offers the leaf's parent as a leaf of the level above: its hash, or its preimage.
        11 | 12 if len > 64 => {
            let leaf = Sha256::digest([&[0], &Sha384::digest(&tbs)[..]].concat());
            tbs = [&[1], &leaf[..], &signature[66..98]].concat();
            if change % 16 == 12 {
                tbs = Sha256::digest(&tbs).to_vec();
            }
            let above = [signature[64] / 2, signature[65].div_ceil(2)];
            signature.splice(64..98, above);
        }
        _ => {}
    }
    let mut bytes = Vec::new();
    let w = &mut Writer::new(&mut bytes);
    w.map(3).text("key").bytes(key).text("tbs").bytes(&tbs);
    w.text("signature").bytes(&signature);
    bytes
}

fn batch(key: u64, size: u8) -> Vec<Vec<u8>> {
    let mut contents = vec![Vec::new(); 2 + usize::from(size % 127)];
    for (index, tbs) in contents.iter_mut().enumerate() {
        draft(index).encode_tbs(FAKE_PROFILE, tbs);
    }
    let tree = BatchTree::new(contents.iter().map(|tbs| PublicationHash::of_tbs(tbs)));
    let signed = tree.unwrap().sign(&fake_signer(key)).unwrap();
    let mut objects = vec![Vec::new(); contents.len()];
    for (index, object) in objects.iter_mut().enumerate() {
        signed.write_object(index, &contents[index], object);
        assert!(object.len() <= draft(index).object_len(FAKE_PROFILE) + MAX_BATCH_OVERHEAD);
    }
    objects
}

fn singles() -> Vec<Vec<u8>> {
    let mut objects = vec![Vec::new(); 4];
    for (index, object) in objects.iter_mut().enumerate() {
        draft(index).sign(&fake_signer(PUBLISHER), object).unwrap();
    }
    objects
}

fn draft(index: usize) -> Draft<'static> {
    Draft {
        realm: realm(),
        topic: TOPIC,
        publisher: node(PUBLISHER),
        epoch: Some(START.as_millis() * 1000),
        seq: 1 + index as u64,
        published_at: START,
        ttl_ms: None,
        one: false,
        body: Body::Payload(&[0]),
    }
}
