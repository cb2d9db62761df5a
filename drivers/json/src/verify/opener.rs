//! Decrypts sealed payloads, and applies a group's policy to unsealed ones.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use tidings::crypto::{OpenError, Subkey};
use tidings::keyring::KeyPeriod;
use tidings::wire::{Body, Publication};
use tidings::{RealmId, WallMs};

/// The most cached keys. At this number the cache starts again.
const MAX_KEYS: usize = 4096;

/// The keys of sealed groups, at any time in the past.
pub trait GroupKeys: Send {
    /// The key period with this `id`, for a fact that was published on `topic` at `published_at`.
    fn period(
        &self,
        realm: RealmId,
        topic: &str,
        id: [u8; 8],
        published_at: WallMs,
    ) -> Option<KeyPeriod>;

    /// Whether `topic` lies in a group that accepts only sealed facts.
    fn requires_seal(&self, realm: RealmId, topic: &str) -> bool;
}

#[derive(Default)]
pub(super) struct Opener {
    keys: Option<Box<dyn GroupKeys>>,
    periods: BTreeMap<(RealmId, String, [u8; 8]), KeyPeriod>,
    plaintext: Vec<u8>,
}

impl Opener {
    pub(super) fn new(keys: impl GroupKeys + 'static) -> Self {
        Self {
            keys: Some(Box::new(keys)),
            ..Self::default()
        }
    }

    /// The payload of a verified publication.
    pub(super) fn payload<'a>(
        &'a mut self,
        publication: &Publication<'a>,
    ) -> Result<&'a [u8], String> {
        let (realm, topic, keys) = (publication.realm, publication.topic, self.keys.as_ref());
        let sealed = match publication.body {
            Body::Sealed(sealed) => sealed,
            Body::Payload(payload)
                if !keys.is_some_and(|keys| keys.requires_seal(realm, topic)) =>
            {
                return Ok(payload);
            }
            _ => return Err("it is not sealed, although its group requires that".into()),
        };
        let keys = keys.ok_or("it is sealed. give the keys of its group, with --keys FILE")?;
        if self.periods.len() == MAX_KEYS {
            self.periods.clear();
        }
        let period = match self
            .periods
            .entry((realm, topic.to_owned(), *sealed.key_id))
        {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(slot) => slot.insert(
                keys.period(realm, topic, *sealed.key_id, publication.published_at)
                    .ok_or("it is sealed with another key. give the keys of its group and time")?,
            ),
        };
        let (subkey, room) = (
            Subkey::derive(period.key(), &publication.publisher),
            &mut self.plaintext,
        );
        room.resize(sealed.ct.len(), 0);
        let length = match publication.unseal(&subkey, room).map(<[u8]>::len) {
            Err(OpenError::OtherScheme) => publication
                .unseal_otherwise(period.key(), room)
                .map(<[u8]>::len),
            opened => opened,
        };
        let length = length.map_err(|error| format!("its payload cannot be decrypted: {error}"))?;
        Ok(&room[..length])
    }
}
