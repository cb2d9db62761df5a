//! The subscriber that a conformance case plays when it tests the flow control or the history of a
//! station (server).
//!
//! A `Reader` has one subscription, with the id 1. It tells the station how much it may send, and
//! checks that the expected publications and the end of a replay arrive in the right order.

use std::time::Duration;

use tidings::code::SubscribeRefusal;
use tidings::wire::capability::HISTORY;
use tidings::wire::{Credit, CreditLimits, Frame, Position, ResumeOutcome, Subscribed};

use crate::connection::Connection;
use crate::wait::{Checked, NotApplicable, Timeout, wait_for};

/// How long a station gets to send an event that it must not send.
const QUIET: Duration = Duration::from_millis(100);

pub(crate) struct Reader {
    pub(crate) connection: Connection,
    pub(crate) outcome: ResumeOutcome,
    pub(crate) position: Position,
    timeout: Timeout,
    /// The number of events so far.
    events: u64,
    /// The number of events that preceded `replayed`.
    replayed: Option<u64>,
    /// The number of events that preceded `caught_up`.
    caught_up: Option<u64>,
}

enum Next<T> {
    Replayed,
    CaughtUp,
    /// The retention may remove the entries of earlier runs while a history starts.
    OlderLoss,
    Event(T),
    Other(T),
}

impl Reader {
    /// Waits for `subscribed`. The case does not apply if the answer is `not_kept`.
    pub(crate) fn accepted(mut connection: Connection, timeout: Timeout) -> Checked<Self> {
        let may_refuse = connection.supports(HISTORY);
        let answer = connection.expect("subscribed", |frame| match frame {
            Frame::Subscribed(answer @ Subscribed { id: 1, .. }) => Some(Some(answer)),
            frame => (may_refuse && is_not_kept(frame)).then_some(None),
        })?;
        let not_kept = NotApplicable("the station does not keep the realm conformance");
        let answer = answer.ok_or(not_kept)?;
        Ok(Self {
            connection,
            outcome: answer.resume,
            position: answer.position,
            timeout,
            events: 0,
            replayed: None,
            caught_up: None,
        })
    }

    pub(crate) fn grant(&mut self, limits: CreditLimits) {
        self.connection
            .queue(&Frame::Credit(Credit { id: 1, limits }));
    }

    /// Expects this publication unchanged, at a higher offset than the one before.
    pub(crate) fn expect_event(&mut self, seq: u64, wanted: &[u8]) -> Checked {
        let last = self.position.offset;
        let expected = format!("fact {seq} at an offset above {last}");
        self.position.offset = self.expect(&expected, |frame| match frame {
            Frame::Event(event) if event.id == 1 && event.publication == wanted => {
                (event.offset > last).then_some(event.offset)
            }
            _ => None,
        })?;
        Ok(())
    }

    /// Expects the station to send no event for a moment. That moment begins when the station has
    /// read all requests, because a `pong` may overtake an event.
    pub(crate) fn expect_no_event(&mut self, why: &str) -> Checked {
        self.expect_only_a_pong(why)?;
        std::thread::sleep(QUIET);
        self.expect_only_a_pong(why)
    }

    fn expect_only_a_pong(&mut self, why: &str) -> Checked {
        self.connection.queue_ping(0);
        self.expect(&format!("no event {why}"), |frame| {
            matches!(frame, Frame::Pong(_)).then_some(())
        })
    }

    /// Expects `caught_up` directly after the events so far.
    pub(crate) fn expect_caught_up(&mut self) -> Checked {
        let after = wait_for("caught_up", self.timeout, || {
            if self.caught_up.is_none() {
                self.poll(|_| None::<()>)?;
            }
            Ok(self.caught_up)
        })?;
        match self.events {
            all if all == after => Ok(()),
            all => Err(format!("expected caught_up after {all} events, not after {after}").into()),
        }
    }

    /// Like [`Self::expect_caught_up`]. `replayed` must lie between the `stored` events and it.
    pub(crate) fn expect_end_of_history(&mut self, stored: u64) -> Checked {
        self.expect_caught_up()?;
        match self.replayed {
            Some(after) if after >= stored => Ok(()),
            Some(after) => {
                Err(format!("expected replayed after {stored} events, not after {after}").into())
            }
            None => Err("expected replayed before caught_up".into()),
        }
    }

    /// Like [`Connection::expect`], but `replayed` and `caught_up` may each pass once.
    pub(crate) fn expect<T>(
        &mut self,
        expected: &str,
        pick: impl Fn(Frame<'_>) -> Option<T>,
    ) -> Checked<T> {
        wait_for(expected, self.timeout, || self.poll(&pick))
    }

    /// Like [`Self::expect`], without waiting.
    pub(crate) fn poll<T>(&mut self, pick: impl Fn(Frame<'_>) -> Option<T>) -> Checked<Option<T>> {
        let is_behind = self.caught_up.is_none();
        let is_starting = self.events == 0 && self.connection.supports(HISTORY);
        let next = self.connection.poll(|frame| match frame {
            Frame::Replayed(1) if is_behind && self.replayed.is_none() => Some(Next::Replayed),
            Frame::CaughtUp(1) if is_behind => Some(Next::CaughtUp),
            Frame::Skipped(skipped) if skipped.id == 1 && is_starting => Some(Next::OlderLoss),
            Frame::Event(event) if event.id == 1 => pick(frame).map(Next::Event),
            _ => pick(frame).map(Next::Other),
        })?;
        match next {
            Some(Next::Replayed) => self.replayed = Some(self.events),
            Some(Next::CaughtUp) => self.caught_up = Some(self.events),
            Some(Next::Event(picked)) => {
                self.events += 1;
                return Ok(Some(picked));
            }
            Some(Next::Other(picked)) => return Ok(Some(picked)),
            Some(Next::OlderLoss) | None => {}
        }
        Ok(None)
    }
}

pub(crate) fn is_not_kept(frame: Frame<'_>) -> bool {
    matches!(frame, Frame::Refused(refused) if refused.reason == SubscribeRefusal::NotKept)
}
