//! Keeps one subscription of an embedded node going across lost links. It holds the request to the
//! station, the position up to which it has read, and the *notices* that report possible losses.
//!
//! A subscription outlives the links. On each new one it sends a `subscribe` with its position, and
//! `Continuity` decides from the answer whether the application gets `Resumed` or `Gap`. It is
//! *carried* while the station serves it. The publications themselves go to the `Inbox`.
//!
//! After a refusal, it asks again with a backoff, and gives a notice if the reason is new. If it
//! has asked for history and the station does not store the realm on disk, it asks again at once
//! without history. If the station does not answer, or later sends neither events nor `progress`
//! before the deadline, `handle_timeout` makes the node end the link.

use heapless::Deque;

use super::checkpoint::SavedStation;
use super::connection::{Deadline, Established};
use super::{Notice, Sources, SubscriptionId};
use crate::code::{CloseReason, DropReason, GapReason, ObjectFault, SubscribeRefusal};
use crate::collections::TableKey;
use crate::inbound::continuity::{
    Accepted, Advance, CarrierSlot, Continuity, ContinuityEvent, Skip,
};
use crate::inbound::drop_report::{DropReports, Dropped, ReportSlot};
use crate::link::answer_timer::ReadClock;
use crate::link::backoff::Backoff;
use crate::wire::{self, CreditLimits, Frame, History, NUMBER_LIMIT, Pace, Publication};
use crate::{Duration, Instant, NodeId, Now, RealmId, Rng, WallMs, soonest, topic};

/// The node holds a replay back by not reading, so it grants all its credit in the request.
const UNLIMITED: CreditLimits = CreditLimits {
    items: NUMBER_LIMIT - 1,
    bytes: NUMBER_LIMIT - 1,
};

/// The circumstances in which a frame arrived.
pub(super) struct Arrival<'a> {
    pub(super) now: Now,
    pub(super) sent_after: Now,
    pub(super) clock: ReadClock,
    pub(super) link: Established<'a>,
}

enum State {
    /// The `subscribe` waits for a link or for room in the output.
    Unsent,
    Sent {
        request: u64,
        deadline: Deadline,
    },
    Refused {
        retry_at: Instant,
    },
    /// The `unsubscribe` waits for room in the output.
    Ending {
        request: u64,
    },
    Ended,
}

/// What the subscription has asked of the current link.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// Only publications that have not expired.
    Unexpired,
    /// The log of a kept realm (WIRE.md section 9.11).
    History,
    /// Like `Unexpired`, because the station has answered that it does not keep the realm.
    NotKept,
}

pub(super) struct Subscription<'a> {
    pub(super) id: SubscriptionId,
    /// When a station first accepted the subscription, or the time of its checkpoint.
    pub(super) accepted_at: Option<WallMs>,
    realm: RealmId,
    filter: &'a str,
    sources: Sources<'a>,
    is_worker: bool,
    state: State,
    scope: Scope,
    /// Whether a replay still owes its count. A loss of unknown size explains any shortfall.
    is_counted: bool,
    backoff: Backoff,
    /// The station's previous answer, if that was a refusal.
    refusal: Option<SubscribeRefusal>,
    /// With a single station it never sets a timer.
    continuity: Continuity<(), [CarrierSlot<()>; 1]>,
    /// The position of a checkpoint. It waits here until the node knows the wall time.
    saved: Option<SavedStation>,
    drops: DropReports<DropReason, [ReportSlot<DropReason>; 1]>,
    unread: Unread,
}

/// The node reads no frame while a notice is unread. This is therefore enough room for the notices
/// of one frame and of the link's end.
#[derive(Default)]
struct Unread {
    continuity: Deque<ContinuityEvent, 2>,
    refusal: Option<SubscribeRefusal>,
    dropped: Option<Dropped<DropReason>>,
}

impl<'a> Subscription<'a> {
    pub(super) fn new(
        id: SubscriptionId,
        realm: RealmId,
        filter: &'a str,
        (sources, is_worker): (Sources<'a>, bool),
        jitter: Rng,
        saved: Option<SavedStation>,
    ) -> Self {
        Self {
            id,
            accepted_at: saved.map(|saved| saved.from),
            realm,
            filter,
            sources,
            is_worker,
            state: State::Unsent,
            scope: Scope::Unexpired,
            is_counted: true,
            backoff: Backoff::new(jitter),
            refusal: None,
            continuity: Continuity::new([None]),
            saved,
            drops: DropReports::new([None]),
            unread: Unread::default(),
        }
    }

    /// Starts using the position of a checkpoint. `now` must have the wall time.
    pub(super) fn import(&mut self, now: Now) {
        if let Some(SavedStation {
            station,
            mesh,
            position,
            from,
        }) = self.saved.take()
        {
            // A time in the future means that the clock was set back by an unknown amount.
            let from = if from > now.wall {
                WallMs::new(0)
            } else {
                from
            };
            self.continuity.import(now, station, mesh, position, from);
        }
    }

    /// The position to resume from. `None` until a station has accepted the subscription.
    pub(super) fn position(&self, now: Now) -> Option<SavedStation> {
        let current = self.continuity.positions(now).next();
        current
            .map(|(station, mesh, position, from)| SavedStation {
                station,
                mesh,
                position,
                from,
            })
            .or(self.saved)
    }

    pub(super) fn end(&mut self) {
        self.state = match self.state {
            State::Sent { request, .. } | State::Ending { request } => State::Ending { request },
            _ => State::Ended,
        };
        self.unread = Unread::default();
        self.drops.finish();
    }

    pub(super) fn is_ending(&self) -> bool {
        matches!(self.state, State::Ending { .. } | State::Ended)
    }

    pub(super) fn has_ended(&self) -> bool {
        matches!(self.state, State::Ended)
    }

    pub(super) fn has_request(&self, id: u64) -> bool {
        matches!(self.state, State::Sent { request, .. } if request == id)
    }

    pub(super) fn is_carried(&self) -> bool {
        matches!(self.state, State::Sent { .. }) && self.continuity.carrier(()).is_some()
    }

    /// With history, the subscription accepts what had not expired at this time.
    pub(super) fn floor(&self, now: Now) -> Option<WallMs> {
        let level = self.continuity.carrier(())?.level();
        (self.scope == Scope::History).then(|| self.continuity.shown(level, now))
    }

    /// Returns the frame that is due. A `subscribe` gets the id `request`.
    pub(super) fn poll_frame(
        &mut self,
        now: Now,
        clock: ReadClock,
        link: &Established<'_>,
        request: u64,
    ) -> Option<Frame<'a>> {
        match self.state {
            State::Unsent => {
                let deadline = Deadline::start(clock);
                self.state = State::Sent { request, deadline };
                if link.has_history && self.scope != Scope::NotKept {
                    self.scope = Scope::History;
                }
                Some(self.request(now, link, request))
            }
            State::Ending { request } => {
                self.state = State::Ended;
                Some(Frame::Unsubscribe(request))
            }
            _ => None,
        }
    }

    fn request(&self, now: Now, link: &Established<'_>, id: u64) -> Frame<'a> {
        let subscribe = wire::Subscribe {
            id,
            realm: self.realm,
            filter: self.filter,
            resume: self.continuity.position_of(&link.station.id),
            worker: self.is_worker && link.has_workers,
        };
        if self.scope != Scope::History {
            return Frame::Subscribe(subscribe);
        }
        let (history, since) = match self.history_start(link) {
            Some(level) => (History::Since, self.continuity.shown(level, now)),
            None => (History::Now, now.wall),
        };
        Frame::SubscribePaced(wire::SubscribePaced {
            subscribe,
            limits: UNLIMITED,
            paced: Pace::Replay,
            // The station reads this time on its own clock.
            since: since.saturating_sub(link.ahead_ms.max(0).unsigned_abs()),
            history: Some(history),
        })
    }

    /// The time from which a request for history continues, if the station has served it before.
    fn history_start(&self, link: &Established<'_>) -> Option<Now> {
        let saved = self.continuity.saved_carrier(&link.station.id)?;
        (self.scope == Scope::History).then(|| saved.level())
    }

    /// Handles a frame with this subscription's request id. Returns `None` if it was not expected.
    pub(super) fn handle_frame(
        &mut self,
        arrival: &Arrival<'_>,
        frame: &Frame<'_>,
    ) -> Option<Advance> {
        let Arrival {
            now, sent_after, ..
        } = *arrival;
        let owed = self.continuity.replay_owed(()).filter(|_| self.is_counted);
        let mut advance = Advance::Live;
        match frame {
            Frame::Subscribed(frame) if !self.is_carried() => {
                self.accepted_at.get_or_insert(now.wall);
                (self.refusal, self.is_counted) = (None, true);
                // A log's backlog can go on after the counted replay, so only a `progress` may
                // raise the level of history.
                let since = self.history_start(&arrival.link).unwrap_or(sent_after);
                let accepted = Accepted::from_frame((), arrival.link.station, since, frame);
                let cause = self
                    .continuity
                    .resume_cause(arrival.link.station, None, frame);
                let cause = cause.filter(|_| self.scope == Scope::History);
                let event = self.continuity.handle_accepted(now, accepted);
                self.notify(event.map(|event| event.with_cause(cause)));
            }
            Frame::Refused(frame) => self.handle_refused(now, frame.reason),
            Frame::Skipped(frame) if self.is_carried() => {
                let (link, reads_history) = (&arrival.link, self.scope == Scope::History);
                self.is_counted &= !reads_history || frame.count > 0 || frame.peer.is_some();
                let cause = Skip::cause(frame, link.station, reads_history);
                let skip = Skip::from_frame(now, sent_after, frame);
                let is_known = link.has_history || frame.peer.is_some();
                self.skip(now, &skip, cause.filter(|_| is_known));
            }
            Frame::Checkpoint(frame) => self.continuity.handle_checkpoint((), frame.position)?,
            Frame::Event(event) => advance = self.continuity.handle_event((), event.offset)?,
            Frame::Progress(frame) => {
                let (continuity, sent) = (&mut self.continuity, Some(sent_after));
                advance =
                    continuity.handle_progress(now, (), frame.offset, frame.behind_ms, sent)?;
                // During a replay only events extend the deadline, unless the station may be
                // searching its log.
                if advance == Advance::Replayed && self.scope != Scope::History {
                    return Some(advance);
                }
            }
            _ => return None,
        }
        if let Some(skip) = owed.and_then(|owed| owed.shortfall(now, advance)) {
            self.skip(now, &skip, None);
        }
        if let State::Sent { deadline, .. } = &mut self.state {
            *deadline = Deadline::start(arrival.clock);
        }
        Some(advance)
    }

    fn handle_refused(&mut self, now: Now, reason: SubscribeRefusal) {
        let falls_back = reason == SubscribeRefusal::NotKept && self.scope == Scope::History;
        self.interrupt(now, CloseReason::Refused);
        if falls_back {
            self.scope = Scope::NotKept;
            return;
        }
        if self.refusal.replace(reason) != Some(reason) {
            self.unread.refusal = Some(reason);
        }
        let retry_at = now
            .mono
            .saturating_add(self.backoff.after(Duration::ZERO, false));
        self.state = State::Refused { retry_at };
    }

    /// Records that the station no longer serves the subscription.
    pub(super) fn interrupt(&mut self, now: Now, reason: CloseReason) {
        if self.is_ending() {
            self.state = State::Ended;
            return;
        }
        (self.state, self.scope) = (State::Unsent, Scope::Unexpired);
        let event = self.continuity.handle_ended(now, (), reason);
        self.notify(event);
    }

    /// Reports a gap. `cause` replaces the usual reason.
    fn skip(&mut self, now: Now, skip: &Skip, cause: Option<GapReason>) {
        let event = self.continuity.handle_skipped(now, (), skip);
        self.notify(event.map(|event| event.with_cause(cause)));
    }

    fn notify(&mut self, event: Option<ContinuityEvent>) {
        if let Some(event) = event {
            let queued = self.unread.continuity.push_back(event);
            debug_assert!(queued.is_ok(), "an unread notice pauses the link");
        }
    }

    /// Checks the realm, the filter and the sources.
    pub(super) fn wants(&self, publication: &Publication<'_>) -> Result<(), ObjectFault> {
        if publication.realm != self.realm || !topic::matches(self.filter, publication.topic) {
            return Err(ObjectFault::Unmatched);
        }
        match self.sources {
            Sources::Nodes(nodes) if !nodes.contains(&publication.publisher) => {
                Err(ObjectFault::SourceRefused)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn record_drop(&mut self, now: Now, reason: DropReason, publisher: &NodeId) {
        self.unread.dropped = self.drops.record(now, reason, publisher.prefix()[0], 1);
    }

    /// The error is the detail of the `goodbye` for a station that has missed its deadline.
    pub(super) fn handle_timeout(&mut self, clock: ReadClock) -> Result<(), &'static str> {
        if matches!(self.state, State::Refused { retry_at } if retry_at <= clock.now) {
            self.state = State::Unsent;
        }
        if let State::Sent { deadline, .. } = &mut self.state
            && deadline.has_passed(clock)
        {
            return Err(match self.is_carried() {
                true => "subscription_silent",
                false => "subscribe_unanswered",
            });
        }
        Ok(())
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let request = match self.state {
            State::Sent { deadline, .. } => Some(deadline.at),
            State::Refused { retry_at } => Some(retry_at),
            _ => None,
        };
        soonest(request, self.drops.poll_timeout())
    }

    pub(super) fn has_notice(&self) -> bool {
        let unread = &self.unread;
        !unread.continuity.is_empty() || unread.refusal.is_some() || unread.dropped.is_some()
    }

    /// Whether a notice is unread, or drops are still being counted for one.
    pub(super) fn owes_notice(&self) -> bool {
        self.has_notice() || self.drops.poll_timeout().is_some()
    }

    pub(super) fn poll_notice(&mut self, now: Instant) -> Option<Notice<'static>> {
        let unread = &mut self.unread;
        (unread.continuity.pop_front().map(Notice::Continuity))
            .or_else(|| unread.refusal.take().map(Notice::Refused))
            .or_else(|| unread.dropped.take().map(Notice::Dropped))
            .or_else(|| self.drops.handle_timeout(now).map(Notice::Dropped))
    }
}
