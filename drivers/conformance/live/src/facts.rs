//! The publications that the cases send.

use std::ops::RangeInclusive;

use tidings::crypto::{Profile, SecretKey};
use tidings::wire::{BatchTree, Body, Draft, Sealed, to_payload};
use tidings::{PublicationHash, RealmId, WallMs};

use crate::system;
use crate::wait::Checked;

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
pub(crate) struct Facts {
    key: SecretKey,
    pub(crate) topic: String,
    published_at: u64,
    pub(crate) epoch: u64,
}

impl Facts {
    pub(crate) fn new(key: SecretKey, topic: String) -> Self {
        let published_at = system::now();
        Self {
            key,
            topic,
            published_at,
            epoch: published_at * 1000,
        }
    }

    pub(crate) fn genuine(&self, seq: u64) -> Checked<Vec<u8>> {
        sign(&self.draft(seq, &to_payload(&text(seq))?), &self.key)
    }

    /// A genuine publication, sealed under a key that nobody has.
    pub(crate) fn sealed(&self, seq: u64) -> Checked<Vec<u8>> {
        let mut draft = self.draft(seq, &[]);
        draft.body = Body::Sealed(Sealed {
            ct: &[1; 24],
            nonce: &[2; 12],
            key_id: &[3; 8],
            scheme: 2,
        });
        sign(&draft, &self.key)
    }

    /// The time at which the facts of [`Self::historic`] were published.
    pub(crate) fn yesterday(&self) -> WallMs {
        WallMs::new(self.published_at.saturating_sub(DAY_MS))
    }

    /// A genuine publication that has expired.
    pub(crate) fn historic(&self, seq: u64) -> Checked<Vec<u8>> {
        let payload = to_payload(&text(seq))?;
        let mut draft = self.draft(seq, &payload);
        draft.published_at = self.yesterday();
        sign(&draft, &self.key)
    }

    /// Genuine publications under one batch signature.
    pub(crate) fn batch(&self, numbers: RangeInclusive<u64>) -> Checked<Vec<Vec<u8>>> {
        let mut members = Vec::new();
        for seq in numbers {
            let (payload, tbs) = (to_payload(&text(seq))?, members.push_mut(Vec::new()));
            self.draft(seq, &payload).encode_tbs(Profile::ED25519, tbs);
        }
        let tree = BatchTree::new(members.iter().map(|tbs| PublicationHash::of_tbs(tbs)));
        let signed = tree
            .ok_or("a batch has 2 to 128 members")?
            .sign(&self.key)?;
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
                // The signature is the last 64 bytes of an object.
                let (forged, genuine) = (sign(&draft, &self.key)?, self.genuine(seq)?);
                return Ok([&forged[..forged.len() - 64], &genuine[genuine.len() - 64..]].concat());
            }
            Flaw::WrongKey => return sign(&draft, &SecretKey::from_seed([1; 32])),
            Flaw::Expired => draft.published_at = draft.published_at.saturating_sub(DAY_MS),
            Flaw::NotYetValid => draft.published_at = draft.published_at.saturating_add(DAY_MS),
            Flaw::OtherTopic => draft.topic = "conformance/other",
            Flaw::OtherRealm => draft.realm = other_realm(),
        }
        sign(&draft, &self.key)
    }

    fn draft<'a>(&'a self, seq: u64, payload: &'a [u8]) -> Draft<'a> {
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

fn sign(draft: &Draft<'_>, key: &SecretKey) -> Checked<Vec<u8>> {
    let mut object = Vec::new();
    draft.sign(key, &mut object)?;
    Ok(object)
}
