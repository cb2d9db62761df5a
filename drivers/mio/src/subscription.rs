//! A subscription with blocking reads. Items stay in the core's queue until they are read.
//!
//! There is no channel in between, so only the core's limits apply, and the application sees facts
//! and notices in the core's order. A read takes one item under the node's lock, or sleeps until an
//! item arrives, its timeout expires or the node's thread ends. Reading also retries the links that
//! have paused for a full queue.

use std::time::Duration;

use tidings::code::EndReason;
use tidings::{
    Client, Delivery, Item, Misuse, Refused, Subscribe, SubscriptionId, SubscriptionStatus,
};
use tidings_common::log_subscription;
use tidings_common::requests::SubscriptionReader;

use crate::{Handlers, Node, NodeError, WaitError};

/// # Subscribing to facts and notices
impl Node {
    /// Subscribes without waiting. Publications are missed until a station has accepted the
    /// subscription. Use [`Node::subscribe_and_wait`] to wait for that.
    ///
    /// The stream has the same facts as that of `read`, but leaves each notice to the program. By
    /// default, those include one [`CaughtUp`](crate::Notice::CaughtUp).
    ///
    /// # Errors
    /// Returns the request with the reason for its refusal.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # fn f(node: Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let request = Subscribe::new(RealmId::of_name("demo"), "demo/**", Sources::Open);
    /// let items = node.subscribe(request.mode(Mode::LatestOnly))?;
    /// # Ok(()) }
    /// ```
    pub fn subscribe(&self, request: Subscribe) -> Result<Subscription, Refused<Subscribe>> {
        log_subscription(&request);
        let id = self.with(|client, now| client.subscribe(now, request))?;
        Ok(Subscription::new(self.clone(), id))
    }

    /// Subscribes and waits until one station has accepted. [`Subscription::wait_accepted`] waits
    /// for more stations.
    ///
    /// # Errors
    /// The node refused the request, or no station accepted in time. No subscription remains.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # use std::time::Duration;
    /// # fn f(node: Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let request = Subscribe::new(RealmId::of_name("demo"), "demo/**", Sources::Open);
    /// let items = node.subscribe_and_wait(request, Duration::from_secs(10))?;
    /// # Ok(()) }
    /// ```
    pub fn subscribe_and_wait(
        &self,
        request: Subscribe,
        within: Duration,
    ) -> Result<Subscription, NodeError> {
        let subscription = self.subscribe(request)?;
        let id = subscription.id();
        match subscription.wait_accepted(1, within) {
            Ok(_) => Ok(subscription),
            Err(error) => Err(self.with(|client, _| NodeError::not_accepted(client, id, error))),
        }
    }
}

/// A stream of facts and notices. Dropping it unsubscribes.
#[derive(Debug)]
pub struct Subscription {
    pub(crate) node: Node,
    reader: SubscriptionReader,
}

impl Subscription {
    pub(crate) fn new(node: Node, id: SubscriptionId) -> Self {
        let reader = SubscriptionReader::new(id);
        Self { node, reader }
    }

    /// The subscription's id in the node's status.
    pub fn id(&self) -> SubscriptionId {
        self.reader.id()
    }

    /// Waits for the next item. Returns `None` if the timeout expires, and after the `Ended`
    /// notice.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # use std::time::Duration;
    /// # fn f(mut items: Subscription) -> Result<(), Box<dyn std::error::Error>> {
    /// while let Some(item) = items.next(Duration::MAX) {
    ///     match item {
    ///         Item::Fact(fact) => println!("{}: {}", fact.topic(), fact.decode::<&str>()?),
    ///         Item::Notice(notice) => eprintln!("{notice:?}"),
    ///         _ => {}
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    pub fn next(&mut self, within: Duration) -> Option<Item> {
        if self.reader.has_ended() {
            return None;
        }
        self.wait_for_queue(within, SubscriptionReader::read)
    }

    /// Calls `take` under the lock until it returns something, the timeout expires or the node's
    /// thread ends.
    #[inline]
    pub(crate) fn wait_for_queue<T>(
        &mut self,
        within: Duration,
        mut take: impl FnMut(&mut SubscriptionReader, &mut Client) -> (Option<T>, bool),
    ) -> Option<T> {
        let shared = self.node.shared();
        let item = shared.wait(&shared.items, within, |state| {
            let (item, retry) = state.client(|client| take(&mut self.reader, client));
            if retry {
                state.driver.connections.retry();
            }
            (item.is_some() || state.ended).then_some(item)
        });
        item.flatten()
    }

    /// Passes every item to `handlers` until the subscription ends, and returns the reason.
    /// Returns `None` if the `Ended` notice was read before. To stop it, close the node from a
    /// handler or another thread.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # fn f(items: Subscription) -> Result<(), Box<dyn std::error::Error>> {
    /// let handlers = Handlers::new(|fact| println!("{}", fact.topic()))
    ///     .on_gap(|notice| eprintln!("may have missed something: {notice}"));
    /// let reason = items.run(handlers);
    /// # Ok(()) }
    /// ```
    pub fn run(mut self, mut handlers: Handlers<'_>) -> Option<EndReason> {
        loop {
            if let Some(reason) = handlers.handle(self.next(Duration::MAX)?) {
                return Some(reason);
            }
        }
    }

    /// Whether the stream's `Ended` notice was read.
    pub fn has_ended(&self) -> bool {
        self.reader.has_ended()
    }

    /// The subscription's carriers, counters and queue length. `None` once it has ended.
    pub fn status(&self) -> Option<SubscriptionStatus> {
        let state = self.node.shared().lock();
        state.driver.machine().subscription(self.id())
    }

    /// Returns a checkpoint for `Subscribe::resume_from`. `delivery` must be the last fact read.
    ///
    /// # Errors
    /// The errors of `Client::commit`.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # use std::time::Duration;
    /// # fn process(_: &Delivery) {}
    /// # fn store(_: &[u8]) {}
    /// # fn f(mut items: Subscription) -> Result<(), Box<dyn std::error::Error>> {
    /// if let Some(Item::Fact(fact)) = items.next(Duration::MAX) {
    ///     process(&fact);
    ///     store(&items.commit(&fact)?);
    /// }
    /// # Ok(()) }
    /// ```
    pub fn commit(&self, delivery: &Delivery) -> Result<Vec<u8>, Misuse> {
        let commit = |client: &mut Client| client.commit(self.id(), delivery);
        self.node.shared().poll(|state, _| state.client(commit))
    }

    /// Like [`commit`](Self::commit), but needs no fact, so it also works before the first one.
    ///
    /// # Errors
    /// The errors of `commit`.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # use std::time::Duration;
    /// # fn f(node: Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let request = Subscribe::new(RealmId::of_name("demo"), "demo/**", Sources::Open);
    /// let first = node.subscribe_and_wait(request.committing(), Duration::from_secs(10))?;
    /// let checkpoint = first.checkpoint()?;
    /// drop(first);
    ///
    /// let request = Subscribe::new(RealmId::of_name("demo"), "demo/**", Sources::Open);
    /// let second = node.subscribe(request.resume_from(&checkpoint)?)?;
    /// # Ok(()) }
    /// ```
    pub fn checkpoint(&self) -> Result<Vec<u8>, Misuse> {
        self.node.with(|client, _| client.checkpoint(self.id()))
    }

    /// Waits until at least `stations` stations have accepted the subscription and returns their
    /// number.
    ///
    /// # Errors
    /// The timeout expired, or the subscription or node has ended.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # use std::time::Duration;
    /// # fn f(items: Subscription) -> Result<(), Box<dyn std::error::Error>> {
    /// // Two stations now carry the subscription, so one of them may fail.
    /// items.wait_accepted(2, Duration::from_secs(10))?;
    /// # Ok(()) }
    /// ```
    pub fn wait_accepted(&self, stations: usize, within: Duration) -> Result<usize, WaitError> {
        self.node
            .wait_for_count(stations, within, |client| self.reader.accepted_by(client))
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.node.with(|client, now| self.reader.close(client, now));
    }
}
