//! Lets a program that embeds a station (server) publish through it directly, without a client or a
//! connection.
//!
//! The station numbers and signs the publication itself, and then routes it like any other. Access
//! rules do not apply, and the call does not wait for slow subscribers. If the log must first store
//! earlier entries, the call fails with `WouldBlock`.

use alloc::vec::Vec;

use super::Station;
use super::publish::Admitted;
use crate::api::request::Publish;
use crate::base::time::Now;
use crate::code::PublishRefusal;
use crate::topic;
use crate::wire::{self, Body, Draft, PayloadError, Publication, Via};
use crate::{Refusal, Refused};

impl Station {
    /// Publishes under the station's own identity, and returns the number of subscriptions reached.
    ///
    /// The options `one` and `by` apply only to clients and are ignored. Over its lifetime, a
    /// station publishes on at most `limits.topics` different topics.
    ///
    /// On a backbone, the call returns before the publication is stored, so an outage can lose it.
    /// An unavailable log is `WouldBlock`, and a realm without a log is `NoStation`.
    ///
    /// # Errors
    /// As for [`crate::Client::publish`]. [`Refusal::WouldBlock`] means that the station has
    /// reached its limit on `topics` or `dedup_entries`. A refused call uses no sequence number.
    pub fn publish(&mut self, now: Now, request: Publish) -> Result<u64, Refused<Publish>> {
        let now = self.advance_clock(now);
        let published = self.publish_own(now, &request);
        self.update_mesh(now);
        published.map_err(|reason| Refused { reason, request })
    }

    fn publish_own(&mut self, now: Now, request: &Publish) -> Result<u64, Refusal> {
        if self.draining {
            return Err(Refusal::Closed);
        }
        let (realm, topic) = (request.realm, &*request.topic);
        // Unlike a client, a station may publish on system topics.
        topic::check_topic(topic).map_err(Refusal::BadTopic)?;
        wire::check_payload(&request.payload)
            .map_err(|fault| Refusal::BadPayload(PayloadError::Cbor(fault)))?;
        let ttl_ms = request.ttl_ms()?;
        if now.wall.as_millis() == 0 {
            return Err(Refusal::UnsetClock);
        }
        let number = self.sequences.next(now.wall, realm, topic, false);
        number.check()?;
        let draft = Draft {
            realm,
            topic,
            publisher: self.id,
            epoch: Some(number.epoch),
            seq: number.seq,
            published_at: now.wall,
            ttl_ms,
            one: false,
            body: Body::Payload(&request.payload),
        };
        let signer = &*self.config.signer.0;
        let limit = self.config.limits.publication_bytes as u32;
        if draft.object_len(signer.profile()) > limit as usize {
            return Err(Refusal::TooLarge { limit });
        }
        if number.seq == 1 && self.sequences.len() >= self.config.limits.topics {
            return Err(Refusal::WouldBlock);
        }
        let mut object = Vec::new();
        draft
            .sign(signer, &mut object)
            .map_err(|_| Refusal::Signer)?;
        let publication =
            Publication::parse(&object, signer.profile()).or(Err(Refusal::WouldBlock))?;
        let input = self.submission(self.id, Via::Direct, publication);
        if self.is_log_full(&input) {
            return Err(Refusal::WouldBlock);
        }
        let admitted = self.admit(now, &input);
        let admitted = admitted.map_err(|rejection| match rejection.reason {
            PublishRefusal::NotAllowed => Refusal::NoStation,
            _ => Refusal::WouldBlock,
        })?;
        self.sequences.commit(realm, topic, false, number);
        Ok(match admitted {
            Admitted::Stored(subscribers, _) => subscribers,
            Admitted::Pending => self.realms.cursors(&realm, topic).len() as u64,
        })
    }
}
