//! Converts the Python arguments that several calls share, such as durations, node ids and sources,
//! and raises an error for invalid ones.

use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::{PyDelta, PyString};
use tidings::{NodeId, RealmId, Sources};
use tidings_common::formats::{parse, realm};
use tidings_common::secrets;

use crate::errors::InvalidArgument;

/// A duration from a `timedelta` or a number of seconds.
pub(crate) fn duration(name: &str, value: &Bound<'_, PyAny>) -> PyResult<Duration> {
    let seconds = match value.is_instance_of::<PyDelta>() {
        true => value.call_method0("total_seconds")?.extract(),
        false => value.extract(),
    };
    let duration = seconds.map(Duration::try_from_secs_f64);
    duration.ok().and_then(Result::ok).ok_or_else(|| {
        refusal(format!(
            "{name} is {value:?}; pass a timedelta or seconds, finite and not negative"
        ))
    })
}

/// A duration in seconds, for the waits that Python times.
#[pyfunction]
pub(crate) fn seconds(name: &str, value: &Bound<'_, PyAny>) -> PyResult<f64> {
    Ok(duration(name, value)?.as_secs_f64())
}

pub(crate) fn sources(value: &Bound<'_, PyAny>) -> PyResult<Sources> {
    let invalid = || {
        refusal(format!(
            "sources is {value:?}; pass 'open', 'invited', 'members', 'name:NAME', 'org:NAME' or a list of node ids"
        ))
    };
    let Ok(text) = value.cast::<PyString>() else {
        let ids = value.try_iter().map_err(|_| invalid())?;
        let ids = ids.map(|id| node(id?.extract().map_err(|_| invalid())?));
        return Ok(Sources::Nodes(ids.collect::<PyResult<_>>()?));
    };
    parse::named_sources(text.to_str()?).ok_or_else(invalid)
}

pub(crate) fn node(id: &str) -> PyResult<NodeId> {
    NodeId::from_hex(id).map_err(|_| {
        refusal(format!(
            "{id:?} is no node id; pass the 64 hex digits of `node.id` or `tidings id`"
        ))
    })
}

pub(crate) fn realm(name: &str) -> PyResult<RealmId> {
    realm::parse(name).map_err(refusal)
}

/// The text quotes an argument, which may be a secret in the wrong place.
fn refusal(text: String) -> PyErr {
    InvalidArgument::new_err(secrets::hide(&text))
}
