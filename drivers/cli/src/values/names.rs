//! The table of the names that `tidings invite` has given to nodes, so that logs and status pages
//! can show them beside the ids.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidings::NodeId;
pub(crate) use tidings_common::formats::names::shown;

/// Clones share one table. It is empty outside `tidings up`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names(Arc<Mutex<BTreeMap<NodeId, String>>>);

impl Names {
    pub(crate) fn replace(&self, names: BTreeMap<NodeId, String>) {
        *self.table() = names;
    }

    pub(crate) fn get(&self, node: NodeId) -> Option<String> {
        self.table().get(&node).cloned()
    }

    /// `NAME (ID)`, or only the id.
    pub(crate) fn show(&self, node: NodeId) -> String {
        let name = self.get(node);
        name.map_or_else(
            || node.to_string(),
            |name| format!("{} ({node})", shown(&name)),
        )
    }

    fn table(&self) -> MutexGuard<'_, BTreeMap<NodeId, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Joins the first few items, and counts the others.
pub(crate) fn some_of(items: impl ExactSizeIterator<Item = String>) -> String {
    const SHOWN: usize = 5;
    let more = items.len().saturating_sub(SHOWN);
    let shown = Vec::from_iter(items.take(SHOWN)).join(", ");
    match more {
        0 => shown,
        _ => format!("{shown} and {more} more"),
    }
}
