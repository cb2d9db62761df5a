//! The Python class `Fact`, which wraps a received publication and exposes its topic, publisher and
//! payload.

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyDateTime, PyDict, PyTuple, PyTzInfo};
use tidings::Delivery;

use crate::payload;

/// The most characters of a payload in a `repr`.
const REPR_CHARS: usize = 80;

/// The keywords of the constructor. A pickle holds the attributes with these names.
const KEYWORDS: &[&str] = &[
    "publisher",
    "name",
    "epoch",
    "seq",
    "published_at",
    "late",
    "historic",
    "sealed",
    "anycast",
];

/// A publication whose signature and publisher were checked, if a reader has returned it.
///
/// `case Fact(topic, payload)` matches it. A test can build one, with its other attributes as
/// keywords.
#[pyclass(frozen, module = "tidings")]
pub(crate) struct Fact {
    origin: Origin,
}

enum Origin {
    /// A reader has returned the fact. Its payload is decoded at the first use.
    Read(Delivery, PyOnceLock<Py<PyAny>>),
    /// The program or a pickle has built it.
    Built(Box<Fields>),
}

struct Fields {
    topic: String,
    payload: Py<PyAny>,
    publisher: String,
    name: Option<String>,
    epoch: Option<u64>,
    seq: u64,
    published_at: Py<PyAny>,
    late: bool,
    historic: bool,
    sealed: bool,
    anycast: bool,
}

impl From<Delivery> for Fact {
    fn from(delivery: Delivery) -> Self {
        let origin = Origin::Read(delivery, PyOnceLock::new());
        Self { origin }
    }
}

#[pymethods]
impl Fact {
    #[new]
    #[pyo3(signature = (
        topic, payload, *, publisher = "0".repeat(64), name = None, epoch = None, seq = 1,
        published_at = None, late = false, historic = false, sealed = false, anycast = false,
    ))]
    #[expect(clippy::too_many_arguments, reason = "they are Python's keywords")]
    fn new(
        topic: String,
        payload: Bound<'_, PyAny>,
        publisher: String,
        name: Option<String>,
        epoch: Option<u64>,
        seq: u64,
        published_at: Option<Bound<'_, PyDateTime>>,
        late: bool,
        historic: bool,
        sealed: bool,
        anycast: bool,
    ) -> PyResult<Self> {
        let py = payload.py();
        let utc = (PyTzInfo::utc(py)?,);
        let published_at = match published_at {
            Some(time) => time.call_method1("astimezone", utc)?,
            None => py.get_type::<PyDateTime>().call_method1("now", utc)?,
        };
        let origin = Origin::Built(Box::new(Fields {
            topic,
            payload: payload.unbind(),
            publisher,
            name,
            epoch,
            seq,
            published_at: published_at.unbind(),
            late,
            historic,
            sealed,
            anycast,
        }));
        Ok(Self { origin })
    }

    #[classattr]
    fn __match_args__() -> (&'static str, &'static str) {
        ("topic", "payload")
    }

    /// The topic.
    #[getter]
    fn topic(&self) -> &str {
        self.field(Delivery::topic, |fields| &fields.topic)
    }

    /// The value that was sent. A tuple arrives as a list.
    #[getter]
    fn payload(&self, py: Python<'_>) -> PyResult<&Py<PyAny>> {
        match &self.origin {
            Origin::Read(fact, decoded) => decoded.get_or_try_init(py, || payload::decode(fact)),
            Origin::Built(fields) => Ok(&fields.payload),
        }
    }

    /// The id of the node that signed it.
    #[getter]
    fn publisher(&self) -> String {
        self.field(
            |fact| fact.publisher().to_string(),
            |fields| fields.publisher.clone(),
        )
    }

    /// The name under which its publisher was invited, if the sources are "invited". Several nodes
    /// may have had one name.
    #[getter]
    fn name(&self) -> Option<&str> {
        self.field(Delivery::name, |fields| fields.name.as_deref())
    }

    /// The start of the publisher's sequence, in Unix microseconds.
    #[getter]
    fn epoch(&self) -> Option<u64> {
        self.field(Delivery::epoch, |fields| fields.epoch)
    }

    /// Its number within that epoch and this topic, from 1.
    #[getter]
    fn seq(&self) -> u64 {
        self.field(Delivery::seq, |fields| fields.seq)
    }

    /// The time by the publisher's clock, in UTC.
    #[getter]
    fn published_at<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let read = |fact: &Delivery| {
            let millis = fact.published_at().as_millis();
            py.import("tidings._notice")?.call_method1("utc", (millis,))
        };
        self.field(read, |fields| Ok(fields.published_at.bind(py).clone()))
    }

    /// Whether it arrived after its number was skipped.
    #[getter]
    fn late(&self) -> bool {
        self.field(Delivery::late, |fields| fields.late)
    }

    /// Whether it had expired, and came from a station's history.
    #[getter]
    fn historic(&self) -> bool {
        self.field(Delivery::historic, |fields| fields.historic)
    }

    /// Whether it was encrypted for a group.
    #[getter]
    fn sealed(&self) -> bool {
        self.field(Delivery::sealed, |fields| fields.sealed)
    }

    /// Whether it was sent to one subscriber only.
    #[getter]
    fn anycast(&self) -> bool {
        self.field(Delivery::anycast, |fields| fields.anycast)
    }

    /// Makes `pickle` and `copy` call the constructor.
    fn __reduce__<'py>(this: &Bound<'py, Self>) -> PyResult<Bound<'py, PyTuple>> {
        let (py, fact) = (this.py(), this.get());
        let keywords = PyDict::new(py);
        for name in KEYWORDS {
            keywords.set_item(name, this.getattr(name)?)?;
        }
        let build = py.import("copyreg")?.getattr("__newobj_ex__")?;
        let arguments = (fact.topic(), fact.payload(py)?);
        (build, (this.get_type(), arguments, keywords)).into_pyobject(py)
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

impl Fact {
    fn field<'a, T>(
        &'a self,
        read: impl FnOnce(&'a Delivery) -> T,
        built: impl FnOnce(&'a Fields) -> T,
    ) -> T {
        match &self.origin {
            Origin::Read(delivery, _) => read(delivery),
            Origin::Built(fields) => built(fields),
        }
    }
}
