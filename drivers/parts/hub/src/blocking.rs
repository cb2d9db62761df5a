//! Polls a future on a plain thread, which sleeps between polls. The `blocking_` methods use this,
//! and so need no async runtime.

use std::sync::Arc;
use std::task::{Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

thread_local! {
    static WAKER: Waker = new_waker();
}

fn new_waker() -> Waker {
    Arc::new(Unpark(thread::current())).into()
}

/// Parks the thread between calls of `poll`. Returns `None` if the timeout expires.
#[inline(never)]
pub(crate) fn wait<R>(timeout: Duration, mut poll: impl FnMut(&Waker) -> Poll<R>) -> Option<R> {
    let waker = WAKER.try_with(Waker::clone).unwrap_or_else(|_| new_waker());
    let deadline = Instant::now().checked_add(timeout);
    loop {
        if let Poll::Ready(result) = poll(&waker) {
            return Some(result);
        }
        match deadline {
            Some(at) => thread::park_timeout(at.checked_duration_since(Instant::now())?),
            None => thread::park(),
        }
    }
}
