//! A message bus within one process, which needs no station or network. Its topics offer balanced
//! groups (like NATS queue groups), broadcast, acknowledgements and redelivery.
//!
//! A [`Hub`] maps names to topics, and each [`Topic`] is an independent state machine. The crate
//! `tidings-hub` adds async and blocking handles.
//!
//! ```
//! use tidings::hub::{Event, Hub, Mode, TopicOptions};
//!
//! let mut hub: Hub<&str> = Hub::default();
//! let jobs = hub.create("jobs", TopicOptions::new(Mode::Balanced))?;
//! let worker = jobs.join("workers")?;
//! jobs.publish("resize")?;
//! assert!(matches!(jobs.recv(worker)?, Event::Message(job) if job.payload == "resize"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod backend;
mod error;
mod group;
mod id_map;
mod notices;
mod options;
mod queue;
mod topic;
mod tracker;
mod types;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use crate::collections::btree::{BTreeMap, BTreeSet};

pub use backend::{Backend, Capabilities, Entry, Store};
pub use error::{CreateError, CreateErrorKind, Error, RecvError, Refused};
pub use options::{AckMode, IN_MEMORY, Mode, OnLag, TopicOptions, Tracking};
pub use topic::Topic;
pub use types::{
    DeadLetter, Event, GroupStatus, Message, NackReason, Outcome, PublisherId, SubscriberId,
    TopicStatus,
};

/// The form in which a [`Hub`] holds its topics. A driver can put each topic behind its own lock.
pub trait Holder<T>: From<Topic<T>> {
    /// Closes the topic when the hub removes it.
    fn removed(&mut self);
}

impl<T: Clone> Holder<T> for Topic<T> {
    fn removed(&mut self) {
        self.close();
    }
}

/// Topics and backends by name.
pub struct Hub<T, H = Topic<T>> {
    topics: BTreeMap<String, H>,
    backends: BTreeMap<String, Arc<dyn Backend<T>>>,
}

impl<T: Clone, H: Holder<T>> Hub<T, H> {
    /// Makes a backend available to new topics. It replaces any backend with the same name.
    pub fn register_backend(&mut self, name: &str, backend: impl Backend<T> + 'static) {
        self.backends.insert(name.into(), Arc::new(backend));
    }

    /// Creates a topic.
    ///
    /// # Errors
    /// The name is blank or taken, a limit is zero, or the backend does not support the options.
    pub fn create(&mut self, name: &str, options: TopicOptions) -> Result<&mut H, CreateError> {
        let topic = self.build(name, options)?.into();
        Ok(self.topics.entry(name.into()).or_insert(topic))
    }

    /// Creates all the topics or none of them.
    ///
    /// # Errors
    /// The error of [`create`](Self::create) for the first topic that fails.
    pub fn create_all(&mut self, topics: &[(&str, TopicOptions)]) -> Result<(), CreateError> {
        let mut names = BTreeSet::new();
        let mut built = Vec::new();
        for &(name, ref options) in topics {
            if !names.insert(name) {
                return Err(CreateError::new(name, CreateErrorKind::AlreadyExists));
            }
            built.push((name.into(), self.build(name, options.clone())?.into()));
        }
        self.topics.extend(built);
        Ok(())
    }

    /// Looks up a topic.
    pub fn get(&self, name: &str) -> Option<&H> {
        self.topics.get(name)
    }

    /// Looks up a topic in order to use it.
    pub fn get_mut(&mut self, name: &str) -> Option<&mut H> {
        self.topics.get_mut(name)
    }

    /// Lists the topics' names in sorted order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.topics.keys().map(String::as_str)
    }

    /// Closes a topic and frees its name. The returned topic can still be drained.
    pub fn remove(&mut self, name: &str) -> Option<H> {
        let mut topic = self.topics.remove(name)?;
        topic.removed();
        Some(topic)
    }

    /// Closes and removes every topic. The returned topics can still be drained.
    pub fn close(&mut self) -> Vec<H> {
        self.topics.values_mut().for_each(H::removed);
        core::mem::take(&mut self.topics).into_values().collect()
    }

    fn build(&self, name: &str, options: TopicOptions) -> Result<Topic<T>, CreateError> {
        let backend = self.backends.get(&options.backend);
        let checked = match backend {
            _ if name.trim().is_empty() => Err(CreateErrorKind::BlankName),
            _ if self.topics.contains_key(name) => Err(CreateErrorKind::AlreadyExists),
            Some(backend) => backend.capabilities().check(&options),
            None if options.backend == IN_MEMORY => Ok(()),
            None => Err(CreateErrorKind::UnsupportedBackend(options.backend.clone())),
        };
        match checked.and_then(|()| options.check()) {
            Ok(()) => Ok(Topic::new(name, options, backend.cloned())),
            Err(kind) => Err(CreateError::new(name, kind)),
        }
    }
}

impl<T, H> Default for Hub<T, H> {
    fn default() -> Self {
        Self {
            topics: BTreeMap::new(),
            backends: BTreeMap::new(),
        }
    }
}

impl<T, H> fmt::Debug for Hub<T, H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hub")
            .field("topics", &self.topics.keys())
            .finish_non_exhaustive()
    }
}

impl TopicOptions {
    fn check(&self) -> Result<(), CreateErrorKind> {
        let zeros = [
            ("balanced_capacity", self.balanced_capacity == 0),
            ("broadcast_capacity", self.broadcast_capacity == 0),
            ("ack_mode", self.ack_mode == AckMode::AtLeast(0)),
            ("max_attempts", self.max_attempts == 0),
            ("max_unacked", self.max_unacked == 0),
            ("dead_letter_capacity", self.dead_letter_capacity == 0),
        ];
        match zeros.into_iter().find(|(_, is_zero)| *is_zero) {
            Some((option, _)) => Err(CreateErrorKind::Zero(option)),
            None => Ok(()),
        }
    }
}
