//! Builds the signed publications, or *facts*, that the conformance cases send to the
//! implementation under test.
//!
//! Besides genuine ones, it builds encrypted, batch-signed and expired ones, and ones with a
//! deliberate `Flaw` that a receiver must reject.

use std::ops::RangeInclusive;
use std::rc::Rc;

use tidings::crypto::{Profile, SecretKey, Signer};
use tidings::wire::object::{sign_tbs, write_object};
use tidings::wire::{BatchTree, Body, Draft, Sealed, to_payload};
use tidings::{PublicationHash, RealmId, WallMs};

use crate::wait::Checked;
use crate::{raw, system};

pub(crate) const MINUTE_MS: u64 = 60_000;
pub(crate) const DAY_MS: u64 = 86_400_000;

pub(crate) fn realm() -> RealmId {
    RealmId::of_name("conformance")
}

/// The realm of [`Flaw::OtherRealm`].
pub(crate) fn other_realm() -> RealmId {
    RealmId::of_name("conformance-other")
}

/// The payload of the genuine publication `seq`.
pub(crate) fn text(seq: u64) -> String {
    format!("fact {seq}")
}

/// A way in which a publication is unfit for delivery.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Flaw {
    /// The payload differs from the one that was signed.
    Altered,
    /// Another key signed in the publisher's name.
    WrongKey,
    Expired,
    NotYetValid,
    OtherTopic,
    OtherRealm,
}

/// One publisher's sequence. The same number always gives the same bytes.
#[derive(Clone)]
pub(crate) struct Facts {
    key: Rc<SecretKey>,
    pub(crate) topic: String,
    pub(crate) published_at: u64,
    pub(crate) epoch: u64,
}

impl Facts {
    pub(crate) fn new(key: SecretKey, topic: String) -> Self {
        let published_at = system::now();
        Self {
            key: Rc::new(key),
            topic,
            published_at,
            epoch: published_at * 1000,
        }
    }

    /// The same topic, epoch and dates under a new key.
    pub(crate) fn of_another_publisher(&self) -> Checked<Self> {
        let key = Rc::new(system::key()?);
        Ok(Self {
            key,
            ..self.clone()
        })
    }

    pub(crate) fn genuine(&self, seq: u64) -> Checked<Vec<u8>> {
        self.changed(seq, |_| {})
    }

    pub(crate) fn anycast(&self, seq: u64) -> Checked<Vec<u8>> {
        self.changed(seq, |draft| draft.one = true)
    }

    /// A publication that is changed before it is signed.
    pub(crate) fn changed(
        &self,
        seq: u64,
        change: impl FnOnce(&mut Draft<'_>),
    ) -> Checked<Vec<u8>> {
        self.with_payload(seq, &raw::text(&text(seq)), change)
    }

    /// Like [`Self::changed`], with an encoded payload.
    pub(crate) fn with_payload(
        &self,
        seq: u64,
        payload: &[u8],
        change: impl FnOnce(&mut Draft<'_>),
    ) -> Checked<Vec<u8>> {
        let mut draft = self.draft(seq, payload);
        change(&mut draft);
        self.sign(&draft)
    }

    /// A genuine publication, sealed under a key that nobody has.
    pub(crate) fn sealed(&self, seq: u64) -> Checked<Vec<u8>> {
        self.sealed_with(seq, 2, 24)
    }

    /// Like [`Self::sealed`], with a ciphertext of this length.
    pub(crate) fn sealed_with(&self, seq: u64, scheme: u8, length: usize) -> Checked<Vec<u8>> {
        let (ct, mut draft) = (vec![1; length], self.draft(seq, &[]));
        draft.body = Body::Sealed(Sealed {
            ct: &ct,
            nonce: &[2; 12],
            key_id: &[3; 8],
            scheme,
        });
        self.sign(&draft)
    }

    /// The time at which the facts of [`Self::historic`] were published.
    pub(crate) fn yesterday(&self) -> WallMs {
        WallMs::new(self.published_at.saturating_sub(DAY_MS))
    }

    /// A genuine publication that has expired.
    pub(crate) fn historic(&self, seq: u64) -> Checked<Vec<u8>> {
        self.changed(seq, |draft| draft.published_at = self.yesterday())
    }

    /// The `tbs` of a publication with this text, or else with the genuine one.
    pub(crate) fn tbs(&self, seq: u64, payload: Option<&str>) -> Vec<u8> {
        let (genuine, mut tbs) = (text(seq), Vec::new());
        let payload = raw::text(payload.unwrap_or(&genuine));
        self.draft(seq, &payload)
            .encode_tbs(Profile::ED25519, &mut tbs);
        tbs
    }

    /// Signs any bytes.
    pub(crate) fn sign_tbs(&self, tbs: &[u8], label: &str) -> Checked<Vec<u8>> {
        let (key, mut object) = (Signer::public_key(&*self.key), Vec::new());
        write_object(
            &mut object,
            &key,
            tbs,
            &sign_tbs(&*self.key, &key, label, tbs)?,
        );
        Ok(object)
    }

    /// Genuine publications under one batch signature.
    pub(crate) fn batch(&self, numbers: RangeInclusive<u64>) -> Checked<Vec<Vec<u8>>> {
        self.sign_batch(&Vec::from_iter(numbers.map(|seq| self.tbs(seq, None))))
    }

    pub(crate) fn sign_batch(&self, members: &[Vec<u8>]) -> Checked<Vec<Vec<u8>>> {
        let tree = BatchTree::new(members.iter().map(|tbs| PublicationHash::of_tbs(tbs)));
        let signed = tree
            .ok_or("a batch has 2 to 128 members")?
            .sign(&*self.key)?;
        let mut objects = Vec::new();
        for (index, tbs) in members.iter().enumerate() {
            signed.write_object(index, tbs, objects.push_mut(Vec::new()));
        }
        Ok(objects)
    }

    /// The payload names the flaw, so a report shows which one was delivered.
    pub(crate) fn flawed(&self, seq: u64, flaw: Flaw) -> Checked<Vec<u8>> {
        let payload = to_payload(&format!("{flaw:?}"))?;
        let mut draft = self.draft(seq, &payload);
        match flaw {
            Flaw::Altered => {
                return Ok(with_signature_of(&self.sign(&draft)?, &self.genuine(seq)?));
            }
            Flaw::WrongKey => return sign(&draft, &SecretKey::from_seed([1; 32])),
            Flaw::Expired => draft.published_at = draft.published_at.saturating_sub(DAY_MS),
            Flaw::NotYetValid => draft.published_at = draft.published_at.saturating_add(DAY_MS),
            Flaw::OtherTopic => draft.topic = "conformance/other",
            Flaw::OtherRealm => draft.realm = other_realm(),
        }
        sign(&draft, &self.key)
    }

    pub(crate) fn sign(&self, draft: &Draft<'_>) -> Checked<Vec<u8>> {
        sign(draft, &self.key)
    }

    pub(crate) fn draft<'a>(&'a self, seq: u64, payload: &'a [u8]) -> Draft<'a> {
        Draft {
            realm: realm(),
            topic: &self.topic,
            publisher: self.key.node_id(),
            epoch: Some(self.epoch),
            seq,
            published_at: WallMs::new(self.published_at),
            ttl_ms: None,
            one: false,
            body: Body::Payload(payload),
        }
    }
}

/// Replaces the signature of `object`, which is its last 64 bytes.
pub(crate) fn with_signature_of(object: &[u8], other: &[u8]) -> Vec<u8> {
    [&object[..object.len() - 64], &other[other.len() - 64..]].concat()
}

fn sign(draft: &Draft<'_>, key: &SecretKey) -> Checked<Vec<u8>> {
    let mut object = Vec::new();
    draft.sign(key, &mut object)?;
    Ok(object)
}
