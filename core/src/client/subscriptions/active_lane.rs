//! Holds the received messages of one publisher on one topic until a subscription can deliver them
//! in order, and turns them into the messages and loss notices that the application reads.
//!
//! Such a reorder buffer is called a *lane*, and its verified messages are *facts*. The ordering
//! itself is in `inbound::lane::Lane`, which never looks inside a message. `ActiveLane` wraps it
//! and adds the work that depends on the contents.
//!
//! The wrapper counts the bytes of the waiting facts for the client's memory limit, and exposes the
//! next encrypted fact so that the subscription can decrypt it. A fact that could not be decrypted
//! is replaced by an `Unopened` notice. If a sequence number arrives twice, the wrapper has the two
//! messages compared: a copy is dropped, and a different message is reported as a `Conflict`. For
//! an encrypted message, that comparison may have to wait until `poll`. A fact is decrypted only
//! when it leaves the lane, so a repeat waits for as long as the first fact waits behind a gap.
//!
//! A full lane refuses a fact as `Busy`, and the caller reports the loss. After each change, the
//! caller must call `Lanes::store`, which updates the client's totals from the fields here.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::repeats::Repeats;
use super::topics::Topics;
use super::types::{Fact, LaneKey, Load};
use crate::api::delivery::Delivery;
use crate::api::notice::{Item, Notice, SequenceId};
use crate::base::time::{Duration, Instant, Now};
use crate::inbound::lane::{
    Knowledge, Lane, LaneConfig, LaneItem, Offer, OfferResult, OrderSlot, Repeat,
};
use crate::rules::patience::Review;

/// The most repeats that wait in one lane. A further one is judged without the first payload.
const MAX_WAITING_REPEATS: usize = 2048;

/// A reorder buffer in its full form, with the counts and flags that its subscription keeps for it.
#[derive(Debug)]
pub(super) struct ActiveLane {
    pub(super) machine: Lane<Delivery, Vec<Option<OrderSlot<Delivery>>>>,
    /// The repeats that enter `machine` once the first fact with their number is ready.
    waiting_repeats: Vec<Delivery>,
    /// The total size of the facts in `machine` and in `waiting_repeats`, in bytes.
    pub(super) bytes: usize,
    /// The value of `bytes` when `Lanes::store` last updated the client's memory budget.
    pub(super) charged: usize,
    /// The result of `ready` at the last `Lanes::store`.
    pub(super) counted_ready: Load,
    /// How many of its ledgers counted as resting at that time.
    pub(super) counted_ledgers: usize,
    /// The number of its facts that arrived encrypted, or before the client knew whether their
    /// topic requires encryption.
    sealed: usize,
    /// Whether the lane is on its subscriber's list of lanes that wait for room in the queue.
    pub(super) blocked: bool,
    /// Whether the facts may leave, after their publisher's membership has been checked again.
    pub(super) review: Review,
    /// Whether the lane was waiting for a missing message at the last `Lanes::store`.
    pub(super) is_waiting: bool,
    /// Whether the lane had anything pending at the last `Lanes::store`.
    pub(super) is_busy: bool,
    /// Whether the application also gets a different message that reuses a sequence number, and not
    /// only the `Conflict` notice.
    pub(super) wants_conflicts: bool,
    pub(super) timer: Option<Instant>,
}

impl ActiveLane {
    /// Creates an empty lane, reusing the storage of `spare` if there is one.
    pub(super) fn new(spare: Option<Box<Self>>, config: LaneConfig) -> Box<Self> {
        if let Some(mut lane) = spare {
            debug_assert_eq!((lane.bytes, lane.charged, lane.sealed), (0, 0, 0));
            lane.machine.renew(config);
            (lane.blocked, lane.review) = (false, Review::Done);
            return lane;
        }
        Box::new(Self {
            machine: Lane::growing(config),
            waiting_repeats: Vec::new(),
            bytes: 0,
            charged: 0,
            counted_ready: Load::default(),
            counted_ledgers: 0,
            sealed: 0,
            blocked: false,
            review: Review::Done,
            is_waiting: false,
            is_busy: false,
            wants_conflicts: false,
            timer: None,
        })
    }

    /// Adds a received fact to the lane, and returns whether the lane took it.
    pub(super) fn offer(
        &mut self,
        now: Now,
        fact: &Fact,
        repeats: &mut Repeats,
    ) -> OfferResult<Delivery> {
        // This fact was admitted, so there is a verdict again.
        if let Review::Failed(_) = self.review {
            self.review = Review::Done;
        }
        let Offer { epoch, seq, .. } = fact.offer;
        let mut repeat = None;
        if epoch != 0 && !fact.offer.anycast && self.machine.is_repeat(epoch, seq) {
            repeat =
                (repeats.judge(fact)).or_else(|| fact.may_be_forgotten.then_some(Repeat::Copy));
        }
        let knowledge = Knowledge {
            published_at: Some(fact.delivery.published_at()),
            repeat,
            beginning: None,
        };
        let result = self.offer_as(now, fact, knowledge, repeat);
        match result {
            OfferResult::Taken if repeat.is_none() => repeats.insert(fact, &fact.delivery),
            OfferResult::Conflict(_) if self.wants_conflicts && epoch != 0 => {
                let knowledge = Knowledge {
                    repeat: Some(Repeat::Undecided),
                    ..knowledge
                };
                // If the lane has no room for the fact, the reader gets only the `Conflict` notice.
                drop(self.offer_as(now, fact, knowledge, Some(Repeat::Conflict)));
            }
            _ => {}
        }
        result
    }

    #[inline]
    fn offer_as(
        &mut self,
        now: Now,
        fact: &Fact,
        knowledge: Knowledge,
        repeat: Option<Repeat>,
    ) -> OfferResult<Delivery> {
        let mut item = fact.delivery.clone();
        item.repeat = repeat;
        let must_wait = matches!(repeat, Some(Repeat::Undecided | Repeat::Suspect))
            && self.machine.is_behind_gap(fact.offer.epoch, fact.offer.seq)
            && self.waiting_repeats.len() < MAX_WAITING_REPEATS;
        let result = if must_wait {
            self.waiting_repeats.push(item);
            OfferResult::Taken
        } else {
            self.machine.offer_with(now, fact.offer, knowledge, item)
        };
        if matches!(result, OfferResult::Taken) {
            self.bytes += fact.delivery.weight();
            self.sealed += usize::from(fact.delivery.needs_group());
        }
        result
    }

    /// The number and the size of the facts that are ready for delivery. If there are any, the size
    /// also includes the facts that still wait for a missing one.
    pub(super) fn ready(&self) -> Load {
        let items = self.machine.ready();
        let bytes = if items > 0 { self.bytes } else { 0 };
        Load { items, bytes }
    }

    /// Whether the lane knows which sequence number comes next in this epoch. A publisher begins a
    /// new epoch at each restart, and 0 stands for a message without one.
    pub(super) fn has_position(&self, epoch: u64) -> bool {
        match epoch {
            0 => (self.machine.ledgers.guesses().iter()).any(|(_, edge)| edge.is_some()),
            _ => self.machine.edge_of(epoch).is_some(),
        }
    }

    /// Whether the lane still expects an earlier number of this epoch.
    pub(super) fn has_gap_before(&self, epoch: u64, seq: u64) -> bool {
        let edge = self.machine.edge_of(epoch);
        edge.is_some_and(|edge| seq.saturating_sub(edge) > 1)
    }

    /// Stops waiting for these numbers, as far as the lane has room to record them.
    pub(super) fn pass_over(&mut self, now: Now, epoch: u64, numbers: impl Iterator<Item = u64>) {
        for seq in numbers {
            if !self.machine.close(now, epoch, seq) {
                return;
            }
        }
    }

    /// Acts as if all timers had expired, so that the lane stops waiting for every missing message.
    pub(super) fn expire_all(&mut self, now: Now) {
        // No timer of a lane runs for much longer than `order_timeout`, which is at most a minute.
        let later = now.mono.saturating_add(Duration::from_secs(3600));
        self.machine.handle_timeout(Now::new(later, now.wall));
    }

    /// The next item, if it is a fact that still has to be decrypted, or checked against its
    /// topic's rule on unencrypted messages.
    pub(super) fn sealed_front(&mut self) -> Option<&mut Delivery> {
        if self.sealed == 0 {
            return None;
        }
        let front = self.machine.front()?.item;
        front.awaits_group().then_some(front)
    }

    /// Takes the next item if it is a fact for which `must_drop` returns true. A fact with a reused
    /// number stays, because it may be only a copy.
    #[inline]
    pub(super) fn take_front_if(
        &mut self,
        must_drop: impl FnOnce(&Delivery) -> bool,
    ) -> Option<Delivery> {
        let front = self.machine.front()?.item;
        if front.repeat.is_some() || !must_drop(front) {
            return None;
        }
        match self.poll_machine()? {
            LaneItem::Fact { item, .. } => Some(item),
            _ => None,
        }
    }

    #[inline]
    fn poll_machine(&mut self) -> Option<LaneItem<Delivery>> {
        let next = self.machine.poll()?;
        if let LaneItem::Fact { item, .. } = &next {
            self.bytes -= item.weight();
            self.sealed -= usize::from(item.needs_group());
        }
        if !self.waiting_repeats.is_empty() {
            self.release_repeats();
        }
        Some(next)
    }

    /// Queues each waiting repeat whose first fact is ready or has left, as far as there is room.
    #[cold]
    fn release_repeats(&mut self) {
        let (machine, mut has_room) = (&mut self.machine, true);
        self.waiting_repeats.retain(|repeat| {
            let (epoch, seq) = (repeat.epoch().unwrap_or(0), repeat.seq());
            if !has_room || machine.is_behind_gap(epoch, seq) {
                return true;
            }
            has_room = machine.queue_repeat(epoch, seq, repeat.clone());
            !has_room
        });
    }

    /// Takes the next item for the application. Also returns `None` if it has discarded that item:
    /// an unencrypted fact on a topic that requires encryption, or a fact with a reused number that
    /// the application does not get.
    pub(super) fn poll(
        &mut self,
        now: Now,
        key: &LaneKey,
        topics: &Topics,
        repeats: &mut Repeats,
    ) -> Option<Item> {
        let mut next = self.poll_machine()?;
        if let LaneItem::Fact { item, .. } = &next {
            if item.repeat.is_none() && item.needs_group() {
                repeats.complete(topics.hash(key.topic), item);
            }
            if item.is_refused() {
                return None;
            } else if item.repeat.is_some() {
                next = self.decide_repeat(now, topics.hash(key.topic), next, repeats)?;
            }
        }
        Some(stream_item(key, topics, next))
    }

    /// Returns what the application gets for a fact with a reused number, after any attempt to
    /// decrypt it.
    #[cold]
    fn decide_repeat(
        &mut self,
        now: Now,
        topic_hash: u64,
        repeat: LaneItem<Delivery>,
        repeats: &Repeats,
    ) -> Option<LaneItem<Delivery>> {
        let LaneItem::Fact {
            epoch,
            seq,
            mut item,
            ..
        } = repeat
        else {
            return None;
        };
        if !item.is_conflicting() {
            repeats.is_conflict(topic_hash, &item).then_some(())?;
            if !self.machine.add_conflict(now, epoch, seq) {
                return Some(LaneItem::Conflict {
                    epoch,
                    first: seq,
                    last: seq,
                    count: 1,
                });
            }
        }
        item.repeat = Some(Repeat::Conflict);
        (self.wants_conflicts && item.unopened().is_none()).then_some(LaneItem::Fact {
            epoch,
            seq,
            late: true,
            item,
        })
    }

    /// Returns a pending `Conflict` notice before it is due.
    pub(super) fn poll_conflict(&mut self, key: &LaneKey, topics: &Topics) -> Option<Item> {
        Some(stream_item(key, topics, self.machine.finish()?))
    }

    pub(super) fn memory(&self) -> usize {
        self.machine.memory() + size_of_val(&*self.waiting_repeats) + size_of::<Self>()
    }
}

fn stream_item(key: &LaneKey, topics: &Topics, item: LaneItem<Delivery>) -> Item {
    let sequence = |epoch| SequenceId {
        publisher: key.publisher,
        topic: topics.name(key.topic).into(),
        epoch,
    };
    Item::Notice(Box::new(match item {
        LaneItem::Fact {
            epoch,
            seq,
            late,
            mut item,
        } => {
            // A view needs the offset of an unreadable fact too, and makes the notice itself.
            let unopened = item.unopened().filter(|_| item.view_part.is_none());
            let Some((reason, seal_key_id)) = unopened else {
                item.late = late;
                return Item::Fact(item);
            };
            Notice::Unopened {
                of: sequence(epoch),
                seq,
                seal_key_id,
                reason,
            }
        }
        LaneItem::Conflict {
            epoch,
            first,
            last,
            count,
        } => Notice::Conflict {
            of: sequence(epoch),
            first,
            last,
            count,
        },
        LaneItem::Restarted { epoch, greater } => Notice::Restarted {
            of: sequence(epoch),
            greater,
        },
        LaneItem::Resynced { epoch } => Notice::Resynced {
            of: sequence(epoch),
        },
        LaneItem::Skipped { epoch, first, last } => Notice::Skipped {
            of: sequence(epoch),
            first,
            last,
        },
        LaneItem::TwoCounters { epoch } => Notice::TwoCounters {
            of: sequence(epoch),
        },
    }))
}
