//! Builds the frame that asks one station (server) for a subscription, and holds the state of that
//! request on the station's link.
//!
//! A link has at most one `Request` for a subscription. It is pending until the station accepts it,
//! may then replay, and is removed at a refusal or with its link. `frames.rs` makes the changes
//! that the station's frames cause. The request resumes from the station's saved position, or on a
//! backbone (a log that stations share) from that of another station. If the station supports
//! credit (flow control), the request uses it for a replay, for history and for a reader that
//! withholds credit. A request without a position is made again if the subscription has lost
//! another station before the answer, and this one can replay from there.
//!
//! If a station cannot supply the history or the tallies (publishers' signed manifests) that the
//! reader needs, the client sends nothing and treats that as the station's refusal. If a request
//! gets no answer in time, `Timer::Answer` ends its link.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::history::{Decision, HistoryRequest};
use super::{Room, Target, Timer, Upstream, UpstreamSubscription};
use crate::base::time::{Now, WallMs};
use crate::client::types::UpstreamId;
use crate::code::SubscribeRefusal;
use crate::inbound::continuity::Carrier;
use crate::link::answer_timer::STATION_TIMEOUT;
use crate::link::wait::Wait;
use crate::rules::credit::Credit;
use crate::wire::{self, Frame, History, Pace};
use crate::{LinkId, NodeId, SubscriptionId};

/// A pending or accepted subscription on one link.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) id: u64,
    /// When the request was made. `None` once it is accepted.
    pub(super) pending: Option<Now>,
    /// The wait for the answer, and after that for the next frame of the subscription.
    pub(super) wait: Wait,
    pub(super) station: NodeId,
    pub(super) mesh: [u8; 32],
    /// The peers that the station has named as outstanding. `None` if it lacks that capability.
    pub(super) outstanding: Option<Vec<NodeId>>,
    /// The mesh id of the station, if it is on a backbone.
    pub(super) backbone: Option<[u8; 32]>,
    /// On a backbone, a snapshot of the carrier whose position was requested.
    pub(super) predecessor: Option<Box<Carrier<LinkId>>>,
    /// `None` unless the station is paced at present.
    pub(super) credit: Option<Credit>,
    /// Whether the station has sent an event without credit.
    pub(super) is_overdrawn: bool,
    pub(super) history: Option<HistoryRequest>,
    /// The offset of the station's acceptance.
    pub(super) start_offset: u64,
    /// Whether a replay that ends short of its count has lost something.
    pub(super) is_counted: bool,
    /// Whether the station has sent what it had when it was asked.
    pub(super) is_replayed: bool,
    /// Whether it has skipped publications that another station is to bring.
    pub(super) has_skipped: bool,
    /// Whether the station has sent `caught_up`, which means that it had nothing more to send.
    pub(super) is_caught_up: bool,
}

impl Request {
    #[inline]
    pub(super) fn spend(&mut self, bytes: usize) {
        if let Some(credit) = &mut self.credit {
            self.is_overdrawn |= !credit.is_left();
            credit.spend(1, bytes);
        }
    }

    /// Whether the station has accepted the subscription and may send no event.
    pub(super) fn is_starved(&self) -> bool {
        self.pending.is_none() && self.credit.is_some_and(|credit| !credit.is_left())
    }
}

impl UpstreamSubscription {
    /// The id of a link's pending request, if that starts at the end of the log although a new one
    /// could replay what a carrier has left uncovered since. A worker keeps its request, because
    /// the station may already have sent it anycasts, which nobody replays.
    pub(super) fn outdated_request(&self, link: LinkId) -> Option<u64> {
        let request = self.requests.get(&link).filter(|r| r.pending.is_some())?;
        let could_replay = match request.history {
            Some(asked) => asked.start == History::Now,
            None => request.backbone.is_some() && request.predecessor.is_none(),
        };
        let is_uncovered = self.continuity.gap_start(&request.mesh).is_some();
        (could_replay && is_uncovered && !self.is_worker).then_some(request.id)
    }
}

impl Upstream {
    /// The links whose stations have accepted a reader's subscription, each with its id there.
    pub(crate) fn accepted_requests(
        &self,
        reader: SubscriptionId,
    ) -> impl Iterator<Item = (LinkId, u64)> {
        let requests = self.of_reader(reader).into_iter().flat_map(|s| &s.requests);
        requests.filter_map(|(link, it)| it.pending.is_none().then_some((*link, it.id)))
    }

    /// Returns the request for a link, unless the link has the subscription or must wait for it.
    pub(crate) fn request(
        &mut self,
        now: Now,
        id: UpstreamId,
        to: &Target,
        room: Room,
        next_id: impl FnOnce() -> Option<u64>,
    ) -> Option<Frame<'_>> {
        let (link, backbone) = (to.link, to.backbone());
        let subscription = self.subscriptions.get_mut(id)?;
        let is_elsewhere = subscription.view_link.is_some_and(|only| only != link);
        if is_elsewhere || subscription.requests.contains_key(&link) {
            return None;
        }
        let wants_tallies = subscription.wants_tallies;
        let decided = match subscription.decide(now, to) {
            Decision::Wait => return None,
            Decision::Ask(asked) if !wants_tallies || to.has_tallies() => Ok(Some(asked)),
            _ if wants_tallies => Err(SubscribeRefusal::NoTallies),
            Decision::Plain => Ok(None),
            _ => Err(SubscribeRefusal::NotKept),
        };
        let history = match decided {
            Ok(history) => history,
            Err(reason) => {
                self.handle_refused(now, id, (link, to.configured), reason, None);
                return None;
            }
        };
        let request = next_id()?;
        let subscription = self.subscriptions.get_mut(id)?;
        let continuity = &subscription.continuity;
        let predecessor = backbone.and_then(|mesh| continuity.predecessor(&mesh));
        let saved = predecessor.or_else(|| continuity.saved_carrier(&to.station));
        let withholds_credit = subscription.pacing.withholds_credit;
        let is_paced =
            to.has_credit() && (withholds_credit || saved.is_some() || history.is_some());
        let credit = is_paced.then(|| Credit::new(room.limits()));
        let level = saved.map(|carrier| continuity.shown(carrier.level(), now));
        let since = level.unwrap_or(WallMs::new(0)).saturating_sub(to.behind_ms);
        let state = Request {
            id: request,
            pending: Some(now),
            wait: Wait::for_answer(&to.clock),
            station: to.station,
            mesh: to.mesh,
            outstanding: to.names_peers().then(Vec::new),
            backbone,
            predecessor: predecessor.map(Box::new),
            credit,
            is_overdrawn: false,
            history,
            start_offset: 0,
            is_counted: history.is_none(),
            is_replayed: false,
            has_skipped: false,
            is_caught_up: false,
        };
        subscription.requests.insert(link, state);
        self.by_request.insert((link, request), id);
        let deadline = now.mono.saturating_add(STATION_TIMEOUT);
        self.timers.insert(deadline, Timer::Answer(link, request));
        let subscribe = wire::Subscribe {
            id: request,
            realm: subscription.realm,
            filter: &subscription.filter,
            resume: saved.map(|carrier| carrier.position()),
            worker: subscription.is_worker && to.has_workers(),
        };
        let Some(credit) = credit else {
            return Some(Frame::Subscribe(subscribe));
        };
        self.watched.insert(id);
        let frame = match wants_tallies {
            true => Frame::SubscribeTallied,
            false => Frame::SubscribePaced,
        };
        Some(frame(wire::SubscribePaced {
            subscribe,
            limits: credit.limits(),
            paced: if withholds_credit {
                Pace::Always
            } else {
                Pace::Replay
            },
            since: history.map_or(since, |asked| asked.since),
            history: history.map(|asked| asked.start),
        }))
    }
}
