//! Decrypts the sealed (encrypted) payloads in an exported file of messages, so that the verifier
//! can compare them with the printed ones. It also refuses an unencrypted message if its topic
//! belongs to a group that requires encryption.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use tidings::crypto::{OpenError, Subkey};
use tidings::keyring::KeyPeriod;
use tidings::wire::{Body, Publication};
use tidings::{RealmId, WallMs};

use super::error::VerifyError;
use super::lookups::Lookups;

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

    /// The payload of the verified publication on `line`.
    pub(super) fn payload<'a, L: Lookups>(
        &'a mut self,
        line: u64,
        publication: &Publication<'a>,
        lookups: &mut L,
    ) -> Result<&'a [u8], L::Error> {
        let (realm, topic, keys) = (publication.realm, publication.topic, self.keys.as_ref());
        let sealed = match publication.body {
            Body::Sealed(sealed) => sealed,
            Body::Payload(payload)
                if !keys.is_some_and(|keys| keys.requires_seal(realm, topic))
                    && !lookups.requires_seal(realm, topic)? =>
            {
                return Ok(payload);
            }
            _ => {
                let why = "it is not sealed, although its group requires that";
                return Err(VerifyError::at(line, why).into());
            }
        };
        if self.periods.len() == MAX_KEYS {
            self.periods.clear();
        }
        let id = *sealed.key_id;
        let period = match self.periods.entry((realm, topic.to_owned(), id)) {
            Entry::Occupied(known) => Some(&*known.into_mut()),
            Entry::Vacant(slot) => keys
                .and_then(|keys| keys.period(realm, topic, id, publication.published_at))
                .map(|period| &*slot.insert(period)),
        };
        let subkey = match period {
            Some(period) => Subkey::derive(period.key(), &publication.publisher),
            None => lookups.subkey(line, publication)?.ok_or_else(|| {
                let why = match keys {
                    Some(_) => "it is sealed with another key. give the keys of its group and time",
                    None => "it is sealed. give the keys of its group, with --keys FILE, or with --config FILE if a distributor has them",
                };
                VerifyError::at(line, why)
            })?,
        };
        let room = &mut self.plaintext;
        room.resize(sealed.ct.len(), 0);
        let length = match (publication.unseal(&subkey, room).map(<[u8]>::len), period) {
            (Err(OpenError::OtherScheme), Some(period)) => publication
                .unseal_otherwise(period.key(), room)
                .map(<[u8]>::len),
            (opened, _) => opened,
        };
        let length = length.map_err(|error| {
            VerifyError::at(line, format!("its payload cannot be decrypted: {error}"))
        })?;
        lookups.opened(publication, subkey)?;
        Ok(&room[..length])
    }
}
