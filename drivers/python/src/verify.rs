//! The Python function `verify`, which checks a signed export as `tidings verify` does.
//!
//! This file converts the arguments and the report. `tidings_common::node::audit` runs the check.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use pyo3::prelude::*;
use tidings::{NodeId, Sources, WallMs};
use tidings_common::formats::parse;
use tidings_common::node::audit::{Audit, AuditError, Files, Names, Options, Passed};
use tidings_common::secrets;
use tidings_mio::files::NodeConfig;
use tidings_mio::json::internal::Findings;
use tidings_mio::{Node, json};

use crate::arguments;
use crate::errors::{Failure, FileError, InvalidArgument, Refused, VerifyError};
use crate::notice::Notice;
use crate::reader::demand;

/// The fields of `_verify.Report`.
#[derive(IntoPyObject)]
pub(crate) struct Report {
    facts: u64,
    late: u64,
    repeated: u64,
    unsequenced: u64,
    notices: u64,
    ranges: Vec<(String, String, u64, u64, u64, bool)>,
    terms: Vec<(String, Option<String>, u64, Option<u64>)>,
    unconfirmed: usize,
    proofs: Vec<(String, Option<u64>, u64, bool)>,
    unlisted: u64,
    warnings: Vec<String>,
}

/// The options of `verify`, from the keys of a dict.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct Arguments<'py> {
    sources: Bound<'py, PyAny>,
    group_keys: Option<PathBuf>,
    trust: Vec<(String, String)>,
    config: Option<PathBuf>,
    save_keys: Option<PathBuf>,
    timeout: Option<Bound<'py, PyAny>>,
    complete: Bound<'py, PyAny>,
    complete_from: Option<Bound<'py, PyAny>>,
    topics: String,
    require: Vec<String>,
    new_outbox: Vec<String>,
    last: bool,
}

#[pyfunction]
pub(crate) fn verify(paths: Vec<PathBuf>, options: Arguments<'_>) -> Result<Report, Failure> {
    let Arguments {
        sources,
        group_keys,
        trust,
        config,
        save_keys,
        timeout,
        complete,
        complete_from,
        topics,
        require,
        new_outbox,
        last,
    } = options;
    let py = sources.py();
    let complete = demand(&complete, complete_from.as_ref())?.map(|demand| (topics, demand));
    let require = publishers("require", &require, complete.is_some())?;
    let new_outbox = publishers("new_outbox", &new_outbox, complete.is_some())?;
    let sources = accepted(&sources, config.is_some() || !trust.is_empty())?;
    let trust = trust.iter().map(|(realm, key)| {
        let key = parse::key_id(key).map_err(InvalidArgument::new_err)?;
        Ok((arguments::realm(tidings_text::without_mark(realm))?, key))
    });
    let trust = trust.collect::<PyResult<_>>()?;
    let wait = timeout.map(|value| arguments::duration("timeout", &value));
    let wait = wait.transpose()?;
    let mut files = Files::new(&paths, Interruptible::open);
    let passed = py.detach(|| {
        let config = config.map(NodeConfig::load).transpose()?;
        let audit = Audit::new(Options {
            sources,
            trust,
            config,
            keys: group_keys,
            save_keys,
            wait,
            complete,
        })?;
        let audit = audit.require(&require).new_outboxes(&new_outbox);
        let audit = audit.last(last);
        if audit.has_weak_demand() {
            return Err(json::VerifyError::WeakDemand.into());
        }
        files.open_next().map_err(json::VerifyError::Read)?;
        let node = audit.settings()?.map(Node::start).transpose();
        let node = node.map_err(|error| AuditError::Node(error.into()))?;
        let input = BufReader::with_capacity(1 << 16, &mut files);
        audit.run(input, node.as_ref(), &mut |_| check_signals())
    });
    passed.map(report).map_err(|error| failure(&files, error))
}

fn publishers(name: &str, ids: &[String], is_complete: bool) -> PyResult<Vec<NodeId>> {
    if !ids.is_empty() && !is_complete {
        return Err(InvalidArgument::new_err(format!(
            "{name} needs a time as complete"
        )));
    }
    ids.iter().map(|id| arguments::node(id)).collect()
}

fn accepted(sources: &Bound<'_, PyAny>, has_trust: bool) -> PyResult<Sources> {
    let text = match arguments::sources(sources)? {
        Sources::Invited if !has_trust => "'invited' needs the realm's key; pass trust or config",
        known @ (Sources::Invited | Sources::Nodes(_) | Sources::Open) => return Ok(known),
        Sources::Name(_) => "verify takes no name; pass 'invited', or the ids that have had it",
        _ => {
            "a file does not say who is a member now; pass 'invited', 'open' or a list of node ids"
        }
    };
    Err(InvalidArgument::new_err(text))
}

fn report(passed: Passed) -> Report {
    let report = passed.report;
    let ranges = report.ranges.into_iter().map(|it| {
        let node = it.publisher.to_string();
        (it.topic, node, it.epoch, it.first, it.last, it.lacks_start)
    });
    let terms = report.terms.iter().filter_map(|record| {
        let (term, date) = (record.term()?, record.issued_at().as_millis());
        let stolen_at = term.stolen_at.map(|at| at.as_millis());
        Some((term.node.to_string(), term.name.clone(), date, stolen_at))
    });
    let proofs = report.proofs.iter().map(|it| {
        let (from, until) = (it.from.map(WallMs::as_millis), it.until.as_millis());
        (it.publisher.to_string(), from, until, it.is_closed)
    });
    let names = Names::new(&report.terms);
    let warnings = report.remarks.iter().map(|it| names.describe_remark(it));
    Report {
        unlisted: report.unlisted,
        warnings: warnings.collect(),
        proofs: proofs.collect(),
        facts: report.facts,
        late: report.late,
        repeated: report.repeated,
        unsequenced: report.unsequenced,
        notices: report.notices,
        ranges: ranges.collect(),
        terms: terms.collect(),
        unconfirmed: passed.unconfirmed,
    }
}

fn failure(files: &Files<'_, Interruptible>, error: AuditError) -> Failure {
    let mut error = match error {
        AuditError::Verify(json::VerifyError::Read(error)) => match error.downcast::<PyErr>() {
            Ok(raised) => return raised.into(),
            Err(error) => json::VerifyError::Read(error).into(),
        },
        AuditError::Verify(json::VerifyError::WeakDemand) => {
            return InvalidArgument::new_err(
                "complete needs a time and the publishers, or the newest facts or a whole publisher could be missing; pass a datetime or an age such as complete=timedelta(hours=1), and the publishers' ids as require",
            )
            .into();
        }
        other => other,
    };
    let file = files.locate(&mut error);
    let why = match &error {
        AuditError::Verify(json::VerifyError::Incomplete { findings, .. }) => describe(findings),
        other => other.to_string(),
    };
    let text = secrets::hide(&format!("cannot verify {}: {why}", files.name(file)));
    Failure::from(match error {
        AuditError::Node(error) => return error.into(),
        AuditError::Key(..) | AuditError::Term(_) => Refused::new_err(text),
        AuditError::Verify(error) => match error {
            json::VerifyError::Line { line, .. } => {
                let file = file.map(|path| path.as_os_str().to_owned());
                VerifyError::new_err((text, line, Vec::<Notice>::new(), file))
            }
            json::VerifyError::Incomplete { losses, .. } => {
                let losses = Vec::from_iter(losses.iter().map(|it| Notice::new(it, &[])));
                VerifyError::new_err((text, None::<u64>, losses))
            }
            json::VerifyError::NoFacts => VerifyError::new_err((text, None::<u64>)),
            _ => FileError::new_err(text),
        },
    })
}

/// Lists each loss on a line of its own.
fn describe(findings: &Findings) -> String {
    let names = Names::new(&findings.terms);
    let mut lines = Vec::from_iter(findings.faults.iter().map(|it| names.describe_fault(it)));
    if findings.omitted > 0 {
        lines.push(format!(
            "and {} more",
            tidings_text::grouped(findings.omitted)
        ));
    }
    format!("it is not proved complete. {}", lines.join("\n"))
}

/// Runs Python's signal handlers, so that Ctrl-C ends a long check. The error wraps theirs.
fn check_signals() -> io::Result<()> {
    let checked = Python::try_attach(|py| py.check_signals());
    let checked = checked.ok_or_else(|| io::Error::other("interrupted"))?;
    checked.map_err(io::Error::other)
}

struct Interruptible(File);

impl Interruptible {
    fn open(path: &Path) -> io::Result<Self> {
        File::open(path).map(Self)
    }
}

impl Read for Interruptible {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        check_signals()?;
        self.0.read(buffer)
    }
}
