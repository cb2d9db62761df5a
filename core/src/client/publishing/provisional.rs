//! Numbers publications again if they were made before the client chose its stations' clock.
//!
//! A resending client accepts publications before its first link. Without a stored epoch, their
//! epochs are *provisional* until `epoch_clock` has decided. None of them has left by then, so the
//! client can give their sequences new epochs and sign them again. Their dates stay.

use super::epoch_clock::EpochClock;
use super::{Publishing, SendContext};
use crate::api::action::Outcome;
use crate::base::time::WallMs;
use crate::client::types::StationClocks;
use crate::collections::btree::BTreeMap;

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
                && unsettled.outgoing.provisional.is_some()
            {
                let epoch = new_epoch(unsettled.outgoing.epoch);
                unsettled.outgoing.renumber(cx, self.node, epoch);
                if unsettled.outgoing.object.is_none() {
                    self.signatures_failed += 1;
                    unsettled.decide(Outcome::Unknown);
                }
            }
        }
        self.sequences.replace_epochs(new_epoch);
    }
}
