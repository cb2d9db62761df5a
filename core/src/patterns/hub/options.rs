//! The settings of an in-process topic, such as its capacity and its policy for slow subscribers,
//! and those of publishers that wait for acknowledgements.

use alloc::string::String;

use crate::Duration;

/// The name of the built-in backend, which supports every mode and policy.
pub const IN_MEMORY: &str = "in_memory";

/// The kinds of subscriber that a topic accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mode {
    /// One group, whose workers share the messages.
    Balanced,
    /// Subscribers that each get every message. Publishers never wait.
    Broadcast,
    /// Groups and broadcast subscribers. A message is accepted for all of them or for none.
    Mixed,
}

/// What happens to a broadcast subscriber after it receives `Lagged`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnLag {
    /// It continues with the oldest retained message.
    DropOldest,
    /// Its subscription ends.
    Disconnect,
}

/// How many consumers must acknowledge a tracked message. Each group and each broadcast subscriber
/// that exists at the time of the publish counts as one consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AckMode {
    /// The first ack or nack decides.
    First,
    /// Every consumer must ack.
    All,
    /// This many consumers must ack. The outcome is a nack as soon as too few remain.
    AtLeast(usize),
}

/// A topic's settings, which are fixed at creation. Every count must be at least 1.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicOptions {
    /// The kinds of subscriber.
    pub mode: Mode,
    /// The backend's name. Defaults to [`IN_MEMORY`].
    pub backend: String,
    /// The exact number of messages in a full group queue. Defaults to 1,024.
    pub balanced_capacity: usize,
    /// The exact number of messages retained for broadcast. Defaults to 1,024.
    pub broadcast_capacity: usize,
    /// Defaults to [`OnLag::DropOldest`].
    pub on_lag: OnLag,
    /// Defaults to [`AckMode::First`].
    pub ack_mode: AckMode,
    /// The time between a worker's nack and the next attempt. Defaults to 100 ms.
    pub redelivery_delay: Duration,
    /// The deliveries to one group before a message becomes a dead letter. Defaults to 3.
    pub max_attempts: u32,
    /// A group is full while it has this many unacknowledged deliveries. Defaults to 65,536.
    pub max_unacked: usize,
    /// The number of dead letters kept. The oldest are evicted and counted. Defaults to 128.
    pub dead_letter_capacity: usize,
}

impl TopicOptions {
    /// The default settings for a mode.
    pub fn new(mode: Mode) -> Self {
        Self {
            mode,
            backend: IN_MEMORY.into(),
            balanced_capacity: 1024,
            broadcast_capacity: 1024,
            on_lag: OnLag::DropOldest,
            ack_mode: AckMode::First,
            redelivery_delay: Duration::from_millis(100),
            max_attempts: 3,
            max_unacked: 65_536,
            dead_letter_capacity: 128,
        }
    }

    /// Sets both the balanced and the broadcast capacity.
    #[must_use]
    pub fn capacity(mut self, messages: usize) -> Self {
        self.balanced_capacity = messages;
        self.broadcast_capacity = messages;
        self
    }
}

impl Default for TopicOptions {
    fn default() -> Self {
        Self::new(Mode::Mixed)
    }
}

/// A tracked publisher's settings. The default is 1,024 receipts and 30 s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tracking {
    /// The maximum number of open receipts. Zero counts as 1.
    pub max_in_flight: usize,
    /// The time from a message's admission until its receipt times out.
    pub timeout: Duration,
    /// Replaces [`AckMode::First`] while the topic has groups. Every group must then ack, and
    /// broadcast subscribers get the message untracked. Off by default.
    pub every_group: bool,
    /// Lets a receipt outlast a backlog or an outage. Off by default.
    ///
    /// - Only the oldest open receipt can time out. It does so when one consumer holds its message
    ///   for the whole `timeout`, which the topic detects up to a quarter late.
    /// - While the receipt is open, a release does not count towards `max_attempts`. Each release
    ///   of a message doubles its redelivery delay, up to 10 s.
    pub wait_for_workers: bool,
}

impl Tracking {
    /// Creates settings with these limits.
    pub const fn new(max_in_flight: usize, timeout: Duration) -> Self {
        Self {
            max_in_flight,
            timeout,
            every_group: false,
            wait_for_workers: false,
        }
    }
}

impl Default for Tracking {
    fn default() -> Self {
        Self::new(1024, Duration::from_secs(30))
    }
}
