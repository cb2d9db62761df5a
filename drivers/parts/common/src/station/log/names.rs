//! The table of the names that `tidings invite` has given to nodes, so that logs and status pages
//! can show them beside the ids.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidings::NodeId;

use crate::formats::names::shown;

/// Clones share one table. It is empty outside `tidings up`.
#[derive(Clone, Debug, Default)]
pub struct Names(Arc<Mutex<BTreeMap<NodeId, String>>>);

impl Names {
    pub fn replace(&self, names: BTreeMap<NodeId, String>) {
        *self.table() = names;
    }

    pub fn get(&self, node: NodeId) -> Option<String> {
        self.table().get(&node).cloned()
    }

    /// `NAME (ID)`, or only the id.
    pub fn show(&self, node: NodeId) -> String {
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
