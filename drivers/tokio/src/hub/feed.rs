//! Moves a network subscription into a topic, and holds checkpoints back until workers have acked.
//!
//! The topic belongs to the *hub*, the bus within this process. Each fact stays in `window` with a
//! receipt, which resolves when the workers have answered. Facts leave the window only from its
//! front, so the position never passes an unanswered fact, in whichever order the workers finish.
//! While the window is full, the feed stops reading. If the oldest fact fails, `next` returns that
//! error until the application retries or skips it.

use std::collections::VecDeque;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tidings::{Delivery, Item, Notice};
use tidings_common::Clock;
use tidings_hub::{Outcome, Receipt, Topic, TrackedPublisher, Tracking};
use tokio::time::sleep_until;

use super::checkpoints::Checkpoints;
use crate::Subscription;

pub(super) const LAG_ADVICE: &str =
    "the checkpoint stays before the lag, so resume from it with OnFull::Pause";

/// Publishes a subscription's facts to a topic as tracked messages, and forwards its notices.
///
/// The feed makes progress only inside [`next`](Self::next). It sets [`Tracking::every_group`], so
/// by default each group must acknowledge each fact. It also sets [`Tracking::wait_for_workers`],
/// so neither a backlog nor an outage fails a fact.
///
/// No checkpoint passes a [`Notice::Lagged`] of the subscription. After one, the feed still
/// forwards facts, but its position stays. The default, [`tidings::OnFull::Pause`], prevents lag.
///
/// The feed reads at most `max_in_flight` facts ahead, and the subscription's own queue then fills.
/// A subscription that is not ordered or does not pause gives no checkpoint while received facts
/// wait outside that full queue, so a crash can then repeat more than one interval of work.
#[derive(Debug)]
pub struct Feed {
    /// `None` after the subscription has ended.
    subscription: Option<Subscription>,
    topic: Topic<Delivery>,
    publisher: TrackedPublisher<Delivery>,
    clock: Clock,
    /// The facts that the position has not passed, in stream order. At most one lacks a receipt
    /// because it is new, and at most one because it is retried.
    window: Window,
    max_window: usize,
    /// Whether the subscription has ever yielded a job.
    has_jobs: bool,
    /// The outcome of the oldest fact, if it has failed.
    failure: Option<Outcome>,
    /// The number of facts that have left the window.
    passed: u64,
    checkpoints: Checkpoints,
}

type Window = VecDeque<(Delivery, Option<Receipt<Delivery>>)>;

/// What a feed reports to its route.
pub(super) enum Output {
    Checkpoint(Vec<u8>),
    Notice(Arc<Notice>),
}

impl Feed {
    /// Creates a feed. The subscription needs `committing` or `resume_from` to yield checkpoints.
    /// The topic's groups or subscribers should exist already.
    ///
    /// The feed gets anycasts only if its subscription is a [worker](tidings::Subscribe::worker).
    /// It then stops reading while it has an unanswered job for each worker of the topic's smallest
    /// group, so that further jobs go to other nodes or stay with their senders.
    pub fn new(
        subscription: Subscription,
        topic: &Topic<Delivery>,
        mut tracking: Tracking,
    ) -> Self {
        tracking.every_group = true;
        tracking.wait_for_workers = true;
        let checkpoints = Checkpoints::new(subscription.checkpoint().ok());
        Self {
            subscription: Some(subscription),
            topic: topic.clone(),
            publisher: topic.tracked(tracking),
            clock: Clock::start(),
            window: VecDeque::new(),
            max_window: tracking.max_in_flight.max(1),
            has_jobs: false,
            failure: None,
            passed: 0,
            checkpoints,
        }
    }

    /// Sets the minimum time between checkpoints. The default is 1 s. The last checkpoint before
    /// an error or the end does not wait.
    #[must_use]
    pub fn checkpoint_every(mut self, interval: Duration) -> Self {
        self.checkpoints.interval = interval;
        self
    }

    /// Runs the feed until a new checkpoint covers only acknowledged facts. Store the checkpoint
    /// for `Subscribe::resume_from`. Cancel safe.
    ///
    /// Returns `None` once the subscription has ended and its facts are acknowledged. The topic
    /// stays open.
    ///
    /// # Errors
    /// The oldest fact was not acknowledged. The error repeats until the application calls
    /// [`retry`](Self::retry) or [`skip`](Self::skip).
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, FeedError> {
        loop {
            match self.advance().await? {
                Some(Output::Checkpoint(bytes)) => return Ok(Some(bytes)),
                Some(Output::Notice(notice)) if matches!(*notice, Notice::Lagged { .. }) => {
                    tracing::warn!(target: "tidings", "{notice}; {LAG_ADVICE}");
                }
                Some(Output::Notice(_)) => {}
                None => return Ok(None),
            }
        }
    }

    /// Publishes the failed fact again, to all consumers. Does nothing if no fact has failed.
    pub fn retry(&mut self) {
        if self.failure.take().is_some() {
            self.window[0].1 = None;
        }
    }

    /// Lets the position pass the failed fact. Does nothing if no fact has failed.
    pub fn skip(&mut self) {
        if self.failure.take().is_some() {
            self.pass();
        }
    }

    /// The number of acknowledged or skipped facts that precede the oldest open one.
    pub fn passed(&self) -> u64 {
        self.passed
    }

    /// Like [`next`](Self::next), but also returns each notice that the workers got. Cancel safe.
    pub(super) async fn advance(&mut self) -> Result<Option<Output>, FeedError> {
        loop {
            if let Some(subscription) = &self.subscription {
                let read = self.passed + self.window.len() as u64;
                self.checkpoints
                    .take_if_due(read, || subscription.checkpoint());
            }
            let has_ended = self.window.is_empty() && self.subscription.is_none();
            let last = has_ended || self.failure.is_some();
            if let Some(bytes) = self.checkpoints.hand_out(self.passed, last) {
                return Ok(Some(Output::Checkpoint(bytes)));
            }
            if let (Some((fact, _)), Some(outcome)) = (self.window.front(), self.failure.clone()) {
                let fact = fact.clone();
                return Err(FeedError { fact, outcome });
            }
            if has_ended {
                return Ok(None);
            }
            if let Some(notice) = self.step().await {
                return Ok(Some(Output::Notice(notice)));
            }
        }
    }

    /// Ends the subscription. The facts that were read are still processed.
    pub(super) fn unsubscribe(&mut self) {
        self.subscription = None;
        self.checkpoints.stop();
    }

    pub(super) fn topic(&self) -> &Topic<Delivery> {
        &self.topic
    }

    /// Waits for one event and handles it. Returns the event if it is a notice.
    async fn step(&mut self) -> Option<Arc<Notice>> {
        // A fact can fail immediately on each retry, so the loop must give other tasks a turn.
        tokio::task::consume_budget().await;
        let due = self.checkpoints.poll_timeout();
        let ends = [0, self.window.len().saturating_sub(1)];
        let unsent = ends
            .into_iter()
            .find_map(|index| match self.window.get(index)? {
                (fact, None) => Some((index, fact.clone())),
                _ => None,
            });
        let jobs = match self.has_jobs {
            true => open_jobs(&mut self.window, &mut Context::from_waker(Waker::noop())),
            false => 0,
        };
        let is_busy = jobs > 0 && jobs >= self.workers();
        let can_read = unsent.is_none() && self.window.len() < self.max_window && !is_busy;
        let source = self.subscription.as_mut().filter(|_| can_read);
        let window = &mut self.window;
        // The outcome of the oldest fact, or `None` when another job's worker has become free.
        let answer = matches!(window.front(), Some((_, Some(_)))).then(|| {
            poll_fn(|cx| {
                if let Some((_, Some(oldest))) = window.front_mut()
                    && let Poll::Ready(outcome) = Pin::new(oldest).poll(cx)
                {
                    return Poll::Ready(Some(outcome));
                }
                match is_busy && open_jobs(window, cx) < jobs {
                    true => Poll::Ready(None),
                    false => Poll::Pending,
                }
            })
        });
        let publisher = &self.publisher;
        let publish = async move {
            let (index, fact) = unsent?;
            Some((index, publisher.publish(fact).await.ok()?))
        };
        tokio::select! {
            biased;
            Some(answer) = maybe(answer) => match answer {
                Some(Outcome::Ack) => self.pass(),
                failure => self.failure = failure,
            },
            Some((index, receipt)) = publish => self.window[index].1 = Some(receipt),
            Some(item) = maybe(source.map(Subscription::next)) => return self.handle_item(item),
            Some(()) = maybe(due.map(sleep_until)) => {}
            // The oldest fact has no receipt, and the topic refused it.
            else => self.failure = Some(Outcome::Closed),
        }
        None
    }

    /// How many jobs the topic can process at once. Every group must acknowledge each.
    fn workers(&self) -> usize {
        let groups = self.topic.status().groups;
        groups.iter().map(|group| group.workers).min().unwrap_or(1)
    }

    fn handle_item(&mut self, item: Option<Item>) -> Option<Arc<Notice>> {
        self.checkpoints
            .handle_item(matches!(item, Some(Item::Fact(_))));
        match item {
            Some(Item::Fact(fact)) => {
                self.has_jobs |= fact.anycast();
                self.window.push_back((fact, None));
            }
            Some(Item::Notice(notice)) => {
                // The station still has these facts, but a later checkpoint would pass them.
                if matches!(*notice, Notice::Lagged { .. }) {
                    self.checkpoints.stop();
                }
                let notice = Arc::<Notice>::from(notice);
                // A closed topic refuses the notice. It also fails the next fact.
                self.topic
                    .notify(self.clock.now().wall, notice.clone())
                    .ok();
                return Some(notice);
            }
            Some(_) => {}
            None => self.unsubscribe(),
        }
        None
    }

    fn pass(&mut self) {
        self.window.pop_front();
        self.passed += 1;
    }
}

/// Counts the jobs without an outcome. Each of those outcomes wakes the task of `cx`.
fn open_jobs(window: &mut Window, cx: &mut Context<'_>) -> usize {
    let jobs = window.iter_mut().filter(|(fact, _)| fact.anycast());
    let receipts = jobs.filter_map(|(_, receipt)| receipt.as_mut());
    let polls = receipts.map(|receipt| Pin::new(receipt).poll(cx));
    polls.filter(Poll::is_pending).count()
}

/// Returns `None` immediately if there is no future, which disables a branch of `select!`.
async fn maybe<F: Future>(future: Option<F>) -> Option<F::Output> {
    Some(future?.await)
}

/// A fact that the topic's consumers did not acknowledge. No checkpoint has passed it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FeedError {
    /// The fact.
    pub fact: Delivery,
    /// The outcome of its receipt.
    pub outcome: Outcome,
}

impl fmt::Display for FeedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "fact {} of {} on {:?} was not acknowledged ({}); retry or skip it",
            self.fact.seq(),
            self.fact.publisher(),
            self.fact.topic(),
            self.outcome
        )
    }
}

impl std::error::Error for FeedError {}
