//! Runs a station inside the Python process, so that a program's tests need no separate server.

use pyo3::prelude::*;
use tempfile::TempDir;
use tidings_mio::{LogStore, NodeError, Retention, StationServer, StationSettings, generate_key};

use crate::arguments;
use crate::errors::{Failure, FileError};
use crate::owned::Owned;

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Station {
    #[pyo3(get)]
    address: String,
    /// The folder holds the kept realms.
    running: Owned<(StationServer, TempDir)>,
}

#[pymethods]
impl Station {
    #[new]
    fn new(keep: Vec<String>) -> Result<Self, Failure> {
        let folder = TempDir::with_prefix("tidings-").map_err(PyErr::from)?;
        let settings = StationSettings::new(generate_key()?).listen("tcp://127.0.0.1:0");
        let mut settings = settings.map_err(NodeError::Address)?;
        for (number, name) in keep.iter().enumerate() {
            let path = folder.path().join(number.to_string());
            let store = LogStore::open(&path, arguments::realm(name)?);
            let store = store.map_err(|error| FileError::new_err(error.to_string()))?;
            settings = settings.keep(store, Retention::default());
        }
        let server = StationServer::start(settings)?;
        Ok(Self {
            address: server.address(),
            running: Owned::new((server, folder)),
        })
    }

    fn close(&self, py: Python<'_>) {
        if let Some((server, _folder)) = self.running.take() {
            py.detach(|| server.close());
        }
    }
}
