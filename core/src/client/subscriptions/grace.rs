//! Pauses a subscription's input briefly during a burst, so that the application can empty its
//! queue before that overflows and loses messages.
//!
//! Messages that share one signature (a batch) are so cheap to verify that they can fill a queue
//! before the scheduler lets the application run. The pause serves the subscriptions that flow
//! control does not protect from this.
//!
//! While the pause is `Running`, the client stops reading the connections that feed the
//! subscription. If its timer fires before the queue is empty, it becomes `Used` and the queue's
//! `OnFull` policy applies, so a stuck application cannot block the other subscriptions. It becomes
//! `Available` again only when the application empties the queue.
//!
//! Messages that have waited for a membership lookup are released in one call, and may be more than
//! the queue takes, so that even the quickest application would lose some. The queue is then
//! `Extended` into its reserve for the length of a pause. The input pauses only if that is not
//! enough.

use super::shared::{Context, Timer};
use crate::SubscriptionId;
use crate::api::notice::Item;
use crate::base::time::{Duration, Instant};
use crate::inbound::queue::HeapQueue;

/// The pause begins at this many items, or when the queue is half full.
const MAX_ITEMS: usize = 500;

/// The pause lasts this long for each queued item at which it begins. An application can therefore
/// slow its connections to about the pace of individually signed messages.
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

    /// Extends a queue that is filling up with the messages that a membership lookup has released.
    /// A queue of fewer than `MAX_ITEMS` keeps its exact capacity.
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
