//! Saves how far a subscription of an embedded node has read, and resumes from that position in a
//! new node.
//!
//! A device can thus power down or reboot, and afterwards ask for what it has missed.

use super::Node;
use crate::embedded::{AsSigner, Refusal, Sources, SubscriptionId, checkpoint};
use crate::wire::cbor::SliceSink;
use crate::{Now, RealmId};

impl<'a, const SUBSCRIPTIONS: usize, const TOPICS: usize, K: AsSigner + ?Sized>
    Node<'a, SUBSCRIPTIONS, TOPICS, K>
{
    /// Writes a subscription's position to `buffer`, and returns its length. Pass these bytes to
    /// [`resume`](Self::resume) after a deep sleep or a reboot.
    ///
    /// Every polled event counts as processed. The format is that of WIRE.md section 11, and has no
    /// checksum. It takes about 160 bytes, and 90 bytes plus the topic for each publisher's epoch.
    ///
    /// # Errors
    /// `UnknownSubscription`, `BufferTooSmall` or `Undelivered`. After `Undelivered`, keep the
    /// driver's loop running and retry after the next event.
    pub fn checkpoint(&self, id: SubscriptionId, buffer: &mut [u8]) -> Result<usize, Refusal> {
        let found = self
            .subscriptions
            .iter()
            .find(|s| s.id == id && !s.is_ending());
        let subscription = found.ok_or(Refusal::UnknownSubscription)?;
        if subscription.owes_notice() || self.inbox.has_undelivered(id) {
            return Err(Refusal::Undelivered);
        }
        let mut sink = SliceSink::new(buffer);
        let station = subscription.position(self.now);
        checkpoint::write(&mut sink, &self.inbox.positions(id), station);
        sink.finish().map_err(|short| Refusal::BufferTooSmall {
            needed: short.needed,
        })
    }

    /// Like [`subscribe`](Self::subscribe), but continues after a [`checkpoint`](Self::checkpoint)
    /// of the same realm and filter.
    ///
    /// The first notice is `resumed` if the station replays what was missed, and `gap` otherwise.
    ///
    /// # Errors
    /// `BadCheckpoint`, or an error of `subscribe`.
    #[inline(never)]
    pub fn resume(
        &mut self,
        now: Now,
        realm: RealmId,
        filter: &'a str,
        sources: Sources<'a>,
        checkpoint: &[u8],
    ) -> Result<SubscriptionId, Refusal> {
        self.resume_as(now, realm, filter, (sources, false), checkpoint)
    }

    /// Like [`resume`](Self::resume), for a [worker](Self::subscribe_worker).
    ///
    /// # Errors
    /// The same as for `resume`.
    #[inline(never)]
    pub fn resume_worker(
        &mut self,
        now: Now,
        realm: RealmId,
        filter: &'a str,
        sources: Sources<'a>,
        checkpoint: &[u8],
    ) -> Result<SubscriptionId, Refusal> {
        self.resume_as(now, realm, filter, (sources, true), checkpoint)
    }

    fn resume_as(
        &mut self,
        now: Now,
        realm: RealmId,
        filter: &'a str,
        (sources, is_worker): (Sources<'a>, bool),
        checkpoint: &[u8],
    ) -> Result<SubscriptionId, Refusal> {
        self.check_subscribe(filter, sources)?;
        let id = SubscriptionId(self.next_subscription);
        let saved = checkpoint::read(checkpoint, |lane, from| {
            self.inbox.restore(id, self.config.lane(from), lane)
        });
        let Some(saved) = saved else {
            self.inbox.remove(id);
            return Err(Refusal::BadCheckpoint);
        };
        Ok(self.add_subscription(now, realm, filter, (sources, is_worker), saved))
    }
}
