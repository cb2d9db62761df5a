//! Request and reply for Python: calling a procedure of another node, and serving one.

use std::sync::Arc;

use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyTuple};
use tidings::call::{Call, CallError};
use tidings::{RealmId, Sources};
use tidings_common::node::{self as steps, Driver};
use tidings_common::requests::OpenService;
use tidings_mio::{IncomingCall, Node};

use crate::errors::{Closed, Failure};
use crate::holds::{Hold, Holds, Taker};
use crate::owned::Owned;
use crate::step::{Lookout, Step, until};

/// The step that sends a request and waits for the reply.
pub(crate) fn call(node: &Owned<Node>, call: Call) -> PyResult<Step> {
    let step = Step::new(node, |node| async move {
        Ok(until(&node, steps::call(&node, &call)?).await?)
    });
    Ok(step?.watched(Lookout::Ahead))
}

/// The step that waits until a station passes a procedure's calls to this node.
pub(crate) fn serve(
    node: &Owned<Node>,
    holds: Holds,
    realm: RealmId,
    procedure: String,
    sources: Option<Sources>,
) -> PyResult<Step> {
    Step::new(node, |node| async move {
        steps::check_callers(&node, realm, sources.as_ref())?;
        let service = OpenService::start(&node, realm, &procedure, sources)?;
        until(&node, steps::service_accepted(&service)).await?;
        Ok(Service {
            service: Owned::new(service),
            node: Owned::new(node),
            holds,
        })
    })
}

#[pyclass(frozen, weakref, module = "tidings._native")]
pub(crate) struct Service {
    /// Absent once the service is closed.
    service: Owned<OpenService<Node>>,
    node: Owned<Node>,
    holds: Holds,
}

#[pymethods]
impl Service {
    /// The step that waits for a request. Its result is `None` once the service has ended.
    #[pyo3(signature = (greenlet = 0))]
    fn next(this: &Bound<'_, Self>, greenlet: usize) -> PyResult<Step> {
        let (service, taker) = (this.clone().unbind(), Taker::current(greenlet));
        this.get().holds.release(taker);
        Step::new(&this.get().node, |node| async move {
            let call = until(&node, || next_call(&service.get().service)).await;
            Ok(call.map(|call| Request {
                caller: call.caller().to_string(),
                body: call.body().to_vec(),
                name: call.name().map(String::from),
                hold: service.get().holds.add(taker, call.id()),
                call: Owned::new(call),
                _service: service,
            }))
        })
    }

    fn close(&self) {
        drop(self.service.take());
    }
}

/// Returns `None` if the service must wait, and `Some(None)` at its end.
fn next_call(service: &Owned<OpenService<Node>>) -> Option<Option<IncomingCall>> {
    let Some(service) = &*service.lock_for_step() else {
        return Some(None);
    };
    let node = service.node();
    while let Some(item) = node.poll_client(|client, now| service.next_request(client, now)) {
        if let Some(request) = service.incoming(item) {
            return Some(Some(request));
        }
    }
    node.is_closed().then_some(None)
}

/// A call that awaits its reply. Leaving its `with` block unanswered fails the call, and so does
/// dropping it.
#[pyclass(frozen, module = "tidings")]
pub(crate) struct Request {
    caller: String,
    name: Option<String>,
    body: Vec<u8>,
    /// Absent once it is answered.
    call: Owned<IncomingCall>,
    hold: Arc<Hold>,
    /// Keeps the node open for the reply, if the program has dropped its other handles.
    _service: Py<Service>,
}

#[pymethods]
impl Request {
    /// The id of the node that signed the request. The service's sources accept it.
    #[getter]
    fn caller(&self) -> &str {
        self.hold.note_use();
        &self.caller
    }

    /// The name under which the caller was invited, if the service's sources look members up.
    #[getter]
    fn name(&self) -> Option<&str> {
        self.hold.note_use();
        self.name.as_deref()
    }

    /// The caller's bytes.
    #[getter]
    fn body<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        self.hold.note_use();
        PyBytes::new(py, &self.body)
    }

    /// How many more seconds the caller waits, at most. It is 0 once the request is answered.
    #[getter]
    fn time_left(&self) -> PyResult<f64> {
        self.hold.note_use();
        let left = self.call.lock()?.as_ref().map(IncomingCall::time_left);
        Ok(left.unwrap_or_default().as_secs_f64())
    }

    /// Sends the reply, without waiting. Returns False if it can no longer reach the caller.
    /// Without a link, the node keeps the reply for its next one.
    ///
    /// A body of more than 64 KiB raises `InvalidArgument`, and fails the call.
    fn reply(&self, body: &[u8]) -> PyResult<bool> {
        self.answer(|call| call.reply(body))
    }

    /// Like `reply`, but the caller gets a `CallError` with this text.
    fn fail(&self, text: &str) -> PyResult<bool> {
        self.answer(|call| call.fail(text))
    }

    fn __enter__(this: Bound<'_, Self>) -> Bound<'_, Self> {
        this.get().hold.note_use();
        this
    }

    /// The caller does not get the text of an exception, which may hold a secret.
    #[pyo3(signature = (*_error))]
    fn __exit__(&self, _error: &Bound<'_, PyTuple>) {
        drop(self.call.take());
    }

    fn __repr__(&self) -> String {
        format!(
            "<Request of {} bytes from {:.8}>",
            self.body.len(),
            self.caller
        )
    }
}

impl Request {
    fn answer(&self, send: impl FnOnce(IncomingCall) -> Result<(), CallError>) -> PyResult<bool> {
        let text = "the request is answered already; call `reply` or `fail` once";
        let call = self.call.lock()?.take();
        let answered = send(call.ok_or_else(|| Closed::new_err(text))?);
        Ok(steps::is_answer_sent(answered).map_err(Failure::from)?)
    }
}
