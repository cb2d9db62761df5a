//! Handles the frames that a station (server) sends about a subscription, to track where it can
//! resume and whether anything was lost.
//!
//! `subscribed` makes the link a *carrier* of the subscription. Each event (a frame with a
//! publication) then advances the carrier's position, and `progress` its *level*: the time up to
//! which everything that the station accepted has been received. `Continuity` keeps both, and
//! decides on the readers' notices.
//!
//! If a station skips publications, or replays fewer than it announced, the readers get a `Gap`
//! unless another station covers the loss. A refusal ends the request and schedules a retry. A
//! handler returns `None` for a frame that does not fit the state of its request, and the
//! coordinator only counts such a frame.

use super::{Sender, Timer, Upstream, UpstreamEvent, UpstreamRefusal, offset};
use crate::base::time::{Duration, Now, WallMs};
use crate::client::types::{Origin, UpstreamId};
use crate::code::{CloseReason, GapReason, SubscribeRefusal};
use crate::inbound::continuity::{Accepted, Advance, Resume, Skip, read_by};
use crate::link::backoff::Backoff;
use crate::link::wait::{LinkClock, Wait};
use crate::wire::{self, Frame, History};
use crate::{LinkId, StationRef};

/// How often a running replay is announced. Lanes wait ten times as long for the next announcement.
pub(super) const REPLAY_HEARTBEAT: Duration = Duration::from_secs(1);

impl Upstream {
    /// Handles a station's frame about a subscription. Returns false if it was not expected.
    pub(crate) fn handle_frame(
        &mut self,
        now: Now,
        id: UpstreamId,
        from: &Sender<'_>,
        frame: &Frame<'_>,
    ) -> bool {
        let handled = match frame {
            Frame::Subscribed(frame) => self.handle_subscribed(now, id, from, frame),
            Frame::Refused(frame) => self.handle_refused(
                now,
                id,
                (from.link, from.station),
                frame.reason,
                frame.limit,
            ),
            Frame::Progress(frame) => self.handle_progress(now, id, from, frame),
            Frame::Checkpoint(frame) => self
                .subscriptions
                .get_mut(id)
                .and_then(|s| s.continuity.handle_checkpoint(from.link, frame.position)),
            Frame::Skipped(frame) => self.handle_skipped(now, id, from, frame),
            Frame::Outstanding(frame) => self.handle_outstanding(now, id, from.link, frame),
            Frame::Replayed(_) => self.handle_replayed(now, id, from.link, false),
            Frame::CaughtUp(_) => self.handle_replayed(now, id, from.link, true),
            _ => None,
        };
        handled.is_some()
    }

    fn handle_subscribed(
        &mut self,
        now: Now,
        id: UpstreamId,
        from: &Sender<'_>,
        frame: &wire::Subscribed,
    ) -> Option<()> {
        let subscription = self.subscriptions.get_mut(id)?;
        if let Some(request) = subscription.outdated_request(from.link) {
            let withdrawn = UpstreamEvent::Withdrawn(from.link, request);
            self.events.push_back((id, withdrawn));
            self.events.push_back((id, UpstreamEvent::Retry(from.link)));
            self.end_request(now, id, from.link, CloseReason::Refused);
            return Some(());
        }
        let request = subscription.requests.get_mut(&from.link)?;
        let backbone = request.backbone;
        // A second acceptance must not move the position.
        let (requested_at, predecessor) = (request.pending.take()?, request.predecessor.take());
        request.wait = Wait::for_frame(&from.clock);
        request.start_offset = frame.position.offset;
        subscription.refusals.remove(&from.link);
        // The level of history starts where it was requested, and rises with each `progress`.
        let replays_since = request.history.filter(|asked| asked.is_replay);
        let since = match request.history {
            Some(asked) => read_by(now, asked.level),
            None => core::cmp::max_by_key(requested_at, from.sent_after, |at| at.mono),
        };
        let accepted = Accepted::from_frame(from.link, from.peer, since, frame);
        let continuity = &mut subscription.continuity;
        let is_first = request.history.is_some() && continuity.carriers().next().is_none();
        let starts_at_level = replays_since.is_some()
            && accepted.resume == Resume::None
            && continuity.latest_level(now, Some(&accepted.mesh)).is_some();
        // A stream that starts at its mesh's level, or at the position of another station of a
        // backbone, starts beyond what earlier checkpoints cover. Its starting offset must
        // therefore not be added to them.
        let starts_ahead = starts_at_level || predecessor.is_some();
        let meshes = &mut subscription.meshes;
        let previous = meshes
            .get_mut(usize::from(from.station.0))
            .and_then(|mesh| mesh.replace(accepted.mesh));
        // An earlier run's mesh may return at any station that has not accepted yet.
        let awaits_others = meshes.contains(&None);
        let cause = continuity.resume_cause(from.peer, predecessor.as_deref(), frame);
        let cause = cause.filter(|_| request.history.is_some());
        let event = match predecessor {
            Some(predecessor) => continuity.handle_accepted_after(now, accepted, *predecessor),
            None if replays_since.is_some() && accepted.resume == Resume::None => {
                continuity.handle_accepted_since(now, accepted)
            }
            None if awaits_others => continuity.handle_accepted_first(now, accepted),
            None => continuity.handle_accepted(now, accepted),
        };
        let event = event.map(|event| event.with_cause(cause));
        if accepted.resume == Resume::None && (is_first || replays_since.is_some()) {
            continuity.cover_from_start(from.link);
        }
        let event = continuity.forget_replaced(now, event, |mesh| {
            !meshes.contains(&Some(*mesh)) && (previous == Some(*mesh) || !awaits_others)
        });
        if backbone.is_some() || replays_since.is_some() {
            continuity.assume_lag(&accepted.mesh);
        }
        if let Some(mesh) = &backbone {
            continuity.forget_covered(mesh);
        }
        let start = subscription.continuity.carrier(from.link).map(offset);
        let start = start.filter(|_| !subscription.awaits_last_values() && !starts_ahead);
        let replaying = subscription.continuity.is_replaying();
        self.events.push_back((id, UpstreamEvent::Accepted(start)));
        self.continuity_changed(id, event);
        self.review_peers(now, id);
        if replaying {
            self.announce_replay(now, id);
        } else {
            self.handle_count_reached(now, id, from.link, accepted.resume);
        }
        Some(())
    }

    /// Ends a refused request, and schedules the next one on that link.
    pub(super) fn handle_refused(
        &mut self,
        now: Now,
        id: UpstreamId,
        (link, station): (LinkId, StationRef),
        reason: SubscribeRefusal,
        limit: Option<u64>,
    ) -> Option<()> {
        use SubscribeRefusal::{BadFilter, NoTallies, NotAllowed, NotKept, NotPermitted, Purged};
        let falls_back = reason == NotKept && self.subscriptions.get_mut(id)?.fall_back(link);
        self.end_request(now, id, link, CloseReason::Refused);
        if falls_back {
            self.events.push_back((id, UpstreamEvent::Retry(link)));
            return Some(());
        }
        let refusals = &mut self.subscriptions.get_mut(id)?.refusals;
        let repeated = refusals.get(&link).is_some_and(|r| r.reason == reason);
        let refusal = refusals.entry(link).or_insert_with(|| {
            // Step the generator, so that each backoff has its own jitter.
            self.jitter.next_u64();
            let backoff = Backoff::new(self.jitter.clone());
            UpstreamRefusal { reason, backoff }
        });
        refusal.reason = reason;
        let needs_operator = matches!(
            reason,
            BadFilter | NoTallies | NotAllowed | NotKept | NotPermitted | Purged
        );
        let mut wait = refusal.backoff.after(Duration::ZERO, needs_operator);
        if !needs_operator {
            wait = wait.min(self.max_retry_wait);
        }
        self.timers
            .insert(now.mono.saturating_add(wait), Timer::Retry(id, link));
        let event = UpstreamEvent::Refused {
            station,
            reason,
            limit,
            repeated,
        };
        self.events.push_back((id, event));
        Some(())
    }

    fn handle_progress(
        &mut self,
        now: Now,
        id: UpstreamId,
        from: &Sender<'_>,
        frame: &wire::Progress,
    ) -> Option<()> {
        let subscription = self.subscriptions.get_mut(id)?;
        let (link, sent) = (from.link, Some(from.sent_after));
        let request = subscription.requests.get_mut(&link)?;
        let continuity = &mut subscription.continuity;
        let owed = continuity.replay_owed(link).filter(|_| request.is_counted);
        let advance = continuity.handle_progress(now, link, frame.offset, frame.behind_ms, sent)?;
        // During a replay the station owes events, unless it lacks credit or searches its log.
        if advance != Advance::Replayed || request.is_starved() || request.history.is_some() {
            request.wait = Wait::for_frame(&from.clock);
        }
        if let Some((asked, carrier)) = request.history.as_mut().zip(continuity.carrier(link)) {
            let proven = now
                .earliest_wall(from.sent_after)
                .saturating_sub(frame.behind_ms);
            asked.floor = asked
                .floor
                .max(continuity.shown(carrier.level(), now).min(proven));
        }
        let replay = request.history.filter(|_| !request.is_replayed);
        let is_over = replay.is_some_and(|asked| subscription.is_over_at(asked.floor));
        if let Some(skip) = owed.and_then(|owed| owed.shortfall(now, advance)) {
            self.skip(now, id, link, &skip, None);
        }
        self.advanced(now, id, link, advance);
        if is_over {
            self.handle_replayed(now, id, link, false);
        }
        Some(())
    }

    fn handle_skipped(
        &mut self,
        now: Now,
        id: UpstreamId,
        from: &Sender<'_>,
        frame: &wire::Skipped,
    ) -> Option<()> {
        let subscription = self.subscriptions.get_mut(id)?;
        subscription.continuity.carrier(from.link)?;
        let request = subscription.requests.get_mut(&from.link)?;
        request.wait = Wait::for_frame(&from.clock);
        // A loss of unknown size explains any shortfall of a paced replay.
        request.is_counted &= request.credit.is_none() || frame.count > 0 || frame.peer.is_some();
        let cause = Skip::cause(frame, from.peer, request.history.is_some());
        let skip = Skip::from_frame(now, from.sent_after, frame);
        self.skip(now, id, from.link, &skip, cause);
        Some(())
    }

    /// Moves a link's position past an event, even if its publication is rejected later. Returns
    /// `None` if the station has not accepted the subscription.
    #[inline]
    pub(crate) fn handle_event(
        &mut self,
        now: Now,
        id: UpstreamId,
        link: LinkId,
        clock: &LinkClock,
        event: &wire::Event<'_>,
    ) -> Option<Origin> {
        let subscription = self.subscriptions.get_mut(id)?;
        let owed = subscription.continuity.replay_owed(link);
        let advance = subscription.continuity.handle_event(link, event.offset)?;
        let request = subscription.requests.get_mut(&link)?;
        request.wait = Wait::for_frame(clock);
        request.spend(event.publication.len());
        let history = request.history.as_ref();
        let is_last = history.is_some_and(|asked| asked.start == History::Last)
            && event.offset == 0
            && !request.is_replayed;
        let origin = Origin {
            upstream: id,
            link,
            replayed: matches!(advance, Advance::Replayed | Advance::ReplayEnds),
            scope: subscription.scope,
            floor: history.map(|asked| if is_last { WallMs::new(0) } else { asked.floor }),
            is_last,
            offset: if is_last {
                request.start_offset
            } else {
                event.offset
            },
        };
        let owed = owed.filter(|_| request.is_counted);
        if let Some(skip) = owed.and_then(|owed| owed.shortfall(now, advance)) {
            self.skip(now, id, link, &skip, None);
        }
        self.advanced(now, id, link, advance);
        Some(origin)
    }

    /// Reports a gap, unless another station has covered it. `cause` replaces the usual reason.
    fn skip(
        &mut self,
        now: Now,
        id: UpstreamId,
        link: LinkId,
        skip: &Skip,
        cause: Option<GapReason>,
    ) {
        if let Some(subscription) = self.subscriptions.get_mut(id) {
            if let Some(mesh) = subscription.requests.get(&link).and_then(|r| r.backbone) {
                subscription.continuity.assume_lag(&mesh);
            }
            let event = subscription.continuity.handle_skipped(now, link, skip);
            if let Some(request) = subscription.requests.get_mut(&link) {
                request.has_skipped |= event.is_none();
            }
            self.continuity_changed(id, event.map(|event| event.with_cause(cause)));
        }
    }

    /// Announces to the readers that a replay continues or has ended, after a position has moved.
    #[inline]
    fn advanced(&mut self, now: Now, id: UpstreamId, link: LinkId, advance: Advance) {
        if advance != Advance::Live
            && let Some(subscription) = self.subscriptions.get(id)
        {
            let elapsed = now.mono.saturating_since(subscription.replay_announced_at);
            if advance != Advance::Replayed && !subscription.continuity.is_replaying() {
                self.announce_replay(now, id);
                self.continuity_changed(id, None);
            } else if elapsed >= REPLAY_HEARTBEAT {
                self.announce_replay(now, id);
            }
            if advance != Advance::Replayed {
                self.handle_count_reached(now, id, link, Resume::Resumed { count: 0 });
            }
        }
    }

    /// Handles the end of the events that a station announced in `subscribed`. That completes the
    /// replay, except for history and for a paced replay that can exceed its count.
    fn handle_count_reached(&mut self, now: Now, id: UpstreamId, link: LinkId, resume: Resume) {
        let request = self
            .subscriptions
            .get(id)
            .and_then(|s| s.requests.get(&link));
        let is_complete = request.is_some_and(|request| {
            let more_follows = resume == Resume::Expired || request.backbone.is_some();
            request.history.is_none() && !(request.credit.is_some() && more_follows)
        });
        if is_complete {
            self.handle_replayed(now, id, link, false);
        }
    }

    /// Records that a station has sent everything that it had at the time of the request. With
    /// `is_caught_up`, it has also sent everything that has arrived since.
    fn handle_replayed(
        &mut self,
        now: Now,
        id: UpstreamId,
        link: LinkId,
        is_caught_up: bool,
    ) -> Option<()> {
        let subscription = self.subscriptions.get_mut(id)?;
        let request = subscription.requests.get_mut(&link);
        let request = request.filter(|request| request.pending.is_none())?;
        request.is_replayed = true;
        request.is_caught_up |= is_caught_up;
        if is_caught_up && !subscription.pacing.withholds_credit {
            request.credit = None;
        }
        if let Some(plan) = &mut subscription.history {
            plan.handle_replayed();
        }
        self.review_history(now, id);
        Some(())
    }
}
