//! Async and blocking handles for the in-process topics of [`tidings::hub`].
//!
//! The futures run on any executor, and the `blocking_` methods need none. Tasks and threads can
//! share a topic. The first tracked publish starts one timer thread for the whole process. If that
//! thread cannot start, the topic closes.
//!
//! A topic clones and drops payloads under its lock. Those operations should be cheap, and they
//! must not panic or use the topic. Wrap a large payload in an `Arc`.
//!
//! ```
//! use std::time::Duration;
//! use tidings_hub::{Event, Hub, Mode, Outcome, TopicOptions, Tracking};
//!
//! let hub = Hub::new();
//! let jobs = hub.create("jobs", TopicOptions::new(Mode::Balanced))?;
//! let mut worker = jobs.join("workers")?;
//! let mut receipt = jobs.tracked(Tracking::default()).try_publish("resize")?;
//!
//! let timeout = Duration::from_secs(1);
//! if let Event::Message(job) = worker.blocking_recv(timeout)? {
//!     worker.ack(job.id)?;
//! }
//! assert_eq!(receipt.blocking_wait(timeout), Some(Outcome::Ack));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod acker;
mod admission;
mod binding;
mod blocking;
#[cfg(feature = "config")]
pub mod config;
#[cfg(test)]
mod interleavings;
mod registry;
mod shared;
mod subscription;
mod timer;
mod topic;
mod tracked;
mod waiters;

pub use acker::Acker;
pub use binding::{Binding, OnFull, TopicSet};
pub use registry::Hub;
pub use subscription::Subscription;
pub use tidings::hub::{
    AckMode, Backend, Capabilities, CreateError, CreateErrorKind, DeadLetter, Entry, Error, Event,
    GroupStatus, Message, Mode, NackReason, OnLag, Outcome, RecvError, Refused, Store,
    TopicOptions, TopicStatus, Tracking,
};
pub use topic::Topic;
pub use tracked::{Receipt, TrackedPublisher};

/// A type that topics can carry. Every `Clone + Send + 'static` type implements it.
pub trait Payload: Clone + Send + 'static {}

impl<T: Clone + Send + 'static> Payload for T {}
