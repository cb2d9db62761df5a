//! The timers, tables and memory budget that all local subscriptions of a client share.
//!
//! `Subscriptions` owns them, and lends them to one subscriber at a time in a `Context`. A
//! subscriber can thus set timers and count against the common limits without knowing the others.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::active_lane::ActiveLane;
use super::budget::ByteBudget;
use super::crowding::Crowding;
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
    /// A gap has timed out, or a `Conflict` notice is due.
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
    /// The number of lanes that do not rest.
    pub(super) lanes: usize,
    pub(super) crowding: Crowding,
    /// The number of ledgers that can be evicted.
    pub(super) resting: usize,
    /// The open ranges of all ledgers, without the first of each.
    pub(super) ranges: usize,
    /// Whether any subscription has forgotten a sequence, in this run or an earlier one.
    pub(super) has_evicted: bool,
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
            resting: 0,
            ranges: 0,
            has_evicted: false,
            spare: None,
            rng,
        }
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
