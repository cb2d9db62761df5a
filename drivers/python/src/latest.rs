//! A view of current values that several threads or tasks may share.

use std::sync::Arc;

use pyo3::prelude::*;
use tidings::Sources;
use tidings::latest::{self, Status};
use tidings_common::node::Viewing;
use tidings_mio::Node;

use crate::fact::Fact;
use crate::notice::Notice;
use crate::overdue::Awaited;
use crate::owned::Owned;
use crate::step::{Step, until};
use crate::view::SharedView;

#[pyclass(frozen, weakref, module = "tidings._native")]
pub(crate) struct Latest {
    view: SharedView<Viewing<Node>>,
    stations: Arc<[String]>,
}

impl Latest {
    /// Opens a view. If it `waits`, the step ends when the view is live.
    pub(crate) fn start(
        node: &Owned<Node>,
        stations: Arc<[String]>,
        filter: String,
        sources: Sources,
        waits: bool,
    ) -> PyResult<Step> {
        let step = Step::new(node, |node| async move {
            let view = Viewing::open(&node, &filter, sources)?;
            if waits {
                until(&node, view.loaded()).await?;
            }
            let view = SharedView::new(view, node);
            Ok(Self { view, stations })
        });
        Ok(step?.awaiting(Awaited::Subscription))
    }
}

#[pymethods]
impl Latest {
    fn get(&self, topic: &str) -> PyResult<Option<Fact>> {
        Ok(self.view.with(|view| view.get(topic))?.map(Fact::from))
    }

    fn values(&self) -> PyResult<Vec<Fact>> {
        Ok(self
            .view
            .with(Viewing::values)?
            .into_iter()
            .map(Fact::from)
            .collect())
    }

    fn refused(&self) -> PyResult<Vec<String>> {
        self.view.with(Viewing::refused)
    }

    fn status(&self) -> &'static str {
        self.view
            .with(Viewing::status)
            .unwrap_or(Status::Offline)
            .text()
    }

    fn reason(&self) -> Option<&'static str> {
        Some(self.view.with(Viewing::obstacle).ok()??.text())
    }

    fn changed(&self) -> PyResult<Step> {
        let stations = Arc::clone(&self.stations);
        self.view.changed(move |view| {
            let change = view.poll_change()?;
            Some(change.map(|change| Change(change, Arc::clone(&stations))))
        })
    }

    fn close(&self, py: Python<'_>) {
        self.view.close(py);
    }
}

/// Becomes the class of `_latest.py`. A notice needs the addresses of the stations.
struct Change(latest::Change, Arc<[String]>);

impl<'py> IntoPyObject<'py> for Change {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        let (class, none) = (py.import("tidings._latest")?.getattr("Change")?, py.None());
        match self.0 {
            latest::Change::Set(fact) => {
                class.call1(("set", fact.topic().to_owned(), Fact::from(fact)))
            }
            latest::Change::Removed(topic) => class.call1(("removed", topic)),
            latest::Change::Status(status) => class.call1(("status", &none, &none, status.text())),
            latest::Change::Loss(notice) => {
                let topic = notice.numbering().map(|of| &of.topic);
                class.call1(("loss", topic, &none, &none, Notice::new(&notice, &self.1)))
            }
            _ => class.call1(("other",)),
        }
    }
}
