//! The command's key files, and the check of a signed export.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::PathBuf;
use std::time::Duration;

use pyo3::prelude::*;
use tidings::Sources;
use tidings::code::SealPolicy;
use tidings_common::formats::realm;
use tidings_common::secrets;
use tidings_mio::json::{self, Verifier};
use tidings_mio::{StaticResolver, files};

use crate::arguments;
use crate::errors::{Failure, FileError, InvalidArgument, VerifyError};

/// The default of `tidings group keygen`.
const ROTATION: Duration = Duration::from_secs(15 * 60);

/// Generates a node's key, as `tidings keygen` does, and returns the node's id.
///
/// It writes `file` and `file.epoch`, and replaces neither. Keep them together.
#[pyfunction]
pub(crate) fn create_key(file: PathBuf) -> Result<String, Failure> {
    Ok(files::create_key(file)?.node_id().to_string())
}

/// Returns the id of the node whose key is in `file`.
#[pyfunction]
pub(crate) fn node_id(file: PathBuf) -> Result<String, Failure> {
    Ok(files::load_key(file)?.node_id().to_string())
}

/// Generates the secret of a sealed group, as `tidings group keygen` does.
///
/// The group covers `prefix`, such as "demo/acme", and all topics below it. Anybody who has the
/// file can read and seal them. Pass it to `open` as `group_keys`.
#[pyfunction]
pub(crate) fn create_group_keys(file: PathBuf, prefix: &str) -> Result<(), Failure> {
    let realm = realm::name(None, prefix);
    files::create_group_keys(file, realm, prefix, SealPolicy::Required, ROTATION)?;
    Ok(())
}

/// The fields of `_verify.Report`.
#[derive(IntoPyObject)]
pub(crate) struct Report {
    facts: u64,
    late: u64,
    repeated: u64,
    unsequenced: u64,
    notices: u64,
    ranges: Vec<(String, String, u64, u64, u64, bool)>,
}

#[pyfunction]
pub(crate) fn verify(
    file: PathBuf,
    sources: &Bound<'_, PyAny>,
    group_keys: Option<PathBuf>,
) -> Result<Report, Failure> {
    let publishers = match arguments::sources(sources)? {
        Sources::Open => None,
        Sources::Nodes(ids) => Some(ids),
        _ => {
            let text = "a file does not say who is a member; pass 'open' or a list of node ids";
            return Err(InvalidArgument::new_err(text).into());
        }
    };
    let groups = group_keys.map(files::load_group_keys).transpose()?;
    let mut raised = None;
    let verified = sources.py().detach(|| {
        let mut verifier = Verifier::new();
        if let Some(ids) = publishers {
            verifier = verifier.publishers(ids);
        }
        if let Some(groups) = groups.map(Vec::into_iter) {
            verifier = verifier.keys(groups.fold(StaticResolver::new(), StaticResolver::group));
        }
        let input = Interruptible {
            file: File::open(&file).map_err(json::VerifyError::Read)?,
            raised: &mut raised,
        };
        verifier.verify(BufReader::with_capacity(1 << 16, input))
    });
    let report = verified.map_err(|error| {
        let text = secrets::hide(&format!("cannot verify {}: {error}", file.display()));
        raised.unwrap_or_else(|| match error {
            json::VerifyError::Line { line, .. } => VerifyError::new_err((text, line)),
            json::VerifyError::NoFacts => VerifyError::new_err((text, None::<u64>)),
            _ => FileError::new_err(text),
        })
    })?;
    let ranges = report.ranges.into_iter();
    Ok(Report {
        facts: report.facts,
        late: report.late,
        repeated: report.repeated,
        unsequenced: report.unsequenced,
        notices: report.notices,
        ranges: ranges
            .map(|it| {
                (
                    it.topic,
                    it.publisher.to_string(),
                    it.epoch,
                    it.first,
                    it.last,
                    it.lacks_start,
                )
            })
            .collect(),
    })
}

/// Runs Python's signal handlers before each read, so that Ctrl-C ends a long check.
struct Interruptible<'a> {
    file: File,
    raised: &'a mut Option<PyErr>,
}

impl Read for Interruptible<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match Python::try_attach(|py| py.check_signals()) {
            Some(Ok(())) => self.file.read(buffer),
            stopped => {
                *self.raised = stopped.and_then(Result::err);
                Err(io::Error::other("interrupted"))
            }
        }
    }
}
