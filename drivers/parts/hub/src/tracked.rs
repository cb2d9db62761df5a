//! Publishing with acknowledgements. A `TrackedPublisher` returns a `Receipt` for each message,
//! which resolves to its outcome.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tidings::hub::PublisherId;

use crate::admission::{self, Sender};
use crate::shared::{ReceiptState, Shared, State};
use crate::{Outcome, Payload, Refused, Tracking, blocking};

/// Publishes messages that need acknowledgement. Clones share one `max_in_flight` limit.
#[derive(Clone, Debug)]
pub struct TrackedPublisher<T: Payload>(Arc<Publisher<T>>);

impl<T: Payload> TrackedPublisher<T> {
    pub(crate) fn new(shared: Arc<Shared<T>>, tracking: Tracking) -> Self {
        let id = shared.with(|state| state.topic.open_publisher(tracking));
        Self(Arc::new(Publisher { shared, id }))
    }

    /// Waits for a receipt slot and for room in every group, and then publishes.
    ///
    /// # Cancel safety
    /// Dropping the future drops the payload. Nothing is published, and no id or slot is used.
    ///
    /// # Errors
    /// The topic is closed.
    pub async fn publish(&self, payload: T) -> Result<Receipt<T>, Refused<T>> {
        admission::publish(&*self.0, payload).await
    }

    /// Publishes without waiting.
    ///
    /// # Errors
    /// The topic is closed, `max_in_flight` receipts are open, or a group is full.
    pub fn try_publish(&self, payload: T) -> Result<Receipt<T>, Refused<T>> {
        admission::try_publish(&*self.0, payload)
    }

    /// Like [`publish`](Self::publish), but blocks the thread.
    ///
    /// # Errors
    /// The topic is closed. After the timeout, the errors of [`try_publish`](Self::try_publish).
    pub fn blocking_publish(
        &self,
        payload: T,
        timeout: Duration,
    ) -> Result<Receipt<T>, Refused<T>> {
        admission::blocking_publish(&*self.0, payload, timeout)
    }
}

#[derive(Debug)]
struct Publisher<T: Payload> {
    shared: Arc<Shared<T>>,
    id: PublisherId,
}

impl<T: Payload> Sender<T> for Publisher<T> {
    type Accepted = Receipt<T>;

    fn shared(&self) -> &Shared<T> {
        &self.shared
    }

    fn publisher(&self) -> Option<PublisherId> {
        Some(self.id)
    }

    fn store(&self, state: &mut State<T>, payload: T) -> Result<Receipt<T>, Refused<T>> {
        let (now, key) = (self.shared.now(), state.receipts.vacant_key());
        let id = state.topic.publish_tracked(now, self.id, key, payload)?;
        state.receipts.insert(ReceiptState::Open(None));
        self.shared.arm(state);
        Ok(Receipt {
            shared: self.shared.clone(),
            key,
            id,
            outcome: None,
        })
    }
}

impl<T: Payload> Drop for Publisher<T> {
    fn drop(&mut self) {
        self.shared
            .with(|state| state.topic.close_publisher(self.id));
    }
}

/// The future outcome of a tracked message. Awaiting `&mut receipt` is cancel safe and repeatable.
///
/// Dropping a receipt cancels nothing. The message keeps its slot until it settles.
#[derive(Debug)]
pub struct Receipt<T: Payload> {
    shared: Arc<Shared<T>>,
    /// The entry in `State::receipts`. It is valid until `outcome` is set.
    key: usize,
    id: u64,
    outcome: Option<Outcome>,
}

impl<T: Payload> Receipt<T> {
    /// The message's id.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Blocks until the outcome is known. Returns `None` if the timeout expires first.
    pub fn blocking_wait(&mut self, timeout: Duration) -> Option<Outcome> {
        blocking::wait(timeout, |waker| self.poll_outcome(waker))
    }

    fn poll_outcome(&mut self, waker: &Waker) -> Poll<Outcome> {
        self.update(|| ReceiptState::Open(Some(waker.clone())));
        self.outcome.clone().map_or(Poll::Pending, Poll::Ready)
    }

    /// Collects the outcome, or replaces the state of a receipt that is still open.
    fn update(&mut self, if_open: impl FnOnce() -> ReceiptState) {
        if self.outcome.is_some() {
            return;
        }
        let previous = self
            .shared
            .with(|state| match &mut state.receipts[self.key] {
                ReceiptState::Settled(_) => state.receipts.remove(self.key),
                open => std::mem::replace(open, if_open()),
            });
        if let ReceiptState::Settled(outcome) = previous {
            self.outcome = Some(outcome);
        }
    }
}

impl<T: Payload> Future for Receipt<T> {
    type Output = Outcome;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Outcome> {
        self.poll_outcome(cx.waker())
    }
}

impl<T: Payload> Drop for Receipt<T> {
    fn drop(&mut self) {
        self.update(|| ReceiptState::Dropped);
    }
}
