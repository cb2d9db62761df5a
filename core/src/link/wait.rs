//! A client's wait for a frame from a station, on a link that may be slow.
//!
//! A fixed timeout would fail a request that is merely queued behind other bytes. A `Wait`
//! therefore combines two rules: its `AnswerTimer` leaves out the time in which the client does not
//! read, and its `Extension` moves a passed deadline while bytes still cross the link (see
//! `traffic.rs`). The second rule applies only to links with the capability `slow_links`.
//!
//! The owner passes a `LinkClock`, which is a snapshot of the connection, to each check. If neither
//! rule gives more time, the check returns `None`, and the owner handles the failure.

use super::answer_timer::{AnswerTimer, ReadClock, STATION_TIMEOUT};
use super::connection::Connection;
use super::traffic::{Extension, Traffic};
use crate::base::time::{Duration, Instant};

/// The current time, with the pauses and the traffic of one link.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkClock {
    pub(crate) read: ReadClock,
    traffic: Option<Traffic>,
    /// The byte of the output by which all present requests end, at the latest.
    output_end: u64,
    /// The bytes of requests that are queued or unanswered.
    backlog: u64,
}

impl LinkClock {
    #[inline]
    pub(crate) fn of<T>(connection: &Connection<T>, now: Instant) -> Self {
        Self {
            read: ReadClock {
                now,
                paused_total: connection.paused_time(now),
                is_paused: connection.is_paused(),
            },
            traffic: connection.traffic().copied(),
            output_end: connection.link.queued(),
            backlog: 0,
        }
    }

    /// Adds requests of which the driver may not have taken all bytes yet.
    #[inline]
    pub(crate) fn with_queued(mut self, bytes: usize) -> Self {
        self.output_end += bytes as u64;
        self.with_transmitted(bytes)
    }

    /// Adds unanswered requests that the driver has taken.
    #[inline]
    pub(crate) fn with_transmitted(mut self, bytes: usize) -> Self {
        self.backlog += bytes as u64;
        self
    }

    /// Lets the backlog excuse a silence of at most `limit`, at a millisecond for each byte.
    pub(crate) fn excusing_at_most(mut self, limit: Duration) -> Self {
        let bytes = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
        self.backlog = self.backlog.min(bytes);
        self
    }
}

/// How long a station may be silent on one link.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    pub(crate) answer: Duration,
    /// That for an accepted subscription, of which the station reports once in a probe interval.
    pub(crate) subscription: Duration,
}

impl Timeouts {
    pub(crate) fn of<T>(connection: &Connection<T>) -> Self {
        let answer = connection.timeout();
        // The interval leaves only the usual margin for a report that is late.
        let grown_by = answer.saturating_sub(STATION_TIMEOUT);
        Self {
            answer,
            subscription: connection.link.probe_every().max(STATION_TIMEOUT) + grown_by,
        }
    }
}

/// One wait. Its owner schedules the checks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wait {
    began: Instant,
    extended_to: Instant,
    pub(crate) timer: AnswerTimer,
    extension: Extension,
}

impl Wait {
    /// Starts to wait for the answer to a request that has been queued.
    ///
    /// The request's exact place in the output is not known yet, so this assumes the latest one.
    #[inline]
    pub(crate) fn for_answer(clock: &LinkClock) -> Self {
        Self::new(clock, clock.output_end)
    }

    /// Starts to wait for a frame that the station sends without a request.
    #[inline]
    pub(crate) fn for_frame(clock: &LinkClock) -> Self {
        Self::new(clock, 0)
    }

    #[inline]
    fn new(clock: &LinkClock, request_end: u64) -> Self {
        Self {
            began: clock.read.now,
            extended_to: clock.read.now,
            timer: AnswerTimer::start(clock.read),
            extension: Extension::new(clock.traffic.as_ref(), request_end),
        }
    }

    /// Runs the check scheduled for `due`. Returns the next one, or `None` if the wait has failed.
    pub(crate) fn check(
        &mut self,
        clock: &LinkClock,
        due: Instant,
        timeout: Duration,
    ) -> Option<Instant> {
        if let Some(next) = self.timer.check(clock.read, due, timeout) {
            return Some(next);
        }
        let next = self.extend(clock, timeout)?;
        self.timer.postpone(next.saturating_since(clock.read.now));
        Some(next)
    }

    /// Returns a later deadline for a wait whose `timeout` has passed, if the link is merely slow.
    pub(crate) fn extend(&mut self, clock: &LinkClock, timeout: Duration) -> Option<Instant> {
        let (now, traffic) = (clock.read.now, clock.traffic.as_ref()?);
        let in_transit = clock.backlog.min(traffic.unconfirmed(clock.output_end));
        let timeout = traffic.stretch_wait(timeout, in_transit);
        self.extended_to = self.extended_to.max(self.began.saturating_add(timeout));
        if self.extended_to <= now {
            self.extended_to = self.extension.extend(now, traffic, timeout)?;
        }
        Some(self.extended_to)
    }
}
