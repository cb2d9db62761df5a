//! Tells the tasks that read the streams whether anybody at this station waits for new entries.
//!
//! An idle station would spend most of its CPU time waking up for each entry. It therefore lets
//! entries accumulate, and reads them together.

use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::sync::watch;
use tokio::task::{coop, yield_now};
use tokio::time::{Instant, timeout};

/// How long an idle station lets entries gather.
const REST: Duration = Duration::from_millis(20);
/// A station without subscribers is idle when it has made no request for this long.
const IDLE_AFTER: Duration = Duration::from_millis(500);

/// Holds the time of the station's last request, or `None` while it has subscribers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Demand(watch::Sender<Option<Instant>>);

impl Demand {
    /// Records a request of the station, and ends any rest.
    pub(crate) fn raise(&self, has_subscribers: bool) {
        self.0.send_replace((!has_subscribers).then(Instant::now));
    }

    /// Waits for the `next` entry: at once if the station is busy, and otherwise after a rest.
    pub(crate) async fn pace<T>(&self, next: impl Future<Output = T>) -> T {
        let mut changes = self.0.subscribe();
        let is_idle = changes.borrow().is_some_and(|at| at.elapsed() > IDLE_AFTER);
        if !is_idle {
            // The links send the previous entry before the next one is handled.
            yield_now().await;
            return next.await;
        }
        // This poll leaves no waker behind, so an entry does not end the rest.
        let mut next = pin!(next);
        if let Some(gathered) = coop::unconstrained(&mut next).now_or_never() {
            return gathered;
        }
        timeout(REST, changes.changed()).await.ok();
        next.await
    }
}
