//! Collects what the client's *line* reports about the calls of `send` and `submit`.
//!
//! The core keeps those calls in order, and has every rule of their waits. `src/line.ts` keeps one
//! promise for each call, and takes the results after each turn.

use std::collections::BTreeMap;

use tidings::endpoint::Endpoint;
use tidings::internal::endpoint::Plumbing as _;
use tidings::internal::node::{CallKind, LineEvent, Offered, Op};
use tidings::{Accepted, Now, Outcome, Publish, Refusal, Ticket};
use tidings_common::NodeError;
use tidings_common::node::line::Warning;
use tidings_common::node::{self as steps, Driver as _};
use wasm_bindgen::prelude::*;

use super::Driver;
use crate::errors::Failure;

#[derive(Default)]
pub(crate) struct Calls {
    /// The calls of `send` that await their outcomes.
    sent: BTreeMap<Ticket, Op>,
    news: Vec<News>,
    /// Whether TypeScript has yet to learn that the line waits for an epoch.
    pub(crate) wants_epochs: bool,
}

enum News {
    Refused(Op, CallKind, Refusal),
    Settled(Op, Outcome),
    Submitted(Op),
    Warning(Warning),
}

impl Calls {
    /// Handles `Ready::Line`.
    pub(crate) fn collect(&mut self, endpoint: &mut Endpoint, now: Now) {
        while let Some(event) = endpoint.client_mut().poll_line() {
            self.news.push(match event {
                LineEvent::Epoch(epoch) => {
                    endpoint.want_epoch(now, epoch);
                    self.wants_epochs = true;
                    continue;
                }
                LineEvent::Finished(0) => continue,
                LineEvent::Finished(count) => News::Warning(Warning::Unanswered(count)),
                LineEvent::Left(op, CallKind::Send, Ok(ticket)) => {
                    self.sent.insert(ticket, op);
                    continue;
                }
                LineEvent::Left(op, _, Ok(_)) => News::Submitted(op),
                LineEvent::Left(op, kind, Err(refused)) => News::Refused(op, kind, refused.reason),
                LineEvent::Stalled(cause, limit) => News::Warning(Warning::Stalled(cause, limit)),
            });
        }
    }

    pub(crate) fn handle_settled(&mut self, ticket: Ticket, outcome: Outcome) {
        if let Some(op) = self.sent.remove(&ticket) {
            self.news.push(News::Settled(op, outcome));
        }
    }
}

impl Driver {
    /// Hands a request to the line. Returns the number of the call, unless it has its result.
    pub(crate) fn line_up(&self, request: Publish, kind: CallKind) -> Result<Option<f64>, Failure> {
        let (request, now) = (steps::for_line(self, request)?, self.now());
        let mut state = self.lock();
        state.hold_line_for_renewal();
        let client = state.endpoint.client_mut();
        let (offered, failed) = (client.line_up(now, request, kind), client.submissions().1);
        let waiting = offered.map(|offered| match offered {
            Offered::Taken(op, ticket) if kind == CallKind::Send => {
                state.calls.sent.insert(ticket, op);
                Some(op)
            }
            Offered::Waiting(op) => Some(op),
            Offered::Kept(_) | Offered::Taken(..) => None,
        });
        drop(state);
        if kind.is_flushed() {
            steps::log_failures(self, failed.map(|it| (it, now.mono)));
        }
        let waiting = waiting.map_err(|refused| steps::line_error(self, kind, refused.reason))?;
        Ok(waiting.map(number))
    }

    /// Gives a call up. Returns false if that is too late, because it has its result.
    pub(crate) fn withdraw(&self, op: Op) -> bool {
        let (now, state) = (self.now(), &mut *self.lock());
        state.calls.collect(&mut state.endpoint, now);
        let (client, sent) = (state.endpoint.client_mut(), &mut state.calls.sent);
        if client.withdraw(op).is_some() {
            return true;
        }
        let Some(ticket) = sent
            .iter()
            .find_map(|(ticket, it)| (*it == op).then_some(*ticket))
        else {
            return false;
        };
        sent.remove(&ticket);
        client.abandon(ticket);
        true
    }

    /// Logs the warnings, and returns three values for each call that has ended: its number,
    /// whether it has succeeded, and its result or its error.
    pub(crate) fn take_results(&self) -> Vec<JsValue> {
        let (all, mut results) = (std::mem::take(&mut self.lock().calls.news), Vec::new());
        let error = |error: NodeError| Failure::from(error).into();
        for news in all {
            let (op, result) = match news {
                // TypeScript has the error of its store.
                News::Refused(op, _, Refusal::EpochNotKept { .. }) => (op, Err(JsValue::NULL)),
                News::Refused(op, kind, why) => {
                    (op, Err(error(steps::line_error(self, kind, why))))
                }
                News::Settled(op, outcome) => match outcome.accepted() {
                    Ok(Accepted::Routed { subscribers }) => (op, Ok((subscribers as f64).into())),
                    Ok(_) => (op, Ok(JsValue::NULL)),
                    Err(failed) => (op, Err(error(failed.into()))),
                },
                News::Submitted(op) => (op, Ok(JsValue::NULL)),
                News::Warning(warning) => {
                    (self.context().log()).warning(warning, || steps::delay(self));
                    continue;
                }
            };
            let is_ok = result.is_ok();
            let (Ok(value) | Err(value)) = result;
            results.extend([number(op).into(), is_ok.into(), value]);
        }
        results
    }
}

fn number(op: Op) -> f64 {
    op.0 as f64
}
