//! Opening a node, sending and closing. `tidings_common::node` has the steps.

use std::future::poll_fn;
use std::path::PathBuf;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::PyString;
use tidings::Publish;
use tidings::call::Call;
use tidings_common::node::{self as steps, DrainLimit};
use tidings_mio::Target;

use crate::errors::Failure;
use crate::owned::Owned;
use crate::reader::{Options, Reader};
use crate::step::{Step, until};
use crate::{arguments, calls, payload};

/// Starts a node. The step waits for its first link.
#[pyfunction]
pub(crate) fn open(
    target: &Bound<'_, PyAny>,
    key: Option<PathBuf>,
    group_keys: Option<PathBuf>,
    resend_for: Option<&Bound<'_, PyAny>>,
    outbox: Option<PathBuf>,
) -> PyResult<Step> {
    let py = target.py();
    let target = match target.cast::<PyString>() {
        Ok(text) => Target::from(text.to_str()?),
        Err(_) => Target::from(target.extract::<PathBuf>()?),
    };
    let resend_for = resend_for.map(|value| arguments::duration("resend_for", value));
    let (resend_for, mut stations) = (resend_for.transpose()?, Vec::new());
    let node = py.detach(|| {
        let mut settings = target.settings_with(|config| {
            config.key = key.or_else(|| config.key.take());
            config.keys = group_keys.or_else(|| config.keys.take());
            config.outbox = outbox.or_else(|| config.outbox.take());
            stations.clone_from(&config.stations);
        })?;
        if let Some(duration) = resend_for {
            settings = settings.resend_for(duration);
        }
        Ok::<_, Failure>(tidings_mio::Node::start(settings)?)
    })?;
    Step::new(&Owned::new(node), |node| async move {
        until(&node, steps::connect(&node)?).await?;
        Ok(Node {
            id: node.id().to_string(),
            stations: stations.into(),
            node: Owned::new(node),
        })
    })
}

/// Closes the connections of every outbox. It releases the GIL, because another thread may be
/// forking too.
#[pyfunction]
pub(crate) fn before_fork(py: Python<'_>) {
    py.detach(steps::outbox::before_fork);
}

#[pyfunction]
pub(crate) fn after_fork() {
    steps::outbox::after_fork();
}

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Node {
    node: Owned<tidings_mio::Node>,
    #[pyo3(get)]
    id: String,
    stations: Arc<[String]>,
}

#[pymethods]
impl Node {
    #[getter]
    fn stations(&self) -> Vec<String> {
        self.stations.to_vec()
    }

    fn send(
        &self,
        topic: &str,
        value: &Bound<'_, PyAny>,
        anycast: bool,
        ttl: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<Step> {
        let request = request(&self.node.for_step()?, topic, value, anycast, ttl)?;
        Step::new(&self.node, |node| async move {
            if steps::uses_outbox(&node, &request) {
                return Ok(until(&node, steps::store(&node, request)).await?.into());
            }
            let pending = until(&node, steps::enqueue(&node, request)).await?;
            let mut step = steps::outcome(&node);
            let outcome = poll_fn(|context| {
                step(pending.poll_outcome(context.waker())).map_or(Poll::Pending, Poll::Ready)
            });
            Ok(Accepted::from(outcome.await?))
        })
    }

    fn submit(
        &self,
        topic: &str,
        value: &Bound<'_, PyAny>,
        anycast: bool,
        ttl: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<Step> {
        let request = request(&self.node.for_step()?, topic, value, anycast, ttl)?;
        Step::new(&self.node, |node| async move {
            Ok(until(&node, steps::submit(&node, request)).await?)
        })
    }

    fn flush(&self) -> PyResult<Step> {
        Step::new(&self.node, |node| async move {
            Ok(until(&node, steps::flush(&node)).await?)
        })
    }

    fn drain(&self, timeout: Option<&Bound<'_, PyAny>>) -> PyResult<Step> {
        let limit = DrainLimit::within(time_limit(timeout)?.unwrap_or(Duration::MAX));
        Step::new(&self.node, |node| async move {
            Ok(until(&node, steps::drain(&node, limit)).await?)
        })
    }

    fn finish(&self, timeout: Option<&Bound<'_, PyAny>>) -> PyResult<Step> {
        let within = time_limit(timeout)?;
        Step::new(&self.node, |node| async move {
            Ok(until(&node, node.finishing(within)).await?)
        })
    }

    /// Closes without waiting. Raises for the publications that no flush has reported.
    fn abort(&self) -> PyResult<()> {
        let Some(node) = &*self.node.lock()? else {
            return Ok(());
        };
        let finished = node.finishing(Duration::ZERO)();
        // A closed client has settled everything, so this flush does not wait.
        let flushed = finished.unwrap_or_else(|| node.flush());
        Ok(flushed.map_err(Failure::from)?)
    }

    fn read(&self, filter: &str, options: Options<'_>) -> PyResult<Step> {
        let stations = Arc::clone(&self.stations);
        Reader::start(&self.node, stations, filter, options)
    }

    fn call(
        &self,
        realm: &str,
        target: &str,
        procedure: &str,
        body: &[u8],
        timeout: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<Step> {
        let (realm, target) = (arguments::realm(realm)?, arguments::node(target)?);
        let mut call = Call::new(realm, target, procedure, body.to_vec());
        if let Some(timeout) = timeout {
            call = call.timeout(arguments::duration("timeout", timeout)?);
        }
        calls::call(&self.node, call)
    }

    fn serve(&self, realm: &str, procedure: String) -> PyResult<Step> {
        let realm = arguments::realm(realm)?;
        calls::serve(&self.node, realm, procedure)
    }
}

fn time_limit(timeout: Option<&Bound<'_, PyAny>>) -> PyResult<Option<Duration>> {
    let limit = timeout.map(|value| arguments::duration("timeout", value));
    limit.transpose()
}

fn request(
    node: &tidings_mio::Node,
    topic: &str,
    value: &Bound<'_, PyAny>,
    anycast: bool,
    ttl: Option<&Bound<'_, PyAny>>,
) -> PyResult<Publish> {
    let mut request = payload::publication(node, topic, value)?;
    if let Some(ttl) = ttl {
        request = request.ttl(arguments::duration("ttl", ttl)?);
    }
    Ok(if anycast { request.one() } else { request })
}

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
