//! The one `finish` of a node, with which closing loses nothing silently.
//!
//! It has two phases. First it stops the services, and waits for the requests that their handlers
//! hold. Handlers may still publish. Then it fails those requests, refuses new calls, and waits for
//! the line, the outcomes and the replies. When its time is up, whatever is left counts as failed.
//!
//! Overlapping calls share one result, and the earliest deadline counts. The driver closes the
//! client after [`LineEvent::Finished`].

use core::task::Poll;

use super::Client;
use super::waits::{FINISH, LASTING};
use crate::call::RequestId;
use crate::client::line::LineEvent;
use crate::client::publishing::{Interest, Publishing};
use crate::{Duration, Instant, NotAccepted, Now, Refusal, soonest};

/// How long handlers have for their replies.
const HELD: Duration = Duration::from_secs(5);
/// How long a node without a link waits for calls whose callers learn the results anyway. Closing
/// then ends within 5 s.
const WITHOUT_LINK: Duration = Duration::from_millis(4750);
/// The interval at which the node dials meanwhile.
const REDIAL: Duration = Duration::from_secs(1);
/// A service needs about five round trips to stop, which deserves no warning on a distant link.
const STOP_ROUND_TRIPS: u32 = 10;

const UNANSWERED: &str = "the node has closed before its handler replied";

/// How far `finish` has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::exhaustive_enums, reason = "only our own drivers use it")]
pub enum FinishPhase {
    /// It waits for the requests that handlers hold.
    Handlers,
    /// It refuses new calls, and waits for the earlier ones.
    Answers,
    /// Only closing is left.
    Ended,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Finish {
    phase: FinishPhase,
    /// When the present wait began.
    since: Instant,
    held_until: Instant,
    /// The earliest deadline that a caller has chosen.
    deadline: Option<Instant>,
    /// Whether a caller has chosen none.
    has_default_limit: bool,
    /// Whether the driver still has work of its own, such as an outbox.
    is_delayed: bool,
    has_warned: bool,
    unanswered_before: u64,
    /// When the node was first seen without a link, and when it has last dialled since.
    unlinked: Option<(Instant, Instant)>,
    result: Option<Result<(), NotAccepted>>,
    /// A pointer, so that firmware which never finishes does not link the code.
    advance: fn(&mut Client),
}

#[doc(hidden)]
impl Client {
    /// Begins to finish, or brings the deadline forward. With `is_delayed`, the second phase lasts
    /// until [`resume_finish`](Self::resume_finish) or the deadline.
    ///
    /// Returns false if an earlier call has reported the result, so that this one must not.
    pub fn finish(&mut self, now: Now, within: Option<Duration>, is_delayed: bool) -> bool {
        let (now, unanswered_before) = (self.advance_clock(now).mono, self.unanswered_replies());
        self.run_line = Some(Self::run_line);
        let finish = self.finish.get_or_insert_with(|| Finish {
            phase: FinishPhase::Handlers,
            since: now,
            held_until: now.saturating_add(HELD),
            deadline: None,
            has_default_limit: false,
            is_delayed,
            has_warned: false,
            unanswered_before,
            unlinked: None,
            result: None,
            advance: Self::advance_finish,
        });
        finish.has_default_limit |= within.is_none();
        if let Some(within) = within {
            finish.deadline = soonest(finish.deadline, Some(now.saturating_add(within)));
            // The failures of the held requests need time to leave.
            finish.held_until = finish.held_until.min(now.saturating_add(within / 2));
        }
        let shares_result = finish.result.is_none();
        self.run_line();
        shares_result
    }

    /// Reports that the driver's own work has ended.
    pub fn resume_finish(&mut self, now: Now) {
        let now = self.advance_clock(now).mono;
        if let Some(finish) = self.finish.as_mut().filter(|it| it.is_delayed) {
            (finish.is_delayed, finish.since) = (false, now);
            self.run_line();
        }
    }

    /// Ends the first phase of `finish`, for a driver which knows that no handler can run.
    pub fn stop_awaiting_handlers(&mut self, now: Now) {
        let now = self.advance_clock(now).mono;
        if let Some(finish) = &mut self.finish {
            finish.held_until = now;
            self.run_line();
        }
    }

    /// Fails a request whose handler cannot answer it before the node has closed.
    pub fn fail_held(&mut self, now: Now, request: RequestId) {
        // If even this cannot be sent, the call times out.
        self.reply(now, request, Err(UNANSWERED)).ok();
    }

    /// Returns `None` before `finish`.
    pub fn finish_phase(&self) -> Option<FinishPhase> {
        self.finish.as_ref().map(|it| it.phase)
    }

    /// The failures that no flush has returned, once `finish` has ended.
    pub fn poll_finish(&mut self) -> Option<Result<(), NotAccepted>> {
        let finish = (self.finish.as_mut()).filter(|it| it.phase == FinishPhase::Ended)?;
        if finish.result.is_none()
            && let Poll::Ready(result) = self.publishing.submissions.poll_flush(0)
        {
            finish.result = Some(result);
        }
        finish.result
    }
}

impl Client {
    #[inline]
    pub(super) fn takes_calls(&self) -> bool {
        self.finish_phase() < Some(FinishPhase::Answers)
    }

    #[inline]
    pub(super) fn is_finishing(&self) -> bool {
        (self.finish_phase()).is_some_and(|phase| phase != FinishPhase::Ended)
    }

    /// When `finish` gives up, unless the client makes progress before.
    pub(super) fn finish_ends_at(&self) -> Option<Instant> {
        self.end_of(self.finish.as_ref()?)
    }

    pub(super) fn advance_finish_if_begun(&mut self) {
        if let Some(advance) = self.finish.as_ref().map(|it| it.advance) {
            advance(self);
        }
    }

    fn advance_finish(&mut self) {
        let Some(mut finish) = self.finish.filter(|_| self.is_finishing()) else {
            return;
        };
        // This also ends a service that has begun since the last run.
        self.stop_application_services(self.now);
        let is_over = self.is_time_up(&mut finish);
        if finish.phase == FinishPhase::Handlers && self.release_handlers(&finish, is_over) {
            (finish.phase, finish.since) = (FinishPhase::Answers, self.now.mono);
            self.line.check_by(self.now.mono.saturating_add(FINISH));
        }
        if finish.phase == FinishPhase::Answers {
            let is_done = !self.awaits_publications(&mut finish) && self.has_answered_callers();
            if is_done || is_over {
                finish.phase = FinishPhase::Ended;
                self.end_finish(self.now, is_done);
                self.fail_line();
                self.with_publishing(Publishing::settle_all);
                let unanswered = self.unanswered_replies() - finish.unanswered_before;
                self.announce(LineEvent::Finished(unanswered));
            } else if !finish.is_delayed {
                self.warn_of_finish(&mut finish);
            }
        }
        self.finish = Some(finish);
    }

    /// Sets the timer if there is time left.
    fn is_time_up(&mut self, finish: &mut Finish) -> bool {
        let now = self.now.mono;
        // An endpoint's submissions have their own limits, and no caller that could give up.
        let advanced_at = match self.line.endpoint_calls > 0 {
            true => now,
            false => self.line.advanced_at,
        };
        finish.since = finish.since.max(advanced_at);
        match self.end_of(finish) {
            Some(end) if end <= now => return true,
            Some(end) => self.line.check_by(end),
            None => {}
        }
        self.closed
    }

    fn end_of(&self, finish: &Finish) -> Option<Instant> {
        let by_default = (finish.has_default_limit && !finish.is_delayed).then(|| {
            let limit = finish.since.saturating_add(FINISH);
            limit.max(self.advancing_until().unwrap_or(limit))
        });
        soonest(finish.deadline, by_default)
    }

    /// Returns whether the first phase is over, and then fails the requests that handlers hold.
    fn release_handlers(&mut self, finish: &Finish, is_over: bool) -> bool {
        let held = self.responder().map(|it| it.held()).unwrap_or_default();
        if !held.is_empty() && !is_over && self.now.mono < finish.held_until {
            self.line.check_by(finish.held_until);
            return false;
        }
        for request in held {
            self.fail_held(self.now, request);
        }
        true
    }

    fn awaits_publications(&mut self, finish: &mut Finish) -> bool {
        let has_callers = !self.line.is_empty()
            || self.publishing.has(Interest::Send)
            || self.publishing.has(Interest::Ticket);
        let awaits_callers = has_callers && self.may_get_link(finish);
        awaits_callers
            || finish.is_delayed
            || self.open_submissions() > 0
            || self.publishing.has(Interest::Endpoint)
            || self.line.endpoint_calls > 0
    }

    /// Whether the node has a link, or has lacked one only briefly. It then dials each second.
    fn may_get_link(&mut self, finish: &mut Finish) -> bool {
        let now = self.now.mono;
        if self.has_link() {
            finish.unlinked = None;
            return true;
        }
        let (since, dial_at) = finish.unlinked.get_or_insert((now, now));
        let end = since.saturating_add(WITHOUT_LINK);
        if end <= now {
            return false;
        }
        if *dial_at <= now {
            *dial_at = now.saturating_add(REDIAL);
            self.dial_now(self.now);
        }
        self.line.check_by(end.min(*dial_at));
        true
    }

    /// A hosted distributor serves until nothing else is left. The wait then goes on while its
    /// mailbox drains, which the application's services may have shared.
    fn has_answered_callers(&mut self) -> bool {
        if !self.owes_answers() {
            self.stop_distributor(self.now);
            self.stop_application_services(self.now);
        }
        !self.owes_answers()
    }

    fn warn_of_finish(&mut self, finish: &mut Finish) {
        let usual = match self.open_submissions() {
            0 => self.round_trip().saturating_mul(STOP_ROUND_TRIPS),
            _ => Duration::ZERO,
        };
        let since = finish.since.max(self.line.quiet_until);
        let at = since.saturating_add(LASTING.saturating_add(usual));
        if self.now.mono < at {
            self.line.check_by(at);
        } else if !core::mem::replace(&mut finish.has_warned, true) {
            let limit = (finish.deadline).map_or(FINISH, |end| end.saturating_since(finish.since));
            self.announce(LineEvent::Stalled(Refusal::NoStation, limit));
        }
    }
}
