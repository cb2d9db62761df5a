//! Holds the keys of the one sealed (encrypted) group of topics that an embedded node can join, in
//! a `Keyring` with fixed arrays.
//!
//! The node asks here whether a topic belongs to the group, and has payloads decrypted. It does not
//! fetch keys itself: the keyring's requests reach the application as `Event::KeysWanted`. A
//! publication waits while its key is requested, and becomes `Notice::Unopened` if that fails.
//! Joining another group wipes the keys of the first.

use crate::code::{SealPolicy, UnopenedReason};
use crate::crypto::{SEAL_SCHEME, SubkeySlot};
use crate::keyring::{KeyLookup, Keyring, PeriodSlot, RequestSlot};
use crate::topic::is_under;
use crate::wire::{Body, Publication};
use crate::{Now, RealmId, Rng};

/// The previous, the current and the next key period.
const PERIODS: usize = 3;

pub(super) struct Group<'a> {
    /// The realm and the prefix, once the node has joined.
    scope: Option<(RealmId, &'a str)>,
    pub(super) keyring: Keyring<[PeriodSlot; PERIODS], [RequestSlot; 2], [SubkeySlot; 1]>,
}

impl<'a> Group<'a> {
    pub(super) fn new(rng: Rng) -> Self {
        let (periods, requests) = ([PeriodSlot::EMPTY; PERIODS], [RequestSlot::EMPTY; 2]);
        Self {
            scope: None,
            keyring: Keyring::new(periods, requests, [SubkeySlot::EMPTY], rng),
        }
    }

    pub(super) fn join(&mut self, realm: RealmId, prefix: &'a str) {
        if self.scope.replace((realm, prefix)) != Some((realm, prefix)) {
            self.keyring.leave();
        }
    }

    /// Handles due timers. The first request waits for the wall clock, which dates the keys.
    pub(super) fn advance(&mut self, now: Now) {
        if self.scope.is_some() && now.wall.as_millis() != 0 {
            self.keyring.join(now);
        }
    }

    pub(super) fn is_joined(&self) -> bool {
        self.scope.is_some()
    }

    pub(super) fn covers(&self, realm: RealmId, topic: &str) -> bool {
        self.scope
            .is_some_and(|(joined, prefix)| joined == realm && is_under(topic, prefix))
    }

    pub(super) fn lacks_seal(&self, publication: &Publication<'_>) -> bool {
        matches!(publication.body, Body::Payload(_))
            && self.covers(publication.realm, publication.topic)
            && self.keyring.policy() == Some(SealPolicy::Required)
    }

    /// Requests a publication's key if it is missing, even after an earlier request failed.
    pub(super) fn prefetch(&mut self, now: Now, publication: &Publication<'_>) {
        if let Some(id) = self.key_id(publication) {
            self.keyring.want(now, id, &publication.publisher);
        }
    }

    pub(super) fn awaits_key(&mut self, now: Now, publication: &Publication<'_>) -> bool {
        matches!(self.lookup(now, publication), KeyLookup::Waiting)
    }

    /// Returns the payload. A sealed one is decrypted into `text`.
    pub(super) fn open<'t>(
        &mut self,
        now: Now,
        publication: &Publication<'t>,
        text: &'t mut [u8],
    ) -> Result<&'t [u8], UnopenedReason> {
        let scheme = match publication.body {
            Body::Payload(payload) => return Ok(payload),
            Body::Sealed(sealed) => sealed.scheme,
        };
        let opened = match self.lookup(now, publication) {
            KeyLookup::Held { subkey, .. } if scheme == SEAL_SCHEME => {
                publication.unseal(subkey, text)
            }
            KeyLookup::Held { period, .. } => publication.unseal_otherwise(period, text),
            KeyLookup::Unopened(reason) => return Err(reason),
            KeyLookup::Waiting => return Err(UnopenedReason::UnknownPeriod),
        };
        opened.or(Err(UnopenedReason::TagInvalid))
    }

    fn lookup(&mut self, now: Now, publication: &Publication<'_>) -> KeyLookup<'_> {
        match self.key_id(publication) {
            Some(id) => self.keyring.lookup(now, id, &publication.publisher),
            None => KeyLookup::Unopened(UnopenedReason::NoGroup),
        }
    }

    /// The key id of a publication that is sealed for this group.
    fn key_id<'p>(&self, publication: &Publication<'p>) -> Option<&'p [u8; 8]> {
        let (sealed, _) = publication.sealed()?;
        self.covers(publication.realm, publication.topic)
            .then_some(sealed.key_id)
    }
}
