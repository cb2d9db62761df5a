//! The errors of creating an in-process topic, publishing to it and receiving from it.

use alloc::string::String;
use core::fmt;

use super::Mode;

/// The reason a topic refused a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// The topic or the publisher is closed.
    Closed,
    /// A group has reached its queue capacity or its limit of unacknowledged messages.
    Full,
    /// The publisher has `max_in_flight` open receipts.
    MaxInFlight,
    /// The topic expects no answer for this id from this subscriber.
    NotTracked,
    /// A broadcast topic has no groups.
    BalancedNotSupported,
    /// A balanced topic has no broadcast subscribers.
    BroadcastNotSupported,
    /// A balanced topic has one group for its lifetime, and a mixed topic has at most 1,024.
    TooManyGroups,
    /// The group's name is empty or only white space.
    BlankGroup,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Closed => "the topic or publisher is closed",
            Self::Full => "a group is full; wait for its workers to receive and acknowledge",
            Self::MaxInFlight => "too many receipts are open; wait for one or raise max_in_flight",
            Self::NotTracked => "the message is untracked, settled or held by another subscriber",
            Self::BalancedNotSupported => "a broadcast topic has no groups; use a mixed topic",
            Self::BroadcastNotSupported => "a balanced topic does not broadcast; use a mixed topic",
            Self::TooManyGroups => "the topic takes no more groups; join an existing one",
            Self::BlankGroup => "the group's name is blank; name the group",
        })
    }
}

impl core::error::Error for Error {}

/// A refused publish. No subscriber gets the message, and it uses no id.
#[derive(PartialEq, Eq)]
pub struct Refused<T> {
    /// The reason for the refusal.
    pub reason: Error,
    /// The unchanged argument.
    pub payload: T,
}

impl<T> fmt::Debug for Refused<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Refused")
            .field("reason", &self.reason)
            .finish_non_exhaustive()
    }
}

impl<T> fmt::Display for Refused<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reason.fmt(f)
    }
}

impl<T> core::error::Error for Refused<T> {}

/// The reason a receive returned no event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
// A one-byte error makes the compiler copy the event beside it in slow, unaligned pieces.
#[repr(usize)]
pub enum RecvError {
    /// No event is ready yet.
    Empty,
    /// The topic is closed and drained, or the subscriber was disconnected.
    Closed,
}

impl fmt::Display for RecvError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Empty => "no event is ready; try again later",
            Self::Closed => "the subscription has ended",
        })
    }
}

impl core::error::Error for RecvError {}

/// A topic could not be created.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CreateError {
    /// The topic's name.
    pub topic: String,
    /// The cause.
    pub kind: CreateErrorKind,
}

impl CreateError {
    pub(super) fn new(topic: &str, kind: CreateErrorKind) -> Self {
        Self {
            topic: topic.into(),
            kind,
        }
    }
}

/// The cause of a [`CreateError`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CreateErrorKind {
    /// The name is empty or only white space.
    BlankName,
    /// The name is taken. A closed topic keeps its name until it is removed.
    AlreadyExists,
    /// The named option is zero.
    Zero(&'static str),
    /// No backend has this name.
    UnsupportedBackend(String),
    /// The backend does not support the mode.
    UnsupportedMode(Mode),
    /// The backend does not support the value of the named policy.
    UnsupportedPolicy(&'static str),
}

impl fmt::Display for CreateError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot create topic {:?}: ", self.topic)?;
        match &self.kind {
            CreateErrorKind::BlankName => f.write_str("the name must not be blank"),
            CreateErrorKind::AlreadyExists => f.write_str("it exists; look it up or remove it"),
            CreateErrorKind::Zero(option) => write!(f, "{option} must be at least 1"),
            CreateErrorKind::UnsupportedBackend(name) => write!(
                f,
                "backend {name:?} is unknown; register it or use in_memory"
            ),
            CreateErrorKind::UnsupportedMode(mode) => {
                write!(f, "its backend lacks the mode {mode:?}; change one of them")
            }
            CreateErrorKind::UnsupportedPolicy(policy) => {
                write!(f, "its backend lacks this {policy}; change one of them")
            }
        }
    }
}

impl core::error::Error for CreateError {}
