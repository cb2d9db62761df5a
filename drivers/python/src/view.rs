//! Lets several Python threads or tasks read, await and close one live view. `Latest`, the last
//! value of each topic, and `Presence`, the connected members, both build on it.

use std::sync::Arc;

use pyo3::prelude::*;
use tidings_mio::Node;

use crate::errors::Closed;
use crate::owned::Owned;
use crate::step::{Step, until};

pub(crate) struct SharedView<V> {
    /// Absent once the view is closed.
    view: Arc<Owned<V>>,
    node: Owned<Node>,
}

impl<V: Send + 'static> SharedView<V> {
    pub(crate) fn new(view: V, node: Node) -> Self {
        Self {
            view: Arc::new(Owned::new(view)),
            node: Owned::new(node),
        }
    }

    pub(crate) fn with<T>(&self, read: impl FnOnce(&V) -> T) -> PyResult<T> {
        let result = self.view.lock()?.as_ref().map(read);
        result.ok_or_else(|| Closed::new_err("this view is closed; open a new one"))
    }

    /// The step that repeats `poll` until that has a change. Its result is `None` after a close.
    pub(crate) fn changed<C>(
        &self,
        poll: impl Fn(&V) -> Option<Option<C>> + Send + 'static,
    ) -> PyResult<Step>
    where
        C: for<'py> IntoPyObject<'py> + Send + 'static,
    {
        let view = Arc::clone(&self.view);
        let attempt = move || match &*view.lock_for_step() {
            Some(view) => poll(view),
            None => Some(None),
        };
        Step::new(
            &self.node,
            |node| async move { Ok(until(&node, attempt).await) },
        )
    }

    pub(crate) fn close(&self, py: Python<'_>) {
        let view = self.view.take();
        py.detach(|| drop(view));
    }
}
