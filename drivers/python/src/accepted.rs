//! The Python object that `send` returns. It says how a station or the outbox has accepted the
//! publication.

use pyo3::prelude::*;

/// How a station or the outbox has accepted a publication.
#[pyclass(frozen, get_all, module = "tidings")]
pub(crate) struct Accepted {
    /// True if the node's outbox has it. No station has answered then.
    stored: bool,
    /// False if nobody had subscribed and the station does not keep the realm.
    routed: bool,
    /// The highest number of matching subscriptions at any one station.
    subscribers: u64,
}

impl From<tidings::Accepted> for Accepted {
    fn from(accepted: tidings::Accepted) -> Self {
        let (routed, subscribers) = match accepted {
            tidings::Accepted::Routed { subscribers } => (true, subscribers),
            _ => (false, 0),
        };
        Self {
            stored: accepted == tidings::Accepted::Stored,
            routed,
            subscribers,
        }
    }
}

#[pymethods]
impl Accepted {
    fn __repr__(&self) -> String {
        match self.routed {
            true => format!("<Accepted: routed, subscribers={}>", self.subscribers),
            false if self.stored => "<Accepted: stored>".to_owned(),
            false => "<Accepted: no subscriber>".to_owned(),
        }
    }
}
