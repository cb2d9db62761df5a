//! Holds an embedded node's verified publications until the application takes them in order.
//!
//! A *lane* orders the publications of one publisher on one topic for one subscription, and reports
//! the numbers that stay missing. The bytes lie in fixed buffers that all lanes share. The lanes
//! recognise copies by sequence number, because a table of hashes would need an entry for every
//! unexpired publication.
//!
//! While no buffer is free or a lane has an item ready, the node stops reading. If all lanes are
//! taken, a new one can replace only a lane whose publications have all expired. Otherwise the
//! publication is dropped as `LanesFull`, and the subscriber gets a notice.

use heapless::{String, VecView};

use super::checkpoint::SavedLane;
use super::{MAX_TOPIC, Notice, SubscriptionId};
use crate::code::{DropReason, ObjectFault};
use crate::inbound::epoch_guess::EpochGuess;
use crate::inbound::lane::{Knowledge, Lane, LaneConfig, LaneItem, Offer, OfferResult, OrderSlot};
use crate::wire::{Object, Publication, SKEW_MS};
use crate::{Instant, NodeId, Now, WallMs};

/// The number of publications that can wait behind a gap in one lane.
const REORDER: usize = 1;

/// The contents of a buffer.
#[derive(Clone, Copy)]
pub(super) struct Held {
    subscription: SubscriptionId,
    len: usize,
}

/// A lane whose items are buffer indices, and the sequence that it follows.
pub(super) struct KeyedLane {
    subscription: SubscriptionId,
    publisher: NodeId,
    topic: String<MAX_TOPIC>,
    /// Anycast publications have their own sequence numbers.
    anycast: bool,
    /// The greatest `(published_at, seq)` seen. A publication above it cannot be a copy.
    newest: (WallMs, u64),
    lane: Lane<u8, [Option<OrderSlot<u8>>; REORDER]>,
}

/// A publisher, a topic, and whether the publications are anycast.
type Sequence<'a> = (NodeId, &'a str, bool);

fn sequence_of<'a>(publication: &Publication<'a>) -> Sequence<'a> {
    (publication.publisher, publication.topic, publication.one)
}

/// The reason a publication is not delivered.
pub(super) enum Rejection {
    Discarded(ObjectFault),
    /// The subscriber needs a notice.
    Dropped(DropReason),
}

pub(super) enum Item<'a> {
    Fact {
        object: &'a [u8],
        epoch: u64,
        late: bool,
    },
    Notice(Notice<'a>),
}

pub(super) struct Inbox<'a> {
    lanes: &'a mut VecView<KeyedLane>,
    held: &'a mut [Option<Held>],
    /// One buffer of `frame` bytes for each entry of `held`.
    buffers: &'a mut [u8],
    frame: usize,
    /// When a lane was last evicted.
    forgotten_at: Option<WallMs>,
}

impl<'a> Inbox<'a> {
    pub(super) fn new(
        lanes: &'a mut VecView<KeyedLane>,
        held: &'a mut [Option<Held>],
        buffers: &'a mut [u8],
    ) -> Self {
        lanes.clear();
        held.fill(None);
        Self {
            frame: buffers.len() / held.len(),
            lanes,
            held,
            buffers,
            forgotten_at: None,
        }
    }

    /// Whether a buffer is free and every lane can take a publication.
    pub(super) fn has_room(&self) -> bool {
        self.held.iter().any(Option::is_none)
            && !self.lanes.iter().any(|keyed| keyed.lane.is_ready())
    }

    /// Passes a verified publication to its lane. `config` applies if the lane is new.
    pub(super) fn offer(
        &mut self,
        now: Now,
        subscription: SubscriptionId,
        config: LaneConfig,
        publication: &Publication<'_>,
        replayed: bool,
    ) -> Result<(), Rejection> {
        const DUPLICATE: Rejection = Rejection::Discarded(ObjectFault::Duplicate);
        const FULL: Rejection = Rejection::Dropped(DropReason::BytesFull);
        if self.holds(subscription, publication) {
            return Err(DUPLICATE);
        }
        let buffer = self.held.iter().position(Option::is_none).ok_or(FULL)?;
        let index = match self.find(subscription, sequence_of(publication)) {
            Some(index) => index,
            None => self
                .open_lane(now, subscription, config, publication)
                .map_err(Rejection::Dropped)?,
        };
        let KeyedLane { lane, newest, .. } = &mut self.lanes[index];
        let stamp = (publication.published_at, publication.seq);
        let offer = Offer {
            epoch: publication.epoch.unwrap_or(0),
            seq: publication.seq,
            until: publication.expires_at(),
            replayed,
            anycast: false,
            copy_possible: stamp <= *newest,
        };
        *newest = stamp.max(*newest);
        let knowledge = Knowledge {
            published_at: Some(publication.published_at),
            ..Knowledge::default()
        };
        match lane.offer_with(now, offer, knowledge, buffer as u8) {
            OfferResult::Taken => {
                let len = publication.bytes.len();
                self.buffers[buffer * self.frame..][..len].copy_from_slice(publication.bytes);
                self.held[buffer] = Some(Held { subscription, len });
                Ok(())
            }
            // The lane reports the conflict.
            OfferResult::Conflict(_) => Ok(()),
            OfferResult::Busy(_) => Err(FULL),
            _ => Err(DUPLICATE),
        }
    }

    /// Lets a lane move past a verified publication that the node rejects. Returns whether the lane
    /// had already passed its number.
    pub(super) fn pass_over(
        &mut self,
        now: Now,
        subscription: SubscriptionId,
        publication: &Publication<'_>,
    ) -> bool {
        self.find(subscription, sequence_of(publication))
            .is_some_and(|index| {
                let (lane, epoch) = (&mut self.lanes[index].lane, publication.epoch.unwrap_or(0));
                let covered = lane.covers(epoch, publication.seq);
                // A lane without room reports the number as skipped later.
                lane.close(now, epoch, publication.seq) && covered
            })
    }

    fn holds(&self, subscription: SubscriptionId, publication: &Publication<'_>) -> bool {
        self.held.iter().enumerate().any(|(buffer, held)| {
            held.filter(|held| held.subscription == subscription)
                .and_then(|held| Object::parse(self.bytes(buffer, held)).ok())
                .is_some_and(|object| object.tbs == publication.tbs)
        })
    }

    fn bytes(&self, buffer: usize, held: Held) -> &[u8] {
        &self.buffers[buffer * self.frame..][..held.len]
    }

    fn find(&self, subscription: SubscriptionId, sequence: Sequence<'_>) -> Option<usize> {
        self.lanes.iter().position(|keyed| {
            keyed.subscription == subscription
                && (keyed.publisher, keyed.topic.as_str(), keyed.anycast) == sequence
        })
    }

    fn open_lane(
        &mut self,
        now: Now,
        subscription: SubscriptionId,
        mut config: LaneConfig,
        publication: &Publication<'_>,
    ) -> Result<usize, DropReason> {
        let topic = String::try_from(publication.topic).or(Err(DropReason::BytesFull))?;
        let began = WallMs::new(publication.epoch.unwrap_or(0) / 1000 + SKEW_MS);
        config.forgotten = publication.seq > 1 && self.forgotten_at.is_some_and(|at| began <= at);
        if publication.one {
            (config.sparse, config.order_max_buffer) = (true, 1);
        }
        if self.lanes.is_full() {
            self.evict(now);
        }
        self.add_lane(
            subscription,
            config,
            (publication.publisher, topic, publication.one),
        )
    }

    // A lane is large. Inlining would keep it on the stack during signature checks.
    #[inline(never)]
    fn add_lane(
        &mut self,
        subscription: SubscriptionId,
        config: LaneConfig,
        (publisher, topic, anycast): (NodeId, String<MAX_TOPIC>, bool),
    ) -> Result<usize, DropReason> {
        let keyed = KeyedLane {
            subscription,
            publisher,
            topic,
            anycast,
            newest: (WallMs::new(0), 0),
            lane: Lane::new(Default::default(), config),
        };
        match self.lanes.push(keyed) {
            Ok(()) => Ok(self.lanes.len() - 1),
            Err(_) => Err(DropReason::LanesFull),
        }
    }

    /// Removes one lane whose publications have all expired. No copy of them can be delivered.
    fn evict(&mut self, now: Now) {
        if let Some(index) = self
            .lanes
            .iter()
            .position(|keyed| keyed.lane.is_expired(now))
        {
            self.lanes.swap_remove(index);
            self.forgotten_at = Some(now.wall);
        }
    }

    fn lanes_of(&self, subscription: SubscriptionId) -> impl Iterator<Item = &KeyedLane> + Clone {
        let lanes = self.lanes.iter();
        lanes.filter(move |keyed| keyed.subscription == subscription)
    }

    /// Whether a lane has an item, or waits to decide on one.
    pub(super) fn has_undelivered(&self, subscription: SubscriptionId) -> bool {
        self.lanes_of(subscription)
            .any(|keyed| keyed.lane.is_ready() || keyed.lane.poll_timeout().is_some())
    }

    /// The progress of each epoch. Anycast and guessed epochs mean nothing to a later run.
    pub(super) fn positions(
        &self,
        subscription: SubscriptionId,
    ) -> impl Iterator<Item = SavedLane<'_>> + Clone {
        let lanes = self.lanes_of(subscription).filter(|keyed| !keyed.anycast);
        lanes.flat_map(|keyed| {
            let edges = keyed.lane.edges().into_iter().flatten();
            let stated = edges.filter(|(epoch, _)| !EpochGuess::made_up(*epoch));
            stated.filter_map(|(epoch, seq)| {
                Some(SavedLane {
                    publisher: keyed.publisher,
                    topic: &keyed.topic,
                    epoch,
                    seq,
                    untold: keyed.lane.ledgers.get(epoch)?.open(false).collect(),
                })
            })
        })
    }

    /// Continues an epoch of an earlier run. Returns `None` if there is no room for it.
    pub(super) fn restore(
        &mut self,
        subscription: SubscriptionId,
        config: LaneConfig,
        saved: &SavedLane<'_>,
    ) -> Option<()> {
        let index = match self.find(subscription, (saved.publisher, saved.topic, false)) {
            Some(index) => index,
            None => {
                let sequence = (saved.publisher, saved.topic.try_into().ok()?, false);
                self.add_lane(subscription, config, sequence).ok()?
            }
        };
        let lane = &mut self.lanes[index].lane;
        lane.resume(saved.epoch, saved.seq, &saved.untold)
            .then_some(())
    }

    pub(super) fn remove(&mut self, subscription: SubscriptionId) {
        self.lanes
            .retain(|keyed| keyed.subscription != subscription);
        for held in &mut *self.held {
            held.take_if(|held| held.subscription == subscription);
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Now) {
        for keyed in &mut *self.lanes {
            keyed.lane.handle_timeout(now);
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.lanes
            .iter()
            .filter_map(|keyed| keyed.lane.poll_timeout())
            .min()
    }

    /// Finds a lane with an item, except for publications that `must_wait`.
    pub(super) fn ready_lane(&mut self, mut must_wait: impl FnMut(&[u8]) -> bool) -> Option<usize> {
        (0..self.lanes.len()).find(|&index| {
            let lane = &mut self.lanes[index].lane;
            match lane.front().map(|front| usize::from(*front.item)) {
                Some(buffer) => {
                    self.held[buffer].is_some_and(|held| !must_wait(self.bytes(buffer, held)))
                }
                None => lane.is_ready(),
            }
        })
    }

    /// Takes a lane's next item. A fact's buffer is free again when the borrow ends.
    pub(super) fn pop(&mut self, index: usize) -> Option<(SubscriptionId, Item<'_>)> {
        let item = self.lanes[index].lane.poll()?;
        let keyed = &self.lanes[index];
        let item = match item {
            LaneItem::Fact {
                epoch, late, item, ..
            } => {
                let held = self.held[usize::from(item)].take()?;
                let (object, late) = (self.bytes(item.into(), held), late && !keyed.anycast);
                return Some((
                    keyed.subscription,
                    Item::Fact {
                        object,
                        epoch,
                        late,
                    },
                ));
            }
            LaneItem::Conflict {
                epoch,
                first,
                last,
                count,
            } => LaneItem::Conflict {
                epoch,
                first,
                last,
                count,
            },
            LaneItem::Restarted { epoch, greater } => LaneItem::Restarted { epoch, greater },
            LaneItem::Resynced { epoch } => LaneItem::Resynced { epoch },
            LaneItem::Skipped { epoch, first, last } => LaneItem::Skipped { epoch, first, last },
            LaneItem::TwoCounters { epoch } => LaneItem::TwoCounters { epoch },
        };
        let notice = Notice::Sequence {
            publisher: keyed.publisher,
            topic: &keyed.topic,
            item,
        };
        Some((keyed.subscription, Item::Notice(notice)))
    }
}
