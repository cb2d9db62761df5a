//! A fact as a Python object.

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use tidings::Delivery;

use crate::payload;

/// The most characters of a payload in a `repr`.
const REPR_CHARS: usize = 80;

/// A publication whose signature and publisher were checked.
///
/// `case Fact(topic, payload)` matches it.
#[pyclass(frozen, module = "tidings")]
pub(crate) struct Fact {
    delivery: Delivery,
    payload: PyOnceLock<Py<PyAny>>,
}

impl From<Delivery> for Fact {
    fn from(delivery: Delivery) -> Self {
        let payload = PyOnceLock::new();
        Self { delivery, payload }
    }
}

#[pymethods]
impl Fact {
    #[classattr]
    fn __match_args__() -> (&'static str, &'static str) {
        ("topic", "payload")
    }

    /// The topic.
    #[getter]
    fn topic(&self) -> &str {
        self.delivery.topic()
    }

    /// The value that was sent. A tuple arrives as a list.
    #[getter]
    fn payload(&self, py: Python<'_>) -> PyResult<&Py<PyAny>> {
        self.payload
            .get_or_try_init(py, || payload::decode(&self.delivery))
    }

    /// The id of the node that signed it.
    #[getter]
    fn publisher(&self) -> String {
        self.delivery.publisher().to_string()
    }

    /// The start of the publisher's sequence, in Unix microseconds.
    #[getter]
    fn epoch(&self) -> Option<u64> {
        self.delivery.epoch()
    }

    /// Its number within that epoch and this topic, from 1.
    #[getter]
    fn seq(&self) -> u64 {
        self.delivery.seq()
    }

    /// The time by the publisher's clock, in UTC.
    #[getter]
    fn published_at<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let millis = self.delivery.published_at().as_millis();
        py.import("tidings._notice")?.call_method1("utc", (millis,))
    }

    /// Whether it arrived after its number was skipped.
    #[getter]
    fn late(&self) -> bool {
        self.delivery.late()
    }

    /// Whether it had expired, and came from a station's history.
    #[getter]
    fn historic(&self) -> bool {
        self.delivery.historic()
    }

    /// Whether it was encrypted for a group.
    #[getter]
    fn sealed(&self) -> bool {
        self.delivery.sealed()
    }

    /// Whether it was sent to one subscriber only.
    #[getter]
    fn anycast(&self) -> bool {
        self.delivery.anycast()
    }

    fn __repr__(&self, py: Python<'_>) -> PyResult<String> {
        let mut payload = self.payload(py)?.bind(py).repr()?.to_string();
        if let Some((end, _)) = payload.char_indices().nth(REPR_CHARS) {
            payload.replace_range(end.., "...");
        }
        let (topic, seq, publisher) = (self.topic(), self.seq(), self.publisher());
        let topic = topic.escape_debug();
        Ok(format!(
            "<Fact {topic} #{seq} from {publisher:.8}: {payload}>"
        ))
    }
}
