//! `Hub`, the thread-safe registry in which a program creates its in-process topics and finds them
//! by name.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidings::hub;

use crate::topic::Held;
use crate::{Backend, CreateError, Payload, Topic, TopicOptions};

/// Topics by name. Clones share them, and dropping the hub does not close them.
#[derive(Clone, Debug)]
pub struct Hub<T>(Arc<Mutex<hub::Hub<T, Held<T>>>>);

impl<T: Payload> Hub<T> {
    /// Creates an empty hub.
    pub fn new() -> Self {
        Self(Arc::default())
    }

    /// Makes a backend available to new topics. It replaces any backend with the same name.
    pub fn register_backend(&self, name: &str, backend: impl Backend<T> + 'static) {
        self.lock().register_backend(name, backend);
    }

    /// Creates a topic.
    ///
    /// # Errors
    /// The name is blank or taken, a limit is zero, or the backend does not support the options.
    pub fn create(&self, name: &str, options: TopicOptions) -> Result<Topic<T>, CreateError> {
        self.lock().create(name, options).map(|held| held.0.clone())
    }

    /// Creates all the topics or none of them, and returns them in the given order.
    ///
    /// # Errors
    /// The error of [`create`](Self::create) for the first topic that fails.
    pub fn create_all(
        &self,
        topics: &[(&str, TopicOptions)],
    ) -> Result<Vec<Topic<T>>, CreateError> {
        let mut hub = self.lock();
        hub.create_all(topics)?;
        let created = topics.iter().filter_map(|(name, _)| hub.get(name));
        Ok(created.map(|held| held.0.clone()).collect())
    }

    /// Looks up a topic.
    pub fn get(&self, name: &str) -> Option<Topic<T>> {
        self.lock().get(name).map(|held| held.0.clone())
    }

    /// Lists the topics' names in sorted order.
    pub fn names(&self) -> Vec<String> {
        self.lock().names().map(String::from).collect()
    }

    /// Closes a topic and frees its name. Returns whether the topic existed.
    pub fn remove(&self, name: &str) -> bool {
        self.lock().remove(name).is_some()
    }

    /// Closes and removes every topic.
    pub fn close(&self) {
        self.lock().close();
    }

    fn lock(&self) -> MutexGuard<'_, hub::Hub<T, Held<T>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Payload> Default for Hub<T> {
    fn default() -> Self {
        Self::new()
    }
}
