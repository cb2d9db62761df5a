//! Runs a script on a mixed topic, and accounts for every message and receipt.
//!
//! The first two bytes choose the options. Each further pair is an operation and its argument. The
//! property test and the fuzz target share this file.

use std::collections::{BTreeMap, BTreeSet};

use tidings::hub::{
    AckMode, Error, Event, Hub, Message, OnLag, Outcome, PublisherId, RecvError, SubscriberId,
    Topic, TopicOptions, Tracking,
};
use tidings::{Duration, Instant};

const GROUPS: [&str; 2] = ["a", "b"];
const TRACKING: Tracking = Tracking::new(6, Duration::from_millis(100));

#[derive(Clone, Copy)]
enum Role {
    Worker(&'static str),
    Broadcast { next: u64 },
}

struct Job {
    attempts: u32,
    owner: Option<SubscriberId>,
    not_before: Instant,
}

struct Receipt {
    deadline: Instant,
    missing_acks: usize,
}

struct Ledger<'a> {
    topic: &'a mut Topic<u64>,
    options: TopicOptions,
    publisher: PublisherId,
    now: Instant,
    next_id: u64,
    readers: Vec<(SubscriberId, Role)>,
    /// The id of each group's next first delivery.
    groups: BTreeMap<&'static str, u64>,
    jobs: BTreeMap<(&'static str, u64), Job>,
    tracked: BTreeSet<u64>,
    receipts: BTreeMap<u64, Receipt>,
}

pub(crate) fn check(script: &[u8]) {
    let [a, b, steps @ ..] = script else { return };
    let (a, b) = (usize::from(*a), usize::from(*b));
    let mut options = TopicOptions::default().capacity(1 + a % 7);
    options.on_lag = [OnLag::DropOldest, OnLag::Disconnect][a % 2];
    options.ack_mode = [AckMode::First, AckMode::All, AckMode::AtLeast(2)][a % 3];
    options.max_attempts = 1 + b as u32 % 3;
    options.redelivery_delay = Duration::from_millis(b as u64 % 20);
    options.dead_letter_capacity = usize::MAX;
    let mut hub: Hub<u64> = Hub::default();
    let topic = hub.create("t", options.clone()).unwrap();
    let mut ledger = Ledger {
        publisher: topic.open_publisher(TRACKING),
        topic,
        options,
        now: Instant::ORIGIN,
        next_id: 1,
        readers: Vec::new(),
        groups: BTreeMap::new(),
        jobs: BTreeMap::new(),
        tracked: BTreeSet::new(),
        receipts: BTreeMap::new(),
    };
    for step in steps.chunks_exact(2) {
        ledger.step(step[0] % 16, usize::from(step[1]));
        ledger.collect_outcomes();
    }
    ledger.finish();
}

impl Ledger<'_> {
    fn step(&mut self, operation: u8, argument: usize) {
        match (operation, argument.checked_rem(self.readers.len())) {
            (0..=2, _) => self.publish(operation != 0),
            (3, _) => self.wait(argument as u64 % 40),
            (4, _) | (_, None) => self.subscribe(GROUPS.get(argument % 3).copied()),
            (5, Some(reader)) => self.leave(reader),
            (6..=9, Some(reader)) => {
                let id = self.next_id.saturating_sub(argument as u64 / 32);
                self.answer(reader, id, operation < 8);
            }
            (_, Some(reader)) => _ = self.recv(reader),
        }
    }

    fn subscribe(&mut self, group: Option<&'static str>) {
        let next = self.next_id;
        self.readers.push(match group {
            Some(group) => {
                self.groups.entry(group).or_insert(next);
                (self.topic.join(group).unwrap(), Role::Worker(group))
            }
            None => (self.topic.subscribe().unwrap(), Role::Broadcast { next }),
        });
    }

    fn publish(&mut self, tracked: bool) {
        let (id, capacity) = (self.next_id, self.options.balanced_capacity as u64);
        let expected = if tracked && self.receipts.len() == TRACKING.max_in_flight {
            Err(Error::MaxInFlight)
        } else if self.groups.values().any(|next| id - next == capacity) {
            Err(Error::Full)
        } else {
            Ok(id)
        };
        let result = match tracked {
            true => self
                .topic
                .publish_tracked(self.now, self.publisher, id as usize, id),
            false => self.topic.publish(id),
        };
        assert_eq!(result.map_err(|refused| refused.reason), expected);
        self.next_id += u64::from(expected.is_ok());
        if tracked && expected.is_ok() {
            let listeners = self
                .readers
                .iter()
                .filter(|(_, role)| matches!(role, Role::Broadcast { .. }));
            let missing_acks = match self.options.ack_mode {
                AckMode::All => (self.groups.len() + listeners.count()).max(1),
                AckMode::AtLeast(count) => count,
                _ => 1,
            };
            let deadline = self.now.saturating_add(TRACKING.timeout);
            self.receipts.insert(
                id,
                Receipt {
                    deadline,
                    missing_acks,
                },
            );
            self.tracked.insert(id);
        }
    }

    fn wait(&mut self, millis: u64) {
        self.now = self.now.saturating_add(Duration::from_millis(millis));
        if self.topic.poll_timeout().is_some_and(|at| at <= self.now) {
            self.topic.handle_timeout(self.now);
        }
        assert!(self.topic.poll_timeout().is_none_or(|at| at > self.now));
    }

    /// Returns the id of a message that a worker received.
    fn recv(&mut self, reader: usize) -> Option<u64> {
        let oldest = self
            .next_id
            .saturating_sub(self.options.broadcast_capacity as u64);
        let who = self.readers[reader].0;
        // Every second reader tries the shortcuts first.
        let shortcut = || match self.topic.recv_ref(who) {
            Some(lent) => Some(lent.with_payload(*lent.payload)),
            None => self.topic.recv_untracked(who),
        };
        let event = match reader.is_multiple_of(2).then(shortcut).flatten() {
            Some(message) => Ok(Event::Message(message)),
            None => self.topic.recv(who),
        };
        if let Ok(Event::Message(message)) = &event {
            assert_eq!(message.payload, message.id);
            assert_eq!(message.tracked, self.tracked.contains(&message.id));
        }
        match (&mut self.readers[reader].1, event) {
            (Role::Broadcast { next }, event) if *next < oldest => {
                let (first, missed) = (*next, oldest - *next);
                assert_eq!(event, Ok(Event::Lagged { first, missed }));
                *next = oldest;
                if self.options.on_lag == OnLag::Disconnect {
                    assert_eq!(self.topic.recv(who), Err(RecvError::Closed));
                    self.readers.remove(reader);
                }
            }
            (Role::Broadcast { next }, Ok(Event::Message(message))) => {
                assert_eq!(message.id, *next);
                *next += 1;
            }
            (Role::Broadcast { next }, Err(_)) => assert_eq!(*next, self.next_id),
            (&mut Role::Worker(group), Ok(Event::Message(message))) => {
                self.start_attempt(who, group, &message);
                return Some(message.id);
            }
            (&mut Role::Worker(group), Err(_)) => {
                assert_eq!(self.groups[group], self.next_id);
                for (_, job) in self.jobs.range((group, 0)..(group, u64::MAX)) {
                    assert!(job.owner.is_some() || job.not_before > self.now);
                }
            }
            (_, event) => panic!("unexpected {event:?}"),
        }
        None
    }

    fn start_attempt(&mut self, who: SubscriberId, group: &'static str, message: &Message<u64>) {
        if let Some(job) = self.jobs.get(&(group, message.id)) {
            assert_eq!((job.owner, job.attempts + 1), (None, message.attempt));
            assert!(job.not_before <= self.now);
        } else {
            assert_eq!(self.groups.insert(group, message.id + 1), Some(message.id));
            assert_eq!(message.attempt, 1);
        }
        if message.tracked {
            let job = Job {
                attempts: message.attempt,
                owner: Some(who),
                not_before: self.now,
            };
            self.jobs.insert((group, message.id), job);
        }
    }

    fn answer(&mut self, reader: usize, id: u64, ack: bool) {
        let (who, role) = self.readers[reader];
        let result = match ack {
            true => self.topic.ack(who, id),
            false => self.topic.nack(self.now, who, id, ""),
        };
        if let Role::Worker(group) = role {
            let owner = self.jobs.get(&(group, id)).and_then(|job| job.owner);
            assert_eq!(result.is_ok(), owner == Some(who));
            match result {
                Ok(()) if ack => _ = self.jobs.remove(&(group, id)),
                Ok(()) => self.fail((group, id), self.options.redelivery_delay),
                Err(_) => {}
            }
        }
        if let Some(receipt) = self.receipts.get_mut(&id) {
            receipt.missing_acks -= usize::from(ack && result.is_ok());
        }
    }

    fn leave(&mut self, reader: usize) {
        let (who, _) = self.readers.remove(reader);
        self.topic.unsubscribe(who);
        let held = self.jobs.iter().filter(|(_, job)| job.owner == Some(who));
        for key in held.map(|(key, _)| *key).collect::<Vec<_>>() {
            assert_eq!(self.topic.ack(who, key.1), Err(Error::NotTracked));
            self.fail(key, Duration::ZERO);
        }
    }

    fn fail(&mut self, key: (&'static str, u64), delay: Duration) {
        let job = self.jobs.get_mut(&key).unwrap();
        (job.owner, job.not_before) = (None, self.now.saturating_add(delay));
        if job.attempts == self.options.max_attempts {
            let letter = self.topic.poll_dead_letter().unwrap();
            assert_eq!((letter.group.as_str(), letter.message.payload), key);
            self.jobs.remove(&key);
        }
    }

    fn collect_outcomes(&mut self) {
        while let Some((id, outcome)) = self.topic.poll_outcome() {
            let receipt = self.receipts.remove(&(id as u64)).expect("one outcome");
            assert_eq!(outcome == Outcome::Ack, receipt.missing_acks == 0);
            assert_eq!(outcome == Outcome::TimedOut, receipt.deadline <= self.now);
        }
        for receipt in self.receipts.values() {
            assert!(receipt.missing_acks > 0 && receipt.deadline > self.now);
        }
        assert_eq!(self.topic.poll_dead_letter(), None);
    }

    /// Replaces all subscribers, closes the topic and drains each group.
    fn finish(mut self) {
        while !self.readers.is_empty() {
            self.leave(0);
        }
        for group in GROUPS {
            self.subscribe(Some(group));
        }
        self.topic.close();
        self.collect_outcomes();
        assert_eq!(self.topic.poll_timeout(), None);
        self.wait(1000);
        for reader in 0..GROUPS.len() {
            while let Some(id) = self.recv(reader) {
                self.answer(reader, id, true);
            }
        }
        assert!(self.jobs.is_empty() && self.receipts.is_empty());
    }
}
