//! The Python function `invite`, with which a member lets a non-member, such as a browser, read
//! some topics for a short time.

use std::path::PathBuf;

use pyo3::prelude::*;
use pyo3::types::PyString;
use tidings::internal::invitation::Invitation;
use tidings_common::PassOptions;
use tidings_common::formats::tomlfile;

use crate::arguments;
use crate::errors::{Failure, InvalidArgument};

/// Returns an invitation with which the node `id` can read within the filters `read`.
///
/// `site` is the output of `tidings invite --inviter FILTER --json`, or the path of a file with it.
/// The call needs no link and stores nothing. The pass lasts for `life`, by default 15 minutes and
/// at most 24 hours. With `since`, its holder gets no earlier history.
#[pyfunction]
#[pyo3(signature = (site, id, *, read, name=None, since=None, life=None))]
pub(crate) fn invite(
    site: &Bound<'_, PyAny>,
    id: &str,
    read: Vec<String>,
    name: Option<String>,
    since: Option<&Bound<'_, PyAny>>,
    life: Option<&Bound<'_, PyAny>>,
) -> PyResult<String> {
    let site = match site.cast::<PyString>() {
        Ok(text) if Invitation::is_json(text.to_str()?) => text.to_str()?.to_owned(),
        _ => tomlfile::read_text(&site.extract::<PathBuf>()?).map_err(Failure::from)?,
    };
    let mut options = PassOptions::new(read);
    options.name = name;
    let since = since.map(|value| crate::reader::since("since", value));
    options.since = since.transpose()?.and_then(|since| since.time());
    options.life = (life.map(|value| arguments::duration("life", value))).transpose()?;
    let invited = tidings_common::invite(&site, arguments::node(id)?, &options);
    invited.map_err(|error| InvalidArgument::new_err(error.to_string()))
}

/// Turns any text into one topic segment without wildcards, for a filter of `invite`.
///
/// Different texts give different segments, so publishers must use it for the topic too.
#[pyfunction]
pub(crate) fn segment(text: &str) -> String {
    tidings::pass::segment(text)
}
