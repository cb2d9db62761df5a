//! `Delivery`, the verified publication that a subscriber's program receives.
//!
//! It keeps the bytes as they arrived, and its methods return parts of them. Cloning it for several
//! subscriptions therefore copies no payload.

use alloc::sync::Arc;
use core::ops::Range;

use crate::base::time::WallMs;
use crate::code::{ObjectFault, UnopenedReason};
use crate::crypto::{OpenError, PeriodKey, Profile, SEAL_TAG, SealContext, Subkey};
use crate::inbound::lane::Repeat;
use crate::record::Record;
use crate::wire::{self, Body, DecodeError, Freshness, PayloadError, Publication, Via};
use crate::{NodeId, PublicationHash, RealmId, StationRef};

/// A verified, wanted, readable publication. Cloning shares its bytes.
#[derive(Clone)]
pub struct Delivery {
    bytes: Arc<[u8]>,
    tbs: Range<u32>,
    topic: Range<u32>,
    /// The payload, or its ciphertext.
    body: Range<u32>,
    publisher: u32,
    realm: u32,
    epoch: u64,
    seq: u64,
    published_at: WallMs,
    expires_at: WallMs,
    has_epoch: bool,
    anycast: bool,
    /// Whether the publisher set a time to live.
    pub(crate) has_ttl: bool,
    pub(crate) historic: bool,
    pub(crate) is_batched: bool,
    via: Via,
    station: StationRef,
    pub(crate) late: bool,
    /// Set if its lane has taken another publication with this number.
    pub(crate) repeat: Option<Repeat>,
    /// The position in the subscription's queue. For a view, it is the offset in the station's log.
    pub(crate) place: u64,
    /// Set if the subscription belongs to a view.
    pub(crate) view_part: Option<ViewPart>,
    /// `None` if the publication is not sealed.
    seal: Option<SealState>,
    /// Present once it is opened: the plaintext, followed by unused space where the tag was.
    plaintext: Option<Arc<[u8]>>,
    /// Set if the publication arrived unsealed while its group's policy was unknown.
    pub(crate) policy_check: Option<PolicyCheck>,
    pub(crate) term: Option<Record>,
}

/// How a station has sent a publication to a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ViewPart {
    LastValue,
    Stream,
}

/// Whether a group's seal policy allows an unsealed publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PolicyCheck {
    /// The first keys, which bring the policy, have not arrived.
    Pending,
    Allowed,
    Refused,
    /// The request for the first keys has failed.
    Failed(UnopenedReason),
}

/// The decryption state of a sealed publication.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SealState {
    /// Not yet decrypted.
    Closed,
    Opened,
    /// Decryption failed, so the subscriber gets a notice instead.
    Unopened(UnopenedReason),
}

/// Returns the range of `outer` that its subslice `inner` occupies.
pub(crate) fn range_in(outer: &[u8], inner: &[u8]) -> Range<u32> {
    let start = (inner.as_ptr() as usize).wrapping_sub(outer.as_ptr() as usize) as u32;
    start..start + inner.len() as u32
}

impl Delivery {
    /// Copies the publication, because a slice would keep the whole read buffer alive.
    pub(crate) fn copied(publication: &Publication<'_>, via: Via, station: StationRef) -> Self {
        let (body, seal) = match publication.body {
            Body::Payload(payload) => (payload, None),
            Body::Sealed(sealed) => (sealed.ct, Some(SealState::Closed)),
        };
        let bytes = publication.bytes;
        let [realm, publisher] = publication.ids;
        Self {
            tbs: range_in(bytes, publication.tbs),
            topic: range_in(bytes, publication.topic.as_bytes()),
            body: range_in(bytes, body),
            publisher: range_in(bytes, publisher).start,
            realm: range_in(bytes, realm).start,
            epoch: publication.epoch.unwrap_or(0),
            seq: publication.seq,
            published_at: publication.published_at,
            expires_at: publication.expires_at(),
            has_epoch: publication.epoch.is_some(),
            anycast: publication.one,
            has_ttl: publication.ttl_ms.is_some(),
            historic: false,
            is_batched: publication.batch.is_some(),
            via,
            station,
            late: false,
            repeat: None,
            place: 0,
            view_part: None,
            seal,
            plaintext: None,
            policy_check: None,
            term: None,
            bytes: Arc::from(bytes),
        }
    }

    pub(crate) fn check_dates(&self, freshness: Freshness) -> Result<(), ObjectFault> {
        freshness.check(self.published_at, self.expires_at)
    }

    #[inline]
    pub(crate) fn has_outlived_ttl(&self, wall: WallMs) -> bool {
        Freshness::at(wall).has_outlived_ttl(self.has_ttl, self.expires_at)
    }

    fn view(&self, range: &Range<u32>) -> &[u8] {
        self.bytes
            .get(range.start as usize..range.end as usize)
            .unwrap_or_default()
    }

    fn id_at(&self, start: u32) -> [u8; 32] {
        let mut id = [0; 32];
        id.copy_from_slice(self.view(&(start..start + 32)));
        id
    }

    /// Returns the realm.
    pub fn realm(&self) -> RealmId {
        RealmId::new(self.id_at(self.realm))
    }

    /// Returns the topic.
    pub fn topic(&self) -> &str {
        core::str::from_utf8(self.topic_bytes()).unwrap_or_default()
    }

    /// Returns the topic without validating its text again.
    #[inline]
    pub(crate) fn topic_bytes(&self) -> &[u8] {
        self.view(&self.topic)
    }

    /// Returns the node that signed the publication.
    pub fn publisher(&self) -> NodeId {
        NodeId::new(self.id_at(self.publisher))
    }

    /// Returns the name under which the publisher was invited. Only a subscription with
    /// [`Sources::Invited`](crate::Sources::Invited) gets names.
    ///
    /// Several nodes may have had one name, so identify a node by its [id](Self::publisher).
    pub fn name(&self) -> Option<&str> {
        self.term.as_ref()?.term()?.name.as_deref()
    }

    /// Returns the publisher's signed [term](crate::record::Term), if the subscription has
    /// [`Sources::Invited`](crate::Sources::Invited) and the publisher has one.
    pub fn term(&self) -> Option<&Record> {
        self.term.as_ref()
    }

    /// Returns the start of the publisher's sequence in Unix microseconds, if the publication has
    /// an epoch.
    pub fn epoch(&self) -> Option<u64> {
        self.has_epoch.then_some(self.epoch)
    }

    /// Returns the sequence number, which starts at 1.
    pub fn seq(&self) -> u64 {
        self.seq
    }

    /// Returns the time of publication by the publisher's clock.
    pub fn published_at(&self) -> WallMs {
        self.published_at
    }

    /// Returns the last time at which a receiver accepts the publication.
    pub fn expires_at(&self) -> WallMs {
        self.expires_at
    }

    /// Computes the publication's identity. Every call hashes the signed bytes.
    pub fn hash(&self) -> PublicationHash {
        PublicationHash::of_tbs(self.tbs())
    }

    /// Returns the signed bytes, which all copies share.
    pub(crate) fn tbs(&self) -> &[u8] {
        self.view(&self.tbs)
    }

    /// Returns how this copy reached the station that forwarded it.
    pub fn via(&self) -> Via {
        self.via
    }

    /// Returns the station that delivered this copy, as an index into the client's configuration.
    ///
    /// It is taken from the authenticated link, so neither a publisher nor a station can forge it.
    pub fn station(&self) -> StationRef {
        self.station
    }

    /// Returns whether the publication arrived after its sequence number was skipped.
    pub fn late(&self) -> bool {
        self.late
    }

    /// Returns whether another publication with this number was delivered first. Only a
    /// subscription [`with_conflicts`](crate::Subscribe::with_conflicts) gets such items.
    #[doc(hidden)]
    pub fn is_conflicting(&self) -> bool {
        self.repeat == Some(Repeat::Conflict)
    }

    /// Returns whether the publication is a [tally](crate::tally). Only a subscription
    /// [`with_conflicts`](crate::Subscribe::with_conflicts) gets such items.
    #[doc(hidden)]
    #[inline]
    pub fn is_tally(&self) -> bool {
        (self.topic_bytes()).starts_with(crate::topic::TALLY_PREFIX.as_bytes())
    }

    /// Returns whether the publication had expired when it arrived. Only a subscription that asks
    /// for [history](crate::Subscribe::history) gets such facts.
    pub fn historic(&self) -> bool {
        self.historic
    }

    /// Returns whether the publication was addressed to a single subscriber.
    pub fn anycast(&self) -> bool {
        self.anycast
    }

    /// Returns whether the payload was encrypted for a group.
    pub fn sealed(&self) -> bool {
        self.seal.is_some()
    }

    /// Returns the key period's id if the payload was sealed.
    pub fn seal_key_id(&self) -> Option<[u8; 8]> {
        self.sealed_body().map(|sealed| *sealed.key_id)
    }

    #[inline]
    fn sealed_body(&self) -> Option<wire::Sealed<'_>> {
        self.seal?;
        wire::Sealed::at(
            &self.bytes,
            self.body.start as usize..self.body.end as usize,
        )
    }

    /// Returns the key id while decryption is pending.
    pub(crate) fn sealed_under(&self) -> Option<[u8; 8]> {
        self.seal.filter(|seal| *seal == SealState::Closed)?;
        self.seal_key_id()
    }

    /// Returns the reason and the key id if the payload is still encrypted.
    pub(crate) fn unopened(&self) -> Option<(UnopenedReason, [u8; 8])> {
        let Some(seal) = self.seal else {
            return match self.policy_check? {
                PolicyCheck::Allowed | PolicyCheck::Refused => None,
                PolicyCheck::Pending => Some((UnopenedReason::NoGroup, [0; 8])),
                PolicyCheck::Failed(reason) => Some((reason, [0; 8])),
            };
        };
        let reason = match seal {
            SealState::Opened => return None,
            SealState::Closed => UnopenedReason::NoGroup,
            SealState::Unopened(reason) => reason,
        };
        Some((reason, self.seal_key_id().unwrap_or_default()))
    }

    /// Whether the payload is clear or has been decrypted.
    #[inline]
    pub(crate) fn is_readable(&self) -> bool {
        self.seal.is_none_or(|seal| seal == SealState::Opened)
    }

    /// Whether the publication is unsealed, and has waited for a policy that forbids that.
    pub(crate) fn is_refused(&self) -> bool {
        self.policy_check == Some(PolicyCheck::Refused)
    }

    pub(crate) fn set_unopened(&mut self, reason: UnopenedReason) {
        match &mut self.seal {
            Some(seal) => (*seal, self.plaintext) = (SealState::Unopened(reason), None),
            None => self.policy_check = Some(PolicyCheck::Failed(reason)),
        }
    }

    /// Whether the publication arrived in need of its group's key or policy.
    pub(crate) fn needs_group(&self) -> bool {
        self.sealed() || self.policy_check.is_some()
    }

    /// Whether the publication still needs its group's key or policy.
    pub(crate) fn awaits_group(&self) -> bool {
        self.sealed_under().is_some() || self.policy_check == Some(PolicyCheck::Pending)
    }

    /// Decrypts the payload into a new buffer.
    pub(crate) fn open(
        &mut self,
        subkey: &Subkey,
        period: &PeriodKey,
        profile: Profile,
    ) -> Result<(), UnopenedReason> {
        let tampered = UnopenedReason::TagInvalid;
        let sealed = self.sealed_body().ok_or(tampered)?;
        let place = SealContext {
            realm: self.realm(),
            topic: self.topic(),
            publisher: self.publisher(),
            epoch: self.epoch(),
            seq: self.seq,
            published_at: self.published_at,
            key_id: *sealed.key_id,
        };
        let mut text: Arc<[u8]> = core::iter::repeat_n(0, sealed.ct.len()).collect();
        let room = Arc::get_mut(&mut text).ok_or(tampered)?;
        let options = [self.anycast, self.has_epoch, self.has_ttl];
        let opened = match sealed.open(subkey, &place, options, room) {
            Err(OpenError::OtherScheme) => {
                let read = Publication::parse(&self.bytes, profile).map_err(|_| tampered)?;
                read.unseal_otherwise(period, room)
            }
            opened => opened,
        };
        opened.map_err(|_| tampered)?;
        (self.seal, self.plaintext) = (Some(SealState::Opened), Some(text));
        Ok(())
    }

    /// Returns the bytes this delivery occupies after decryption.
    pub(crate) fn weight(&self) -> usize {
        self.bytes.len() + self.seal.map_or(0, |_| self.body.len())
    }

    /// Returns the payload: one CBOR value (WIRE.md section 2).
    pub fn payload(&self) -> &[u8] {
        match &self.plaintext {
            Some(text) => text.split_last_chunk::<SEAL_TAG>().map_or(&[], |it| it.0),
            None => self.view(&self.body),
        }
    }

    /// Deserialises the payload, in the compact or the human-readable forms of `T`. See
    /// [`wire::from_payload`].
    ///
    /// # Errors
    /// The payload does not match `T`.
    pub fn decode<'de, T: serde::Deserialize<'de>>(&'de self) -> Result<T, PayloadError> {
        match self.is_readable() {
            // The payload was validated when its publication was parsed, or when it was opened.
            true => wire::from_checked(self.payload()),
            false => wire::from_payload(self.payload()),
        }
    }

    /// Like [`Self::decode`], but the error has the message of `T`'s own `Deserialize`
    /// implementation, such as what is wrong with a date.
    ///
    /// It is slower, so a busy reader calls it only after `decode` has failed.
    ///
    /// # Errors
    /// The payload does not match `T`.
    pub fn decode_detailed<'de, T: serde::Deserialize<'de>>(&'de self) -> Result<T, DecodeError> {
        wire::from_payload_detailed(self.payload())
    }

    /// Returns the signed object as received, for storing, verifying again or forwarding.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns a shared handle to [`Self::bytes`].
    pub(crate) fn shared(&self) -> Arc<[u8]> {
        Arc::clone(&self.bytes)
    }
}

impl core::fmt::Debug for Delivery {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Delivery")
            .field("topic", &self.topic())
            .field("publisher", &self.publisher())
            .field("epoch", &self.epoch())
            .field("seq", &self.seq)
            .field("late", &self.late)
            .field("bytes", &self.payload().len())
            .finish_non_exhaustive()
    }
}
