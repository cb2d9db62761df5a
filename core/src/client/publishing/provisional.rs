//! Numbers publications again if they were made before the client chose its stations' clock.
//!
//! A resending client accepts publications before its first link. Without a stored epoch, their
//! epochs are *provisional* until `epoch_clock` has decided. None of them has left by then, so the
//! client can give their sequences new epochs and sign them again. Their dates stay.

use alloc::boxed::Box;

use super::epoch_clock::EpochClock;
use super::send::{SealingKey, draft, object_len};
use super::signing::Outgoing;
use super::{Publishing, SendContext};
use crate::NodeId;
use crate::api::action::Outcome;
use crate::api::request::Publish;
use crate::base::time::{Now, WallMs};
use crate::client::batch::sign_draft;
use crate::client::types::StationClocks;
use crate::collections::btree::BTreeMap;
use crate::crypto::{Seal, Subkey};
use crate::journal::record;
use crate::rules::sequences::SequenceNumber;

/// What it takes to encode a publication again.
#[derive(Debug)]
pub(super) struct Provisional {
    request: Publish,
    made_at: Now,
    seq: u64,
    key: Option<([u8; 8], Box<Subkey>)>,
}

impl Provisional {
    #[cold]
    pub(super) fn new(
        made_at: Now,
        request: &Publish,
        seq: u64,
        key: Option<SealingKey<'_>>,
    ) -> Box<Self> {
        Box::new(Self {
            request: request.clone(),
            made_at,
            seq,
            key: key.map(|(key_id, subkey)| (key_id, subkey.to_boxed())),
        })
    }

    /// Replaces `outgoing` with the same publication in another epoch. It has no object if the
    /// signer fails.
    fn sign(&self, cx: &mut SendContext<'_>, node: NodeId, epoch: u64, outgoing: &mut Outgoing) {
        let (request, seq) = (&self.request, self.seq);
        record!(cx, {
            let number = SequenceNumber {
                epoch: outgoing.epoch,
                seq,
            };
            Entry::Renumbered(Fact::requested(self.made_at, request, node, number), epoch)
        });
        let ttl_ms = request.ttl_left_ms(self.made_at).ok().flatten();
        let number = SequenceNumber { epoch, seq };
        let draft = draft(node, self.made_at.wall, request, number, ttl_ms);
        let seal = self.key.as_ref().map(|(key_id, subkey)| Seal {
            key_id: *key_id,
            subkey,
            entropy: cx.entropy.draw_for_nonce(),
        });
        let len = object_len(&draft, seal.is_some(), cx.config);
        outgoing.object = sign_draft(&draft, seal.as_ref(), &*cx.config.signer.0, len).ok();
        (outgoing.single_len, outgoing.epoch) = (len, epoch);
    }
}

impl Publishing {
    /// Learns the stations' clocks after a handshake. Call `reassign` afterwards.
    pub(in crate::client) fn handle_clocks(
        &mut self,
        cx: &mut SendContext<'_>,
        clocks: StationClocks,
    ) {
        let may_wait = cx.config.resend_for.is_some();
        let clock = match self.sequences.has_stored_epoch() {
            true => EpochClock::Own,
            false => self.clock.after_handshake(cx.now, clocks, may_wait),
        };
        if let EpochClock::Stations(now) = clock
            && self.clock.is_undecided()
        {
            self.renumber(cx, now.wall);
        }
        self.set_clock(clock);
    }

    /// Makes the present epochs final.
    pub(in crate::client) fn keep_own_clock(&mut self) {
        self.set_clock(EpochClock::Own);
    }

    fn set_clock(&mut self, clock: EpochClock) {
        let before = core::mem::replace(&mut self.clock, clock);
        if before.is_undecided() && !clock.is_undecided() {
            for (_, unsettled) in self.unsettled.iter_mut() {
                unsettled.outgoing.provisional = None;
            }
        }
    }

    /// Gives all sequences epochs from `wall` on, in the order of their waiting publications.
    fn renumber(&mut self, cx: &mut SendContext<'_>, wall: WallMs) {
        self.sign_batch(cx);
        let first = wall.as_millis().saturating_mul(1000);
        let mut epochs = BTreeMap::<u64, u64>::new();
        let mut new_epoch = |old: u64| {
            let next = first.saturating_add(epochs.len() as u64);
            *epochs.entry(old).or_insert(next)
        };
        for &(_, ticket) in &self.needs_link {
            if let Some(unsettled) = self.unsettled.get_mut(ticket)
                && unsettled.is_resending()
                && let Some(provisional) = unsettled.outgoing.provisional.take()
            {
                let epoch = new_epoch(unsettled.outgoing.epoch);
                provisional.sign(cx, self.node, epoch, &mut unsettled.outgoing);
                if unsettled.outgoing.object.is_none() {
                    self.signatures_failed += 1;
                    unsettled.decide(Outcome::Unknown);
                }
            }
        }
        self.sequences.replace_epochs(new_epoch);
    }
}
