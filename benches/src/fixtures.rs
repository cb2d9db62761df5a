//! Keys, clocks and signed publications for the benchmarks.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use tidings::crypto::{Profile, SecretKey, SignError, Signer};
use tidings::keyring::KeyPeriod;
use tidings::wire::{BatchTree, Body, Draft, Publication};
use tidings::{Instant, Now, RealmId, WallMs};

/// The default topic.
pub const TOPIC: &str = "bench/acme/app/readings/taken_v1";
/// The initial wall time.
pub const START: WallMs = WallMs::new(1_790_000_000_000);
/// The key numbers of the 16 default publishers.
pub(crate) const PUBLISHERS: Range<u64> = 100..116;

/// The realm of all publications.
pub fn realm() -> RealmId {
    RealmId::of_name("bench")
}

/// A shared signer of any profile.
#[derive(Clone)]
pub struct Key(Arc<dyn Signer + Sync>);

impl Key {
    /// Wraps a signer.
    pub fn new(signer: impl Signer + Sync + 'static) -> Self {
        Self(Arc::new(signer))
    }
}

impl Signer for Key {
    fn profile(&self) -> Profile {
        self.0.profile()
    }

    fn public_key(&self) -> [u8; 32] {
        self.0.public_key()
    }

    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
        self.0.sign(parts)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key")
    }
}

/// Derives Ed25519 key number `n`.
pub fn key(n: u64) -> Key {
    let mut seed = [0x6b; 32];
    seed[..8].copy_from_slice(&n.to_le_bytes());
    Key::new(SecretKey::from_seed(seed))
}

/// 256 bytes of payload: one byte string.
pub fn payload(fill: u8) -> [u8; 256] {
    let mut payload = [fill; 256];
    payload[..2].copy_from_slice(&[0x58, 0xfe]);
    payload
}

/// The first publication of `signer` on the default topic.
pub fn draft<'a>(signer: &Key, now: Now, payload: &'a [u8]) -> Draft<'a> {
    Draft {
        realm: realm(),
        topic: TOPIC,
        publisher: signer.node_id(),
        epoch: Some(START.as_millis() * 1000),
        seq: 1,
        published_at: now.wall,
        ttl_ms: Some(1),
        one: false,
        body: Body::Payload(payload),
    }
}

/// Both clocks, `seconds` after the start.
pub fn after(seconds: u64) -> Now {
    after_millis(seconds * 1000)
}

/// Both clocks, `millis` after the start.
pub fn after_millis(millis: u64) -> Now {
    Now::new(Instant::from_millis(millis), START.saturating_add(millis))
}

/// Signs one publication after another, each publisher's in order.
#[derive(Debug)]
pub struct Facts {
    keys: Vec<Key>,
    topic: &'static str,
    made: u64,
}

impl Default for Facts {
    /// From the default publishers in turn.
    fn default() -> Self {
        Self::from(PUBLISHERS.map(key).collect())
    }
}

impl Facts {
    /// From these publishers in turn.
    pub fn from(keys: Vec<Key>) -> Self {
        Self {
            keys,
            topic: TOPIC,
            made: 0,
        }
    }

    /// Sets the topic.
    #[must_use]
    pub fn on(mut self, topic: &'static str) -> Self {
        self.topic = topic;
        self
    }

    /// Signs the next publication.
    pub fn next(&mut self, now: Now) -> Vec<u8> {
        let turn = self.made / self.keys.len() as u64;
        let signer = &self.keys[self.made as usize % self.keys.len()];
        self.made += 1;
        let payload = payload(self.made as u8);
        let draft = Draft {
            topic: self.topic,
            seq: turn + 1,
            ..draft(signer, now, &payload)
        };
        let mut object = Vec::with_capacity(draft.object_len(signer.profile()));
        draft.sign(signer, &mut object).expect("a key in memory");
        object
    }

    /// Signs the next `count` publications.
    pub fn many(&mut self, now: Now, count: usize) -> Vec<Vec<u8>> {
        (0..count).map(|_| self.next(now)).collect()
    }
}

/// A group's key for the first 15 minutes.
pub fn period() -> KeyPeriod {
    KeyPeriod::new(*b"period 1", [3; 32], after(0).wall, after(900).wall)
}

/// Signs publications of `signer` again, as one batch.
pub fn batched(signer: &Key, objects: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let tree = BatchTree::new(objects.iter().map(|object| view(object).hash()));
    let batch = tree.expect("a valid size").sign(signer);
    let batch = batch.expect("a key in memory");
    let write = |(index, object): (usize, &Vec<u8>)| {
        let mut out = Vec::new();
        batch.write_object(index, view(object).tbs, &mut out);
        out
    };
    objects.iter().enumerate().map(write).collect()
}

/// Replaces the signature with an invalid one. The publication's hash stays the same.
pub fn resigned(object: &[u8]) -> Vec<u8> {
    signed_as(object, &[0x55; 64])
}

/// The same publication under this signature.
pub(crate) fn signed_as(object: &[u8], signature: &[u8; 64]) -> Vec<u8> {
    let mut object = object.to_vec();
    let end = object.len();
    object[end - 64..].copy_from_slice(signature);
    object
}

/// A view of an object this crate has signed.
pub fn view(object: &[u8]) -> Publication<'_> {
    Publication::parse(object, Profile::ED25519).expect("its own object")
}
