//! Converts a notice, such as a gap, into a Python object with the fields that `tidings sub --json`
//! prints.

use pyo3::prelude::*;
use tidings_mio::json;

/// Becomes the class of `_notice.py`, with the fields that `tidings sub --json` prints.
pub(crate) struct Notice {
    line: String,
    text: String,
    is_loss: bool,
}

impl Notice {
    pub(crate) fn new(notice: &tidings::Notice, stations: &[String]) -> Self {
        let mut line = Vec::new();
        json::write_notice(&mut line, notice, stations);
        Self {
            line: String::from_utf8_lossy(&line).into_owned(),
            text: notice.to_string(),
            is_loss: notice.is_loss(),
        }
    }
}

impl<'py> IntoPyObject<'py> for Notice {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        let arguments = (self.line, self.text, self.is_loss);
        py.import("tidings._notice")?
            .call_method1("Notice", arguments)
    }
}
