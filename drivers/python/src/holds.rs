//! Remembers which request each thread or greenlet has in hand, so that a `close` in a signal
//! handler does not wait for the code that it has interrupted.
//!
//! A request is in the hands of its taker until that asks for the next one, or until another thread
//! uses it. This is noted here and not in Python, where a signal could come first.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::{self, ThreadId};

use tidings::call::RequestId;

/// A thread, and the id of its greenlet or 0.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Taker(ThreadId, usize);

impl Taker {
    pub(crate) fn current(greenlet: usize) -> Self {
        Self(thread::current().id(), greenlet)
    }
}

/// The holds of one node, with at most one for each taker. Only a thread with the GIL locks them.
#[derive(Clone, Default)]
pub(crate) struct Holds(Arc<Mutex<Vec<Weak<Hold>>>>);

impl Holds {
    /// Call it when `taker` asks for its next request.
    pub(crate) fn release(&self, taker: Taker) {
        (self.lock()).retain(|hold| hold.upgrade().is_some_and(|it| it.taker != taker));
    }

    /// The hold ends when the result is dropped, at the latest.
    pub(crate) fn add(&self, taker: Taker, request: RequestId) -> Arc<Hold> {
        // The tasks of an event loop are one taker, and may have asked together.
        self.release(taker);
        let hold = Arc::new(Hold {
            taker,
            request,
            is_handed_on: AtomicBool::new(false),
        });
        self.lock().push(Arc::downgrade(&hold));
        hold
    }

    /// The requests in the hands of one greenlet of this thread, or of all.
    pub(crate) fn of_this_thread(&self, greenlet: Option<usize>) -> Vec<RequestId> {
        let is_wanted = |hold: &Arc<Hold>| {
            hold.taker == Taker::current(greenlet.unwrap_or(hold.taker.1))
                && !hold.is_handed_on.load(Ordering::Relaxed)
        };
        let holds = self.lock();
        let wanted = holds.iter().filter_map(Weak::upgrade).filter(is_wanted);
        wanted.map(|hold| hold.request).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Weak<Hold>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) struct Hold {
    taker: Taker,
    request: RequestId,
    is_handed_on: AtomicBool,
}

impl Hold {
    /// Notes that the current thread uses the request.
    pub(crate) fn note_use(&self) {
        if self.taker.0 != thread::current().id() {
            self.is_handed_on.store(true, Ordering::Relaxed);
        }
    }
}
