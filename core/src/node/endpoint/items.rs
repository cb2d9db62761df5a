//! How a reader's *items*, its facts and notices, leave an endpoint.
//!
//! By default, `poll` takes them and returns each as a step. The application can instead *hold* a
//! reader, and pull its items when it is ready for them. Either way, an item stays in the reader's
//! bounded queue until it is handed out, so a commit never covers an item that still waits.

use super::Endpoint;
#[cfg(doc)]
use super::Step;
use super::waits::is_drained;
#[cfg(doc)]
use crate::Ready;
use crate::journal::record;
use crate::{Item, SubscriptionId};

/// Pulling items.
impl Endpoint {
    /// Stops or resumes [`Step::Item`] for a reader. Its backlog stays at the stations.
    ///
    /// Hold a reader while it is busy, or for its whole life if it uses
    /// [`poll_item`](Self::poll_item). [`Step::Other`] announces the items of a held reader with
    /// [`Ready::Subscription`].
    pub fn hold_items(&mut self, reader: SubscriptionId, hold: bool) {
        self.links.pump.hold_items(reader, hold);
    }

    /// Takes the next item of a [held](Self::hold_items) reader. Call it only when the application
    /// can process the item, because the next [`commit`](Self::commit) covers it. The
    /// [manual](crate::manual::driver#several-tasks) shows how async tasks share a node this way.
    ///
    /// After `None`, wait for [`Ready::Subscription`], and then pull until you get `None` again.
    /// That step may also come when there is no item. [`Notice::Ended`](crate::Notice::Ended) is
    /// the last item, unless [`stop_reading`](Self::stop_reading) or the node's end has discarded
    /// it.
    ///
    /// [`poll`](Self::poll) afterwards, even after `None`, so that the stations learn that the
    /// reader has room.
    ///
    /// A [worker](crate::Subscribe::worker) asks for a job when this returns `None`, and confirms
    /// it when this returns the job. Carry out the steps up to [`Step::Wait`] before that job
    /// blocks the driver's thread, or its sender gets the outcome `unknown` after 3 s.
    pub fn poll_item(&mut self, reader: SubscriptionId) -> Option<Item> {
        // The position is gone once `Ended` has been taken.
        if is_drained(self.client(), reader) {
            self.positions.end(self.links.pump.client_mut(), reader);
        }
        let item = self.links.pump.poll_item(reader)?;
        self.positions.handle_item(reader, &item);
        log_call!(self.log, pulled(reader, &item));
        record!(self, Entry::pulled(reader, &item));
        Some(item)
    }
}
