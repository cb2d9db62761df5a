//! The traits with which an application stores the queues of an in-process topic itself, instead of
//! using the built-in ring buffer.

use alloc::boxed::Box;

use super::{AckMode, CreateErrorKind, Mode, OnLag, TopicOptions};

/// Provides storage for queues. The topic keeps ids, cursors and acknowledgements in memory.
pub trait Backend<T>: Send + Sync {
    /// What the backend supports. The hub checks this when it creates a topic.
    fn capabilities(&self) -> Capabilities;

    /// Opens an empty store for a group, or for the broadcast queue if `group` is `None`.
    fn open(&self, topic: &str, group: Option<&str>, capacity: usize) -> Box<dyn Store<T>>;
}

/// A FIFO queue that must not lose entries. The topic never exceeds its capacity.
pub trait Store<T>: Send {
    /// Appends an entry.
    fn push(&mut self, entry: Entry<T>);
    /// Removes the oldest entry.
    fn pop(&mut self) -> Option<Entry<T>>;
    /// Copies an entry. The oldest has index 0. Returns `None` for an index past the newest.
    fn get(&self, index: usize) -> Option<Entry<T>>;
}

/// A stored message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<T> {
    /// The published value.
    pub payload: T,
    /// Whether the subscriber must acknowledge the message.
    pub tracked: bool,
}

/// The modes and policies that a [`Backend`] supports.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Capabilities {
    /// The supported modes.
    pub modes: &'static [Mode],
    /// The supported lag policies. Balanced topics ignore them.
    pub on_lag: &'static [OnLag],
    /// Whether ack modes other than [`AckMode::First`] are supported.
    pub quorum_acks: bool,
}

impl Capabilities {
    /// Every mode and policy.
    pub const ALL: Self = Self {
        modes: &[Mode::Balanced, Mode::Broadcast, Mode::Mixed],
        on_lag: &[OnLag::DropOldest, OnLag::Disconnect],
        quorum_acks: true,
    };

    pub(super) fn check(self, options: &TopicOptions) -> Result<(), CreateErrorKind> {
        if !self.modes.contains(&options.mode) {
            Err(CreateErrorKind::UnsupportedMode(options.mode))
        } else if options.mode != Mode::Balanced && !self.on_lag.contains(&options.on_lag) {
            Err(CreateErrorKind::UnsupportedPolicy("on_lag"))
        } else if options.ack_mode != AckMode::First && !self.quorum_acks {
            Err(CreateErrorKind::UnsupportedPolicy("ack_mode"))
        } else {
            Ok(())
        }
    }
}
