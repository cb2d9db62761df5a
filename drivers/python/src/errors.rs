//! Converts each Rust error into the Python exception that a program can catch, with its details.
//! `_errors.py` defines the classes.

use pyo3::import_exception;
use pyo3::prelude::*;
use tidings::call::CallError as Call;
use tidings_common::node::{ErrorKind, call_failure};
use tidings_mio::{NodeError, StartError};

use crate::notice::Notice;

import_exception!(tidings._errors, CallError);
import_exception!(tidings._errors, Closed);
import_exception!(tidings._errors, Delayed);
import_exception!(tidings._errors, Error);
import_exception!(tidings._errors, FileError);
import_exception!(tidings._errors, InvalidArgument);
import_exception!(tidings._errors, NotAccepted);
import_exception!(tidings._errors, NotDrained);
import_exception!(tidings._errors, OutboxFull);
import_exception!(tidings._errors, PayloadError);
import_exception!(tidings._errors, PossibleLoss);
import_exception!(tidings._errors, Refused);
import_exception!(tidings._errors, TimedOut);
import_exception!(tidings._errors, Unreachable);
import_exception!(tidings._errors, UnreadJobs);
import_exception!(tidings._errors, VerifyError);

pub(crate) const CLOSED: &str = "the node is closed; open a new one";

/// An exception that `?` can make from the errors of the driver. Making it runs no Python code.
pub(crate) struct Failure(PyErr);

impl From<Failure> for PyErr {
    fn from(failure: Failure) -> Self {
        failure.0
    }
}

impl From<PyErr> for Failure {
    fn from(error: PyErr) -> Self {
        Self(error)
    }
}

impl From<NodeError> for Failure {
    fn from(error: NodeError) -> Self {
        Self(node_error(error, &[]))
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        NodeError::Start(error).into()
    }
}

impl From<tidings_mio::files::FileError> for Failure {
    fn from(error: tidings_mio::files::FileError) -> Self {
        NodeError::File(error).into()
    }
}

/// `stations` has the addresses by which a notice names the node's stations.
pub(crate) fn node_error(error: NodeError, stations: &[String]) -> PyErr {
    let text = error.to_string();
    match (ErrorKind::of(&error), error) {
        (_, NodeError::NotAccepted(failed)) => {
            let reason = failed.reason.map(|reason| reason.text());
            NotAccepted::new_err((text, failed.refused, failed.unknown, reason))
        }
        (
            _,
            NodeError::NotDrained {
                waiting, set_aside, ..
            },
        ) => NotDrained::new_err((text, waiting, set_aside)),
        (_, NodeError::NoPresence(obstacle)) => Refused::new_err((text, obstacle.text())),
        (_, NodeError::StationRefused(reason)) => Refused::new_err((text, reason.text())),
        (_, NodeError::Refused(tidings::Refusal::NotSealed)) => {
            Refused::new_err((text, "not_sealed"))
        }
        (_, NodeError::OutboxFull(_)) => OutboxFull::new_err(text),
        (_, NodeError::PossibleLoss(notice)) => {
            PossibleLoss::new_err((text, Notice::new(&notice, stations)))
        }
        (_, NodeError::UnreadJobs(count)) => UnreadJobs::new_err((text, count)),
        (ErrorKind::Closed, _) => Closed::new_err(CLOSED),
        (ErrorKind::Delayed, _) => Delayed::new_err(text),
        (ErrorKind::File, _) => FileError::new_err(text),
        (ErrorKind::InvalidArgument, _) => InvalidArgument::new_err(text),
        (ErrorKind::Payload, _) => PayloadError::new_err((text, "payload")),
        (ErrorKind::Refused, _) => Refused::new_err(text),
        (ErrorKind::Unreachable, _) => Unreachable::new_err(text),
        _ => Error::new_err(text),
    }
}

impl From<Call> for Failure {
    fn from(error: Call) -> Self {
        let text = error.to_string();
        Self(match (call_failure(&error), error) {
            (Err(ErrorKind::Closed), _) => Closed::new_err(text),
            (Err(_), _) => InvalidArgument::new_err(text),
            (Ok(reason), Call::Failed(detail)) => CallError::new_err((text, reason, Some(detail))),
            (Ok(reason), _) => CallError::new_err((text, reason, None::<String>)),
        })
    }
}
