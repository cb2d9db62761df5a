//! Turns a handle with an async method for its next item into a `Stream`, for the `into_stream`
//! methods of readers, services and views.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;

/// Calls `next` for each item. Its future returns the item and the handle, or `None` at the end.
pub(crate) fn unfold<H, T, F>(handle: H, next: fn(H) -> F) -> impl Stream<Item = T> + Unpin
where
    F: Future<Output = Option<(T, H)>>,
{
    let running = Box::pin(Some(next(handle)));
    Unfold { next, running }
}

struct Unfold<H, F> {
    next: fn(H) -> F,
    /// `None` after the end. Every item reuses the box.
    running: Pin<Box<Option<F>>>,
}

impl<H, T, F: Future<Output = Option<(T, H)>>> Stream for Unfold<H, F> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<T>> {
        let Some(running) = self.running.as_mut().as_pin_mut() else {
            return Poll::Ready(None);
        };
        let (item, handle) = ready!(running.poll(cx)).unzip();
        let next = handle.map(self.next);
        self.running.set(next);
        Poll::Ready(item)
    }
}
