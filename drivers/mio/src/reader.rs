//! `Reader`, the blocking interface with which a program reads facts and commits its position.
//!
//! The rules are shared with the other drivers in `tidings_common::node`, and this file adds the
//! waiting.

use std::time::Duration;

use tidings::{Delivery, Item, Sources, Subscribe, SubscriptionStatus};
use tidings_common::node::{BlockingNode, Driver, Reading};

use crate::{CheckpointFile, Node, NodeError, Read, Subscription, WaitError};

/// # Reading
impl Node {
    /// Prepares a reader for the topics that match `filter`, from the publishers in `sources`. See
    /// [`Read`] for history and positions.
    ///
    /// The filter's first segment names the realm. Each sealed fact opens with the joined group
    /// that covers its topic. A slow reader leaves its backlog at the station.
    ///
    /// # Examples
    /// ```no_run
    /// # use tidings_mio::*;
    /// # fn f(node: Node) -> Result<(), NodeError> {
    /// let orders = node.read("demo/acme/orders", Sources::Invited);
    /// let mut orders = orders.resume("positions").start()?;
    /// while let Some(fact) = orders.next_fact()? {
    ///     println!("{:?}", fact.decode::<String>());
    ///     orders.commit()?;
    /// }
    /// # Ok(()) }
    /// ```
    pub fn read(&self, filter: &str, sources: Sources) -> Read<Self> {
        Read::new(self, filter, sources)
    }

    /// Like [`read`](Self::read), for a request with its own realm, mode or queue. A reader keeps a
    /// position only if it is ordered and [pauses when full](Subscribe::on_full), as by default.
    pub fn read_with(&self, request: Subscribe) -> Read<Self> {
        Read::with(self, Ok(request))
    }
}

impl BlockingNode for Node {
    type Reader = Reader;

    fn start_reader(read: Read<Self>) -> Result<Reader, NodeError> {
        let (mut reader, file) = Reader::subscribe(read)?;
        let node = reader.subscription.node.clone();
        node.until(reader.accepted(file))?;
        Ok(reader)
    }
}

/// The facts of a filter, from [`Node::read`]. Dropping it saves the last commit and unsubscribes.
///
/// A reader waits out an absent station, a late distributor and a failed membership lookup.
#[derive(Debug)]
pub struct Reader {
    reading: Reading,
    subscription: Subscription,
    timeout: Duration,
}

impl Reader {
    /// For language bindings: subscribes without waiting. Pass the file to
    /// [`accepted`](Self::accepted).
    #[doc(hidden)]
    pub fn subscribe(read: Read<Node>) -> Result<(Self, Option<CheckpointFile>), NodeError> {
        let starting = read.subscribe()?;
        let reader = Self {
            subscription: Subscription::new(starting.node, starting.reading.id()),
            reading: starting.reading,
            timeout: Duration::MAX,
        };
        Ok((reader, starting.file))
    }

    /// For language bindings: the step that waits for a station's acceptance.
    #[doc(hidden)]
    pub fn accepted(
        &mut self,
        file: Option<CheckpointFile>,
    ) -> impl FnMut() -> Option<Result<(), NodeError>> {
        self.reading.accepted(&self.subscription.node, file)
    }

    /// Returns the next fact, and passes over harmless notices. Returns `None` when the node has
    /// closed, or after the history of [`until_now`](Read::until_now).
    ///
    /// # Errors
    /// The program may read on after each of these:
    ///
    /// - [`NodeError::PossibleLoss`]. If all earlier facts are committed, the position passes a
    ///   permanent loss, so that the next run does not report it again.
    /// - [`NodeError::StationRefused`], if the stations have withdrawn the subscription.
    /// - [`NodeError::Delayed`], after five minutes without a key or a lookup. With `until_now`,
    ///   also after 10 s without the part of a station in a mesh.
    /// - [`NodeError::TimedOut`], after [`set_timeout`](Self::set_timeout).
    ///
    /// [`NodeError::Wait`] is final. It means that the node's thread has died, or that the node was
    /// closed before the history of `until_now` was complete.
    pub fn next_fact(&mut self) -> Result<Option<Delivery>, NodeError> {
        while let Some(item) = self.next()? {
            if let Some(fact) = self.reading.fact(item)? {
                return Ok(Some(fact));
            }
        }
        Ok(None)
    }

    /// Like [`next_fact`](Self::next_fact), but returns every notice instead of judging it. See
    /// [`Notice::is_loss`](tidings::Notice::is_loss).
    ///
    /// # Errors
    /// The timeout has expired, the node's thread has died, or the node was closed before the
    /// history of [`until_now`](Read::until_now) was complete.
    #[expect(
        clippy::should_implement_trait,
        reason = "a loss is an error, and no end"
    )]
    pub fn next(&mut self) -> Result<Option<Item>, NodeError> {
        let (subscription, reading) = (&mut self.subscription, &mut self.reading);
        let next = subscription.wait_for_queue(self.timeout, |queue, client| {
            queue.count(reading.poll(client))
        });
        match next {
            Some(Ok(None)) => reading.check_end(&subscription.node).map(|()| None),
            Some(next) => next,
            None if subscription.node.is_closed() => Err(NodeError::Wait(WaitError::Ended)),
            None => Err(NodeError::TimedOut),
        }
    }

    /// Iterates over the results of [`next_fact`](Self::next_fact). The iterator continues after
    /// each error that is not final.
    pub fn facts(&mut self) -> impl Iterator<Item = Result<Delivery, NodeError>> {
        let mut has_ended = false;
        std::iter::from_fn(move || {
            if has_ended {
                return None;
            }
            let next = self.next_fact().transpose();
            has_ended = matches!(next, Some(Err(NodeError::Wait(_))));
            next
        })
    }

    /// Limits the wait for each item. By default, there is no limit.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    /// Marks everything that was read as done, so that the next run continues after it.
    ///
    /// The call is cheap enough for every fact. The position reaches the file of
    /// [`resume`](Read::resume) within a second, and when the reader is dropped. After a crash, the
    /// next run repeats the facts since the last save. A position of more than about 10,000
    /// sequences is saved within a minute.
    ///
    /// # Errors
    /// The reader does not resume, or its file cannot be written.
    pub fn commit(&self) -> Result<(), NodeError> {
        self.reading.commit(&self.subscription.node)
    }

    /// Commits, and returns the position for [`resume_from`](Read::resume_from). A program that
    /// stores it in one transaction with its own data handles each fact exactly once.
    ///
    /// The cost grows with the number of recent publishers and topics.
    ///
    /// # Errors
    /// The reader does not resume.
    pub fn position(&self) -> Result<Vec<u8>, NodeError> {
        self.reading.position(&self.subscription.node)
    }

    /// The reader's carriers, counters and queue length.
    pub fn status(&self) -> Option<SubscriptionStatus> {
        self.subscription.status()
    }
}
