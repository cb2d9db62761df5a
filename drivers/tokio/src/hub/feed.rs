//! Moves a network subscription into a topic, and holds checkpoints back until workers have acked.

use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

use tidings::{Delivery, Item, Misuse};
use tidings_common::Clock;
use tidings_hub::{Outcome, Receipt, Topic, TrackedPublisher, Tracking};
use tokio::time::{Instant, sleep_until};

use crate::Subscription;

/// The most checkpoints that wait for acks. Further ones are postponed.
const MAX_CHECKPOINTS: usize = 16;

/// Publishes a subscription's facts to a topic as tracked messages, and forwards its notices.
///
/// The feed makes progress only inside [`next`](Self::next). It sets [`Tracking::every_group`], so
/// by default each group must acknowledge each fact.
#[derive(Debug)]
pub struct Feed {
    /// `None` after the subscription has ended.
    subscription: Option<Subscription>,
    topic: Topic<Delivery>,
    publisher: TrackedPublisher<Delivery>,
    clock: Clock,
    /// The facts that the position has not passed, in stream order. At most one lacks a receipt
    /// because it is new, and at most one because it is retried.
    window: VecDeque<(Delivery, Option<Receipt<Delivery>>)>,
    max_window: usize,
    /// The outcome of the oldest fact, if it has failed.
    failure: Option<Outcome>,
    /// The number of facts that have left the window.
    passed: u64,
    /// Each checkpoint with the number of facts that it covers.
    checkpoints: VecDeque<(u64, Vec<u8>)>,
    /// Whether the last item was a fact that no checkpoint covers. A checkpoint after a notice
    /// could pass that notice before any worker has read it.
    wants_checkpoint: bool,
    last_checkpoint: Instant,
    interval: Duration,
}

impl Feed {
    /// Creates a feed. The subscription needs `committing` or `resume_from` to yield checkpoints.
    /// The topic's groups or subscribers should exist already.
    pub fn new(
        subscription: Subscription,
        topic: &Topic<Delivery>,
        mut tracking: Tracking,
    ) -> Self {
        tracking.every_group = true;
        let initial = subscription.checkpoint().map(|bytes| (0, bytes));
        Self {
            subscription: Some(subscription),
            topic: topic.clone(),
            publisher: topic.tracked(tracking),
            clock: Clock::start(),
            window: VecDeque::new(),
            max_window: tracking.max_in_flight.max(1),
            failure: None,
            passed: 0,
            checkpoints: initial.into_iter().collect(),
            wants_checkpoint: false,
            last_checkpoint: Instant::now(),
            interval: Duration::from_secs(1),
        }
    }

    /// Sets the minimum time between checkpoints. The default is 1 s.
    #[must_use]
    pub fn checkpoint_every(mut self, interval: Duration) -> Self {
        self.interval = interval;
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
            let passed = self.passed;
            if let Some((_, bytes)) = self.checkpoints.pop_front_if(|(facts, _)| *facts <= passed) {
                return Ok(Some(bytes));
            }
            match (self.window.front(), self.failure.clone()) {
                (Some((fact, _)), Some(outcome)) => {
                    return Err(FeedError {
                        fact: fact.clone(),
                        outcome,
                    });
                }
                (None, _) if self.subscription.is_none() => return Ok(None),
                _ => self.step().await,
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

    /// Waits for one event and handles it.
    async fn step(&mut self) {
        // A fact can fail immediately on each retry, so the loop must give other tasks a turn.
        tokio::task::consume_budget().await;
        let due = self.last_checkpoint.checked_add(self.interval);
        let due = due.filter(|_| self.wants_checkpoint && self.checkpoints.len() < MAX_CHECKPOINTS);
        if due.is_some_and(|due| due <= Instant::now()) {
            return self.take_checkpoint();
        }
        let ends = [0, self.window.len().saturating_sub(1)];
        let unsent = ends
            .into_iter()
            .find_map(|index| match self.window.get(index)? {
                (fact, None) => Some((index, fact.clone())),
                _ => None,
            });
        let can_read = unsent.is_none() && self.window.len() < self.max_window;
        let source = self.subscription.as_mut().filter(|_| can_read);
        let oldest = self.window.front_mut().and_then(|entry| entry.1.as_mut());
        let publisher = &self.publisher;
        let publish = async move {
            let (index, fact) = unsent?;
            Some((index, publisher.publish(fact).await.ok()?))
        };
        tokio::select! {
            biased;
            Some(outcome) = maybe(oldest) => match outcome {
                Outcome::Ack => self.pass(),
                failure => self.failure = Some(failure),
            },
            Some((index, receipt)) = publish => self.window[index].1 = Some(receipt),
            Some(item) = maybe(source.map(Subscription::next)) => self.handle_item(item),
            Some(()) = maybe(due.map(sleep_until)) => self.take_checkpoint(),
            // The oldest fact has no receipt, and the topic refused it.
            else => self.failure = Some(Outcome::Closed),
        }
    }

    fn handle_item(&mut self, item: Option<Item>) {
        self.wants_checkpoint = matches!(item, Some(Item::Fact(_)));
        match item {
            Some(Item::Fact(fact)) => self.window.push_back((fact, None)),
            Some(Item::Notice(notice)) => {
                // A closed topic refuses the notice. It also fails the next fact.
                self.topic.notify(self.clock.now().wall, notice.into()).ok();
            }
            Some(_) => {}
            None => self.subscription = None,
        }
    }

    fn take_checkpoint(&mut self) {
        self.wants_checkpoint = false;
        let facts = self.passed + self.window.len() as u64;
        match self.subscription.as_ref().map(Subscription::checkpoint) {
            Some(Ok(bytes)) => self.checkpoints.push_back((facts, bytes)),
            // The feed tries again after the next fact.
            Some(Err(Misuse::NotCommittable)) => return,
            _ => self.interval = Duration::MAX,
        }
        self.last_checkpoint = Instant::now();
    }

    fn pass(&mut self) {
        self.window.pop_front();
        self.passed += 1;
    }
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
