//! A call in progress.
//!
//! Each call that can wait returns a `Step`, which wraps a Rust future. There is no executor and no
//! waker: TypeScript polls the step until it has a result.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use wasm_bindgen::prelude::*;

use crate::errors::Failure;

type Call = Pin<Box<dyn Future<Output = Result<JsValue, Failure>>>>;

/// Makes progress only when it is polled. Freeing it cancels the call.
#[wasm_bindgen]
pub struct Step(Option<Call>);

impl Step {
    pub(crate) fn new(call: impl Future<Output = Result<JsValue, Failure>> + 'static) -> Self {
        Self(Some(Box::pin(call)))
    }
}

#[wasm_bindgen]
impl Step {
    /// Returns `undefined` until the call has a result, and that only once.
    pub fn poll(&mut self) -> Result<JsValue, Failure> {
        let mut context = Context::from_waker(Waker::noop());
        match self.0.as_mut().map(|call| call.as_mut().poll(&mut context)) {
            Some(Poll::Ready(result)) => {
                self.0 = None;
                result
            }
            _ => Ok(JsValue::UNDEFINED),
        }
    }
}

/// Repeats `attempt` at every poll, until it has a result.
pub(crate) async fn until<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    poll_fn(|_| attempt().map_or(Poll::Pending, Poll::Ready)).await
}
