//! The timers, tables and memory budget that all local subscriptions of a client share.
//!
//! `Subscriptions` owns them, and lends them to one subscriber at a time in a `Context`. A
//! subscriber can thus set timers and count against the common limits without knowing the others.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::active_lane::ActiveLane;
use super::budget::ByteBudget;
use super::crowding::Crowding;
use super::resting::Resting;
use super::topics::Topics;
use super::types::{Host, LaneRef};
use crate::SubscriptionId;
use crate::api::limits::ClientLimits;
use crate::base::deadlines::Deadlines;
use crate::base::rng::Rng;
use crate::base::time::{Duration, Now};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// A `Dropped` notice is due.
    DropReport(SubscriptionId),
    /// A `Gap` has waited long enough for a checkpoint.
    Gap(SubscriptionId),
    /// A reader has not emptied its queue during its pause.
    Grace(SubscriptionId),
    /// A gap has timed out, or the lane has fallen silent.
    Lane(LaneRef),
    /// A proof may lack facts, or be overdue.
    Proofs(SubscriptionId),
}

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) limits: ClientLimits,
    pub(super) order_timeout: Duration,
    pub(super) topics: Topics,
    pub(super) bytes: ByteBudget,
    pub(super) timers: Deadlines<Timer>,
    /// The subscriptions whose input pauses briefly for their readers.
    pub(super) in_grace: Vec<SubscriptionId>,
    /// The number of active and compact lanes.
    pub(super) lanes: usize,
    pub(super) crowding: Crowding,
    pub(super) resting: Resting,
    /// Storage for the next lane that becomes active, so that a fact in order allocates nothing.
    pub(super) spare: Option<Box<ActiveLane>>,
    /// The source of hash keys.
    pub(super) rng: Rng,
}

impl Shared {
    pub(super) fn new(limits: &ClientLimits, order_timeout: Duration, mut rng: Rng) -> Self {
        Self {
            limits: limits.clone(),
            order_timeout,
            topics: Topics::new(&mut rng),
            bytes: ByteBudget::new(limits.held_bytes),
            timers: Deadlines::default(),
            in_grace: Vec::new(),
            lanes: 0,
            crowding: Crowding::default(),
            resting: Resting::new(limits.resting_lanes),
            spare: None,
            rng,
        }
    }

    /// Forgets the resting sequences of a subscription.
    pub(super) fn forget(&mut self, id: SubscriptionId) {
        self.resting.remove_subscription(&mut self.topics, id);
    }

    pub(super) fn context<'a>(&'a mut self, host: &'a mut dyn Host) -> Context<'a> {
        Context {
            now: host.now(),
            shared: self,
            host,
        }
    }
}

/// Everything that a subscriber borrows for one call.
pub(super) struct Context<'a> {
    pub(super) now: Now,
    pub(super) shared: &'a mut Shared,
    pub(super) host: &'a mut dyn Host,
}
