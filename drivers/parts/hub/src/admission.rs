//! Publishes to an in-process topic that may be full, for the async, blocking and non-waiting calls
//! alike. Publishers that wait for room are served in order, and a new one cannot take their place.

use std::future::poll_fn;
use std::task::{Poll, Waker};
use std::time::Duration;

use tidings::hub::PublisherId;

use crate::shared::{Shared, State};
use crate::waiters::Ticket;
use crate::{Error, Payload, Refused, blocking};

/// A handle that publishes.
pub(crate) trait Sender<T: Payload>: Sized {
    type Accepted;

    fn shared(&self) -> &Shared<T>;

    fn publisher(&self) -> Option<PublisherId>;

    /// Passes the message to the topic.
    fn store(&self, state: &mut State<T>, payload: T) -> Result<Self::Accepted, Refused<T>>;
}

#[inline(always)]
pub(crate) fn try_publish<T: Payload, S: Sender<T>>(
    sender: &S,
    payload: T,
) -> Result<S::Accepted, Refused<T>> {
    let mut state = sender.shared().lock();
    let ahead = state.need_room.len();
    let result = admit(sender, &mut state, ahead, payload);
    Shared::unlock(state);
    result
}

pub(crate) async fn publish<T: Payload, S: Sender<T>>(
    sender: &S,
    payload: T,
) -> Result<S::Accepted, Refused<T>> {
    let mut waiting = match try_publish(sender, payload) {
        Ok(accepted) => return Ok(accepted),
        Err(refused) => Waiting::new(sender, refused),
    };
    poll_fn(|cx| waiting.poll(cx.waker())).await
}

#[inline]
pub(crate) fn blocking_publish<T: Payload, S: Sender<T>>(
    sender: &S,
    payload: T,
    timeout: Duration,
) -> Result<S::Accepted, Refused<T>> {
    try_publish(sender, payload).or_else(|refused| {
        let mut waiting = Waiting::new(sender, refused);
        blocking::wait(timeout, |waker| waiting.poll(waker)).unwrap_or_else(|| Err(waiting.take()))
    })
}

/// Publishes if that leaves a place for each of the publishers that wait `ahead`.
#[inline(always)]
fn admit<T: Payload, S: Sender<T>>(
    sender: &S,
    state: &mut State<T>,
    ahead: usize,
    payload: T,
) -> Result<S::Accepted, Refused<T>> {
    if ahead > 0
        && let Err(reason) = state.topic.check_publish(sender.publisher(), ahead)
    {
        return Err(Refused { reason, payload });
    }
    let accepted = sender.store(state, payload)?;
    state.wake_readers();
    Ok(accepted)
}

/// A publish that waits for room or for a receipt slot. Dropping it passes its place on.
struct Waiting<'a, T: Payload, S: Sender<T>> {
    sender: &'a S,
    refused: Option<Refused<T>>,
    room: Ticket,
    slot: Ticket,
    queued: bool,
}

impl<'a, T: Payload, S: Sender<T>> Waiting<'a, T, S> {
    fn new(sender: &'a S, refused: Refused<T>) -> Self {
        Self {
            sender,
            refused: Some(refused),
            room: Ticket::default(),
            slot: Ticket::default(),
            queued: false,
        }
    }

    fn take(&mut self) -> Refused<T> {
        self.refused
            .take()
            .expect("a finished publish is not polled")
    }

    fn poll(&mut self, waker: &Waker) -> Poll<Result<S::Accepted, Refused<T>>> {
        let (sender, payload) = (self.sender, self.take().payload);
        let (result, _old_wakers) = sender.shared().with(|state| {
            let queued = state.need_room.len();
            let ahead = state.need_room.position(self.room).unwrap_or(queued);
            let result = admit(sender, state, ahead, payload);
            let reason = result.as_ref().err().map(|refused| refused.reason);
            self.queued = matches!(reason, Some(Error::Full | Error::MaxInFlight));
            let room = match reason {
                Some(Error::Full) => state.need_room.register(&mut self.room, waker),
                _ => state.need_room.remove(self.room),
            };
            let slot = match reason {
                Some(Error::MaxInFlight) => state.need_slot.register(&mut self.slot, waker),
                _ => state.need_slot.remove(self.slot),
            };
            (result, [room, slot])
        });
        if self.queued {
            self.refused = result.err();
            return Poll::Pending;
        }
        Poll::Ready(result)
    }
}

impl<T: Payload, S: Sender<T>> Drop for Waiting<'_, T, S> {
    fn drop(&mut self) {
        if self.queued {
            self.sender.shared().with(|state| {
                [
                    state.need_room.remove(self.room),
                    state.need_slot.remove(self.slot),
                ]
            });
        }
    }
}
