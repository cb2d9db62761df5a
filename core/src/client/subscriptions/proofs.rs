//! Checks what a subscription has delivered against its publishers' tallies, so that the reader
//! learns whether it has had every message (*fact*).
//!
//! A *tally* is a publisher's signed list of what it has sent, and a *proof* shows that the reader
//! has had all of it. The `Checker` holds those rules, and this type decides when it runs. A tally
//! passes through the reader's queue, and is compared with the [`Marks`] when the reader reaches
//! it. A saved position therefore covers facts and tallies up to the same point.
//!
//! A fact that a tally lists may still be on its way. Unless too many are missing, the checker
//! therefore gives up on it only at the second *review*, or at the final one that ends the history.
//! The subscriber plans a review when nothing is on its way to the queue. The review takes place
//! once the reader has taken all that was queued at that time, so a slow reader causes no false
//! alarm.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::lanes::Lanes;
use super::marks::Marks;
use super::shared::{Context, Shared, Timer};
use super::types::LaneKey;
use crate::api::delivery::Delivery;
use crate::api::notice::{Item, Notice};
use crate::api::request::{Sources, Start, Subscribe};
use crate::base::optional::Part;
use crate::base::time::{Duration, Instant, WallMs};
use crate::tally::{Checker, Demand, Fate, MAX_CHAINS, Range, Received, Signed};
use crate::{NodeId, RealmId, SubscriptionId};

/// The least time between two reviews. In a mesh, a tally can overtake its facts for a moment.
const REVIEW_PAUSE: Duration = Duration::from_secs(2);
/// The longest time between two reviews, because the wall clock can jump.
const MAX_PAUSE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
struct Review {
    /// The queue position at which it happens.
    at: u64,
    /// Whether it ends the history.
    is_final: bool,
    horizon: Option<WallMs>,
}

/// What a subscriber needs from its proofs, which are an [optional](crate::base::optional) part.
pub(super) trait Proving: Part<State = Proofs> {
    fn handle_accepted(&mut self, now: WallMs);

    /// Whether an item is a tally that the reader does not get.
    fn absorbs(&self, item: &Item) -> bool;

    /// Follows a fact or a tally that has left the queue. Returns whether the reader gets it.
    ///
    /// An invalid tally is ignored, so the next one breaks the chain.
    fn handle_taken(&mut self, taken: &Delivery, had: &Had<'_>) -> bool;

    /// Returns a notice that precedes the item at the queue position `next`.
    fn poll(&mut self, next: u64, had: &Had<'_>) -> Option<Notice>;

    /// Plans a review at the queue position `at`, unless one waits there already.
    fn plan_review(&mut self, cx: &mut Context<'_>, at: u64, is_final: bool);

    /// Sets the timer for a look at the proofs soon.
    fn schedule(&mut self, cx: &mut Context<'_>);

    /// Handles the timer. Returns whether a review may find anything now.
    fn handle_timeout(&mut self, cx: &mut Context<'_>) -> bool;

    /// Commits what the reader has reached.
    fn commit(&mut self);

    fn encode_committed(&mut self) -> Vec<u8>;

    fn memory(&self) -> usize;
}

/// Creates the proofs of a subscription. Only [`Subscribe::complete`] puts one into a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StartProofs(pub(super) fn(SubscriptionId, &Subscribe) -> Box<dyn Proving>);

impl Default for StartProofs {
    fn default() -> Self {
        Self(|id, request| Box::new(Proofs::new(id, request)))
    }
}

#[derive(Debug)]
pub(super) struct Proofs {
    id: SubscriptionId,
    checker: Checker,
    demand: Option<Demand>,
    listed: Vec<NodeId>,
    /// Whether the reader gets the tallies themselves, for an export.
    shows_tallies: bool,
    /// When the stream began, or `None` until a live stream is accepted. An earlier tally starts no
    /// proof, because the reader may have got it without the facts that followed it.
    began: Option<WallMs>,
    /// Whether the reader starts at a time. An earlier closing tally then starts a proof.
    starts_at_time: bool,
    review: Option<Review>,
    /// Whether the demand is judged after the notices of the final review.
    must_judge: bool,
    timer: Option<Instant>,
}

/// What the reader of a subscription has had.
pub(super) struct Had<'a> {
    pub(super) now: WallMs,
    pub(super) realm: &'a RealmId,
    pub(super) marks: &'a Marks,
    pub(super) lanes: &'a Lanes,
    pub(super) shared: &'a Shared,
}

impl Proofs {
    fn new(id: SubscriptionId, request: &Subscribe) -> Self {
        let mut checker = Checker::new(&request.filter, MAX_CHAINS);
        checker.restore(request.resume.as_ref().map_or(&[], |it| it.proofs()));
        Self {
            id,
            checker,
            demand: request.demand.as_deref().copied(),
            listed: match &request.sources {
                Sources::Nodes(nodes) => nodes.clone(),
                _ => Vec::new(),
            },
            shows_tallies: request.wants_conflicts,
            began: match request.start() {
                _ if request.has_saved_stations() => Some(WallMs::new(0)),
                Some(Start::Now | Start::Last) => None,
                Some(Start::Time(since)) => Some(since),
                _ => Some(WallMs::new(0)),
            },
            starts_at_time: matches!(request.start(), Some(Start::Time(_))),
            review: None,
            must_judge: false,
            timer: None,
        }
    }

    fn look_after(&mut self, cx: &mut Context<'_>, pause: Duration) {
        let (timer, at) = (Timer::Proofs(self.id), cx.now.mono.saturating_add(pause));
        cx.shared.timers.advance(timer, &mut self.timer, Some(at));
    }
}

impl Proving for Proofs {
    fn handle_accepted(&mut self, now: WallMs) {
        self.began.get_or_insert(now);
    }

    fn absorbs(&self, item: &Item) -> bool {
        !self.shows_tallies && matches!(item, Item::Fact(fact) if fact.is_tally())
    }

    fn handle_taken(&mut self, taken: &Delivery, had: &Had<'_>) -> bool {
        if !taken.is_tally() {
            self.checker.handle_fact(taken.publisher(), had);
            return true;
        }
        let signed = Signed::of_delivery(taken);
        let signed = signed.filter(|it| {
            Some(it.date) >= self.began
                || self.starts_at_time && it.tally.is_closed
                || self.checker.has_proof(&it.publisher)
        });
        let is_judged = signed
            .map(|it| self.checker.handle_tally(&it, had))
            .is_some();
        let term = taken.term().filter(|term| term.check_time(had.now).is_ok());
        let left_at = term.and_then(|it| it.term()?.left_at(it.issued_at()));
        self.checker.handle_leaving(taken.publisher(), left_at);
        is_judged && self.shows_tallies
    }

    fn poll(&mut self, next: u64, had: &Had<'_>) -> Option<Notice> {
        loop {
            if let Some(notice) = self.checker.poll(had) {
                return Some(notice);
            } else if core::mem::take(&mut self.must_judge) {
                let demand = self.demand.as_ref()?;
                self.checker.judge(demand, &self.listed, had);
            } else {
                let review = self.review.take_if(|review| review.at <= next)?;
                self.checker.review(review.is_final, review.horizon);
                self.must_judge = review.is_final;
            }
        }
    }

    fn plan_review(&mut self, cx: &mut Context<'_>, at: u64, is_final: bool) {
        if is_final || self.review.is_none() {
            let horizon = cx.host.horizon(self.id);
            self.review = Some(Review {
                at,
                is_final,
                horizon,
            });
            cx.host.wake_reader(self.id);
        }
        self.schedule(cx);
    }

    fn schedule(&mut self, cx: &mut Context<'_>) {
        self.look_after(cx, REVIEW_PAUSE);
    }

    fn handle_timeout(&mut self, cx: &mut Context<'_>) -> bool {
        self.timer = None;
        let Some(at) = self.checker.review_at() else {
            return false;
        };
        let left = Duration::from_millis(at.since(cx.now.wall).max(0).unsigned_abs());
        self.look_after(cx, left.clamp(REVIEW_PAUSE, MAX_PAUSE));
        left.is_zero()
    }

    fn commit(&mut self) {
        self.checker.commit();
    }

    fn encode_committed(&mut self) -> Vec<u8> {
        self.checker.encode_committed()
    }

    fn memory(&self) -> usize {
        self.checker.memory()
    }
}

impl Received for Had<'_> {
    fn lacking(&self, publisher: NodeId, range: &Range) -> Option<(u64, u64)> {
        let sequence = (publisher, range.topic.as_bytes(), range.epoch);
        self.marks.lacking(sequence, range.first, range.last)
    }

    fn fate(&self, publisher: NodeId, range: &Range) -> Fate {
        let topic = self.shared.topics.find(self.realm, &range.topic);
        let is_reported = |seq| {
            topic.is_some_and(|topic| {
                let key = LaneKey { publisher, topic };
                (self.lanes).is_reported(&key, range.epoch, seq)
            })
        };
        if self.marks.may_have_evicted(range.epoch) {
            Fate::Forgotten
        } else if is_reported(range.first) && is_reported(range.last) {
            Fate::Reported
        } else {
            Fate::Missing
        }
    }

    fn publishers(&self) -> Vec<NodeId> {
        self.marks.publishers().collect()
    }
}
