//! The native half of Python's `Presence`, a live view of which members are connected. The core has
//! its rules.

use pyo3::prelude::*;
use tidings::presence::{self, Absence, Status};
use tidings_common::node::Watching;
use tidings_mio::Node;

use crate::overdue::Awaited;
use crate::owned::Owned;
use crate::step::{Step, until};
use crate::view::SharedView;

#[pyclass(frozen, weakref, module = "tidings._native")]
pub(crate) struct Presence(SharedView<Watching<Node>>);

impl Presence {
    /// Opens a view. If it `waits`, the step ends when the view is live.
    pub(crate) fn start(node: &Owned<Node>, realm: String, waits: bool) -> PyResult<Step> {
        let step = Step::new(node, |node| async move {
            let view = Watching::open(&node, &realm)?;
            if waits {
                until(&node, view.loaded()).await?;
            }
            Ok(Self(SharedView::new(view, node)))
        });
        Ok(step?.awaiting(Awaited::Members))
    }
}

#[pymethods]
impl Presence {
    /// `key` is an id or a name.
    fn get(&self, key: &str) -> PyResult<Option<Member>> {
        self.0.with(|view| {
            let by_id = key.parse().ok().and_then(|id| view.get_by_id(id));
            by_id.or_else(|| view.get(key)).map(Member)
        })
    }

    fn values(&self) -> PyResult<Vec<Member>> {
        let members = self.0.with(Watching::members)?;
        Ok(members.into_iter().map(Member).collect())
    }

    fn missing_stations(&self) -> PyResult<usize> {
        self.0.with(Watching::missing_stations)
    }

    fn status(&self) -> &'static str {
        let status = self.0.with(Watching::status);
        status.unwrap_or(Status::Offline).text()
    }

    fn reason(&self) -> Option<&'static str> {
        Some(self.0.with(Watching::obstacle).ok()??.text())
    }

    fn changed(&self) -> PyResult<Step> {
        self.0.changed(|view| Some(view.poll_change()?.map(Change)))
    }

    fn close(&self, py: Python<'_>) {
        self.0.close(py);
    }
}

/// Becomes the class of `_presence.py`.
struct Member(presence::Member);

impl<'py> IntoPyObject<'py> for Member {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        let Self(member) = self;
        let utc = py.import("tidings._notice")?.getattr("utc")?;
        py.import("tidings._presence")?.getattr("Member")?.call1((
            member.id.to_string(),
            member.name,
            member.state.text(),
            utc.call1((member.since.as_millis(),))?,
            member.reason.map(Absence::text),
        ))
    }
}

/// Becomes a `PresenceChange`.
struct Change(presence::Change);

impl<'py> IntoPyObject<'py> for Change {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        let class = py.import("tidings._presence")?.getattr("PresenceChange")?;
        match self.0 {
            presence::Change::Set(member) => class.call1(("set", Member(member))),
            presence::Change::Removed(member) => class.call1(("removed", Member(member))),
            presence::Change::Status(status) => class.call1(("status", py.None(), status.text())),
            _ => class.call1(("other",)),
        }
    }
}
