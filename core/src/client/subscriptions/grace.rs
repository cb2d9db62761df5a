//! A short pause of the input, in which a reader can empty a queue that would otherwise overflow.
//!
//! Batch-signed facts (messages) can fill a queue within one time slice of the scheduler. A reader
//! that does not empty its queue in time gets no further pause until it has done so.
//!
//! The pause serves streams that credit (flow control) does not protect. While it is `Running`, the
//! client stops reading the links that feed the subscription. If its timer fires first, it becomes
//! `Used` and the queue's `OnFull` policy applies, so a stuck reader cannot block the other
//! subscriptions. The stream makes it `Available` again whenever the reader empties the queue.
//!
//! The end of a wait for a membership lookup (a *hold*) can release more facts in one call than the
//! queue takes, so that even the quickest reader would lose some. The queue is then `Extended` into
//! its reserve for the same time. The input pauses only if that is not enough.

use super::shared::{Context, Timer};
use crate::SubscriptionId;
use crate::api::notice::Item;
use crate::base::time::{Duration, Instant};
use crate::inbound::queue::HeapQueue;

/// The pause begins at this many items, or when the queue is half full.
const MAX_ITEMS: usize = 500;

/// A reader can slow its links to one item in this time, which is about the pace of single
/// signatures.
const TIME_PER_ITEM: Duration = Duration::from_micros(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Grace {
    Available,
    Running { until: Instant },
    Extended { until: Instant },
    Used,
}

impl Grace {
    /// Starts the pause if it is available and the queue is filling up.
    pub(super) fn start(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        queue: &HeapQueue<Item>,
    ) {
        let bounds = queue.bounds();
        let items = bounds.items.div_ceil(2).min(MAX_ITEMS);
        if *self == Self::Available && (queue.len() >= items || queue.bytes() >= bounds.bytes / 2) {
            let until = cx.now.mono.saturating_add(TIME_PER_ITEM * items as u32);
            *self = Self::Running { until };
            cx.shared.timers.insert(until, Timer::Grace(id));
            cx.shared.in_grace.push(id);
        }
    }

    /// Extends a queue that held facts are filling up. A queue of fewer than `MAX_ITEMS` keeps its
    /// exact capacity.
    pub(super) fn extend(&mut self, cx: &mut Context<'_>, id: SubscriptionId, queued: usize) {
        if *self == Self::Available && queued >= MAX_ITEMS {
            let until = cx.now.mono.saturating_add(TIME_PER_ITEM * MAX_ITEMS as u32);
            *self = Self::Extended { until };
            cx.shared.timers.insert(until, Timer::Grace(id));
        }
    }

    /// Ends the pause or the extension, and prevents another.
    pub(super) fn end(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if let Self::Running { until } | Self::Extended { until } =
            core::mem::replace(self, Self::Used)
        {
            cx.shared.timers.cancel(Some(until), Timer::Grace(id));
            cx.shared.in_grace.retain(|other| *other != id);
        }
    }
}
