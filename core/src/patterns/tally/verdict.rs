//! Decides whether a subscription's losses fall within the span of time that its reader must prove
//! complete. `tidings sub --complete-from` takes its exit code from the result.
//!
//! A loss notice names sequence numbers, but not when they were published. That shows only in a
//! *tally*, the publisher's signed list of what it has sent, which often arrives later. So
//! `Verdict` collects both, and the reader asks it at the end of its run.
//!
//! A lost number is excused if a tally from before the required time lists that number or a higher
//! one of the same sequence. A loss that cannot be dated, for example because a table is full, is
//! never excused.

use alloc::string::String;

use super::{Demand, Id, MAX_CHAINS, Signed};
use crate::api::limits::fleet::{SEQUENCES, room_for};
use crate::code::UnprovenReason;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::{Delivery, NodeId, Notice, SequenceId};

/// The most sequences that are tracked. A loss in a further one is never excused.
const MAX_SEQUENCES: usize = room_for(SEQUENCES);

/// Follows the tallies and the notices of one subscription.
#[derive(Debug, Default)]
pub struct Verdict {
    demand: Demand,
    has_proof: bool,
    /// Whether there is a loss that no tally can excuse.
    has_recent_loss: bool,
    /// The greatest id among each publisher's tallies.
    heads: BTreeMap<NodeId, Id>,
    /// The publishers whose chain of tallies is broken, until a new proof covers the required
    /// start.
    broken: BTreeSet<NodeId>,
    sequences: BTreeMap<(NodeId, u64, String), Highest>,
}

/// The highest numbers of one sequence.
#[derive(Debug, Default)]
struct Highest {
    lost: u64,
    /// The highest number in the tallies from before the required time.
    listed: u64,
}

impl Verdict {
    /// Creates the verdict of a reader that has had nothing yet.
    pub fn new(demand: Demand) -> Self {
        Self {
            demand,
            ..Self::default()
        }
    }

    /// Takes a tally, which a subscription delivers only
    /// [`with_conflicts`](crate::Subscribe::with_conflicts). Ignores other publications.
    pub fn handle_tally(&mut self, tally: &Delivery) {
        if self.demand.from.is_some()
            && let Some(signed) = Signed::of_delivery(tally)
        {
            self.add(signed);
        }
    }

    pub(super) fn add(&mut self, signed: Signed) {
        let publisher = signed.publisher;
        if self.heads.len() == MAX_CHAINS && !self.heads.contains_key(&publisher) {
            self.has_recent_loss = true;
            return;
        }
        let head = self.heads.entry(publisher).or_default();
        *head = signed.id.max(*head);
        if !self.demand.starts_after(signed.date) {
            // A lower epoch means that a second outbox is still publishing with this key. The
            // subscription ignores that outbox's tallies, so its losses could go unnoticed.
            self.has_recent_loss |= signed.id.0 < head.0;
            return;
        }
        for range in signed.tally.ranges {
            if let Some(highest) = self.sequence((publisher, range.epoch, range.topic)) {
                highest.listed = highest.listed.max(range.last);
            }
        }
    }

    /// Takes any notice of the subscription.
    pub fn handle_notice(&mut self, notice: &Notice) {
        self.has_proof |= matches!(notice, Notice::Tally { .. });
        match notice {
            _ if self.demand.from.is_none() => self.has_recent_loss |= notice.is_loss(),
            Notice::Tally { proof } if proof.from <= self.demand.from => {
                self.broken.remove(&proof.publisher);
            }
            Notice::Unproven {
                publisher,
                reason: UnprovenReason::BrokenChain | UnprovenReason::Forgotten,
                ..
            } if self.broken.len() < MAX_CHAINS => {
                self.broken.insert(*publisher);
            }
            Notice::Skipped { of, last: seq, .. } | Notice::Unopened { of, seq, .. } => {
                self.add_loss(of, *seq);
            }
            Notice::Gap { to, .. } if self.demand.starts_after(*to) => {}
            _ => self.has_recent_loss |= notice.is_loss(),
        }
    }

    fn add_loss(&mut self, of: &SequenceId, seq: u64) {
        match self.sequence((of.publisher, of.epoch, of.topic.clone())) {
            Some(highest) => highest.lost = highest.lost.max(seq),
            None => self.has_recent_loss = true,
        }
    }

    fn sequence(&mut self, key: (NodeId, u64, String)) -> Option<&mut Highest> {
        match self.sequences.len() < MAX_SEQUENCES {
            true => Some(self.sequences.entry(key).or_default()),
            false => self.sequences.get_mut(&key),
        }
    }

    /// Whether there is a proof, and every loss so far precedes the demanded time.
    pub fn excuses_losses(&self) -> bool {
        self.has_proof
            && !self.has_recent_loss
            && self.broken.is_empty()
            && self.sequences.values().all(|it| it.lost <= it.listed)
    }

    /// Whether proofs must reach a time, but there is none at all. The subscription gives no notice
    /// of that if it neither lists nor has seen a publisher.
    pub fn lacks_any_proof(&self) -> bool {
        self.demand.until.is_some() && !self.has_proof
    }
}
