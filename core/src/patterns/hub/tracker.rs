//! Tells the publishers of an in-process topic whether their messages were acknowledged.
//!
//! A *tracked* publisher gets a *receipt* for each message. The tracker counts the consumers'
//! answers, and resolves the receipt when they decide the outcome or when it times out.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use super::id_map::IdMap;
use super::{AckMode, Error, NackReason, Outcome, PublisherId, SubscriberId, Tracking};
use crate::collections::arena::Arena;
use crate::{Duration, Instant};

/// A party with one vote on a receipt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Consumer {
    Group(usize),
    Subscriber(SubscriberId),
}

pub(super) struct Receipt {
    pub(super) publisher: PublisherId,
    pub(super) token: usize,
    pub(super) mode: AckMode,
    /// The consumers that have not voted.
    pub(super) waiting: Vec<Consumer>,
}

struct Publisher {
    tracking: Tracking,
    /// A publisher has one timeout, so id order is also deadline order.
    deadlines: IdMap<Instant>,
    /// Replaces the deadlines under `wait_for_workers`.
    watch: Option<Watch>,
    closed: bool,
}

/// Times the attempts at a publisher's oldest message. A topic does not learn the time of a `recv`,
/// so the watch looks at the message periodically.
struct Watch {
    next_check: Instant,
    /// The attempt that ran at the last check, with its deadline.
    running: Option<(Attempt, Instant)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Attempt {
    id: u64,
    consumer: Consumer,
    number: u32,
}

impl Watch {
    fn schedule(&mut self, now: Instant, timeout: Duration) {
        self.next_check = now.saturating_add((timeout / 8).max(Duration::from_millis(1)));
    }

    /// Takes the attempts that run now, and returns whether one has lasted for `timeout`.
    fn check(
        &mut self,
        now: Instant,
        timeout: Duration,
        mut attempts: impl Iterator<Item = Attempt> + Clone,
    ) -> bool {
        self.schedule(now, timeout);
        self.running = self
            .running
            .filter(|(known, _)| attempts.clone().any(|attempt| attempt == *known))
            .or_else(|| Some((attempts.next()?, now.saturating_add(timeout))));
        self.running.is_some_and(|(_, deadline)| deadline <= now)
    }
}

pub(super) struct Tracker {
    publishers: Arena<PublisherId, Publisher>,
    /// Each receipt with the number of acks that it still needs.
    open: IdMap<(Receipt, usize)>,
    settled: VecDeque<(usize, Outcome)>,
}

impl Tracker {
    pub(super) fn new() -> Self {
        Self {
            publishers: Arena::default(),
            open: IdMap::new(),
            settled: VecDeque::new(),
        }
    }

    pub(super) fn in_flight(&self) -> usize {
        self.open.len()
    }

    pub(super) fn open_publisher(&mut self, tracking: Tracking) -> PublisherId {
        self.publishers.insert(Publisher {
            tracking,
            deadlines: IdMap::new(),
            watch: tracking.wait_for_workers.then_some(Watch {
                next_check: Instant::ORIGIN,
                running: None,
            }),
            closed: false,
        })
    }

    pub(super) fn close_publisher(&mut self, id: PublisherId) {
        match self.publishers.get_mut(id) {
            Some(publisher) if publisher.deadlines.len() > 0 => publisher.closed = true,
            _ => _ = self.publishers.remove(id),
        }
    }

    /// Returns the publisher's settings if it may open another receipt.
    pub(super) fn check(&self, id: PublisherId) -> Result<Tracking, Error> {
        let publisher = self.publishers.get(id).filter(|found| !found.closed);
        let Publisher {
            tracking,
            deadlines,
            ..
        } = publisher.ok_or(Error::Closed)?;
        if deadlines.len() + self.settled.len() >= tracking.max_in_flight.max(1) {
            return Err(Error::MaxInFlight);
        }
        Ok(*tracking)
    }

    pub(super) fn track(&mut self, now: Instant, id: u64, receipt: Receipt) {
        let needed = match receipt.mode {
            AckMode::First => 1,
            AckMode::All => receipt.waiting.len().max(1),
            AckMode::AtLeast(count) => count,
        };
        if receipt.waiting.len() < needed {
            let outcome = Outcome::Nack(NackReason::NoSubscribers);
            self.settled.push_back((receipt.token, outcome));
        } else if let Some(publisher) = self.publishers.get_mut(receipt.publisher) {
            let deadline = now.saturating_add(publisher.tracking.timeout);
            if let (Some(watch), 0) = (&mut publisher.watch, publisher.deadlines.len()) {
                watch.schedule(now, publisher.tracking.timeout);
            }
            publisher.deadlines.push(id, deadline);
            self.open.push(id, (receipt, needed));
        }
    }

    /// Whether the message has an open receipt under `wait_for_workers`.
    pub(super) fn waits_for_workers(&self, id: u64) -> bool {
        let receipt = self.open.get(id);
        let publisher = receipt.and_then(|(receipt, _)| self.publishers.get(receipt.publisher));
        publisher.is_some_and(|publisher| publisher.tracking.wait_for_workers)
    }

    /// Records a vote, and returns whether a receipt was waiting for it.
    pub(super) fn vote(&mut self, id: u64, voter: Consumer, vote: Result<(), NackReason>) -> bool {
        let Some((receipt, needed)) = self.open.get_mut(id) else {
            return false;
        };
        let Some(index) = receipt.waiting.iter().position(|other| *other == voter) else {
            return false;
        };
        receipt.waiting.swap_remove(index);
        match vote {
            Ok(()) if *needed == 1 => self.settle(id, Outcome::Ack),
            Ok(()) => *needed -= 1,
            Err(reason) => {
                let explicit = !matches!(reason, NackReason::Left | NackReason::Lagged);
                if receipt.waiting.len() < *needed || (explicit && receipt.mode == AckMode::First) {
                    self.settle(id, Outcome::Nack(reason));
                }
            }
        }
        true
    }

    /// Records that a broadcast subscriber will never answer these messages.
    pub(super) fn abandon(&mut self, who: SubscriberId, ids: Range<u64>, reason: &NackReason) {
        let open = self.open.iter().map(|(id, _)| id);
        let lost = open
            .skip_while(|id| *id < ids.start)
            .take_while(|id| *id < ids.end);
        for id in lost.collect::<Vec<_>>() {
            self.vote(id, Consumer::Subscriber(who), Err(reason.clone()));
        }
    }

    pub(super) fn close(&mut self) {
        while let Some((id, _)) = self.open.first() {
            self.settle(id, Outcome::Closed);
        }
    }

    /// `running` returns the number of a consumer's attempt, if the consumer holds the message.
    pub(super) fn handle_timeout(
        &mut self,
        now: Instant,
        running: impl Fn(u64, Consumer) -> Option<u32>,
    ) {
        let mut overdue = Vec::new();
        for (_, publisher) in self.publishers.iter_mut() {
            if let Some(watch) = publisher.watch.as_mut().filter(|it| it.next_check <= now)
                && let Some((id, _)) = publisher.deadlines.first()
                && let Some((receipt, _)) = self.open.get(id)
            {
                let attempts = receipt.waiting.iter().filter_map(|&consumer| {
                    running(id, consumer).map(|number| Attempt {
                        id,
                        consumer,
                        number,
                    })
                });
                if watch.check(now, publisher.tracking.timeout, attempts) {
                    overdue.push(id);
                }
            }
        }
        for id in overdue {
            self.settle(id, Outcome::TimedOut);
        }
        while let Some((_, id)) = self.next_expiry().filter(|(deadline, _)| *deadline <= now) {
            self.settle(id, Outcome::TimedOut);
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let times = self.publishers.iter().filter_map(|(_, publisher)| {
            let (_, deadline) = publisher.deadlines.first()?;
            let watch = publisher.watch.as_ref();
            Some(watch.map_or(*deadline, |watch| watch.next_check))
        });
        times.min()
    }

    fn next_expiry(&self) -> Option<(Instant, u64)> {
        let oldest = self
            .publishers
            .iter()
            .filter(|(_, publisher)| publisher.watch.is_none())
            .filter_map(|(_, publisher)| publisher.deadlines.first());
        oldest.map(|(id, deadline)| (*deadline, id)).min()
    }

    #[inline]
    pub(super) fn poll_outcome(&mut self) -> Option<(usize, Outcome)> {
        self.settled.pop_front()
    }

    fn settle(&mut self, id: u64, outcome: Outcome) {
        let Some((receipt, _)) = self.open.remove(id) else {
            return;
        };
        self.settled.push_back((receipt.token, outcome));
        if let Some(publisher) = self.publishers.get_mut(receipt.publisher) {
            publisher.deadlines.remove(id);
            if publisher.closed {
                self.close_publisher(receipt.publisher);
            }
        }
    }
}
