//! A view of current values that several threads or tasks may share.

use std::sync::Arc;

use pyo3::prelude::*;
use tidings::Sources;
use tidings::latest::{self, Status};
use tidings_common::node::Viewing;
use tidings_mio::Node;

use crate::errors::Closed;
use crate::fact::Fact;
use crate::notice::Notice;
use crate::overdue::Awaited;
use crate::owned::Owned;
use crate::step::{Step, until};

#[pyclass(frozen, weakref, module = "tidings._native")]
pub(crate) struct Latest(Arc<Shared>);

struct Shared {
    /// Absent once the view is closed.
    view: Owned<Viewing<Node>>,
    node: Owned<Node>,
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
            Ok(Self(Arc::new(Shared {
                view: Owned::new(view),
                node: Owned::new(node),
                stations,
            })))
        });
        Ok(step?.awaiting(Awaited::Subscription))
    }

    fn with<T>(&self, read: impl FnOnce(&Viewing<Node>) -> T) -> PyResult<T> {
        let result = self.0.view.lock()?.as_ref().map(read);
        result.ok_or_else(|| Closed::new_err("these values are closed; call `latest` again"))
    }
}

#[pymethods]
impl Latest {
    fn get(&self, topic: &str) -> PyResult<Option<Fact>> {
        Ok(self.with(|view| view.get(topic))?.map(Fact::from))
    }

    fn values(&self) -> PyResult<Vec<Fact>> {
        Ok(self
            .with(Viewing::values)?
            .into_iter()
            .map(Fact::from)
            .collect())
    }

    fn refused(&self) -> PyResult<Vec<String>> {
        self.with(Viewing::refused)
    }

    fn status(&self) -> &'static str {
        self.with(Viewing::status).unwrap_or(Status::Offline).text()
    }

    fn reason(&self) -> Option<&'static str> {
        Some(self.with(Viewing::obstacle).ok()??.text())
    }

    fn changed(&self) -> PyResult<Step> {
        let shared = Arc::clone(&self.0);
        Step::new(&self.0.node, |node| async move {
            let attempt = || match &*shared.view.lock_for_step() {
                Some(view) => view.poll_change(),
                None => Some(None),
            };
            let change = until(&node, attempt).await;
            Ok(change.map(|change| Change(change, Arc::clone(&shared.stations))))
        })
    }

    fn close(&self, py: Python<'_>) {
        let view = self.0.view.take();
        py.detach(|| drop(view));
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
