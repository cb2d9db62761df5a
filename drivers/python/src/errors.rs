//! Chooses the Python exception for each error. `_errors.py` defines the classes.

use pyo3::import_exception;
use pyo3::prelude::*;
use tidings::Refusal;
use tidings::call::CallError as Call;
use tidings_mio::{NodeError, StartError, WaitError};

use crate::notice::Notice;

import_exception!(tidings._errors, CallError);
import_exception!(tidings._errors, Closed);
import_exception!(tidings._errors, Delayed);
import_exception!(tidings._errors, Error);
import_exception!(tidings._errors, FileError);
import_exception!(tidings._errors, InvalidArgument);
import_exception!(tidings._errors, NotAccepted);
import_exception!(tidings._errors, PayloadError);
import_exception!(tidings._errors, PossibleLoss);
import_exception!(tidings._errors, Refused);
import_exception!(tidings._errors, Unreachable);
import_exception!(tidings._errors, VerifyError);

const CLOSED: &str = "the node is closed; open a new one";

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
    match error {
        NodeError::Refused(Refusal::Closed) | NodeError::Wait(WaitError::Ended) => {
            Closed::new_err(CLOSED)
        }
        NodeError::Refused(Refusal::TooLarge { .. } | Refusal::BadPayload(_))
        | NodeError::Payload(_) => PayloadError::new_err((text, "payload")),
        NodeError::Refused(
            Refusal::BadFilter(_)
            | Refusal::BadOrg
            | Refusal::BadTopic(_)
            | Refusal::NoSources
            | Refusal::SystemTopic
            | Refusal::TtlTooLong,
        )
        | NodeError::Address(_)
        | NodeError::BadPosition(_)
        | NodeError::NoRealm
        | NodeError::NotResuming
        | NodeError::Start(StartError::Config(_))
        | NodeError::UnknownMembers => InvalidArgument::new_err(text),
        NodeError::Refused(reason) if reason.is_passing() => Unreachable::new_err(text),
        NodeError::Unreachable(_) | NodeError::Wait(_) => Unreachable::new_err(text),
        NodeError::Refused(_) | NodeError::StationRefused(_) => Refused::new_err(text),
        NodeError::Delayed(_) => Delayed::new_err(text),
        NodeError::File(_) => FileError::new_err(text),
        NodeError::NotAccepted(failed) => {
            let reason = failed.reason.map(|reason| reason.text());
            NotAccepted::new_err((text, failed.refused, failed.unknown, reason))
        }
        NodeError::PossibleLoss(notice) => {
            PossibleLoss::new_err((text, Notice::new(&notice, stations)))
        }
        _ => Error::new_err(text),
    }
}

impl From<Call> for Failure {
    fn from(error: Call) -> Self {
        let text = error.to_string();
        let (reason, detail) = match error {
            Call::AlreadyServed | Call::BadProcedure | Call::BadTimeout | Call::TooLarge => {
                return Self(InvalidArgument::new_err(text));
            }
            Call::Closed => return Self(Closed::new_err(text)),
            Call::Failed(detail) => ("failed", Some(detail)),
            Call::NoResponder => ("no_responder", None),
            Call::Busy => ("busy", None),
            Call::NoStation => ("no_station", None),
            Call::PublishRefused(_) | Call::SubscribeRefused(_) => ("refused", None),
            Call::TimedOut => ("timed_out", None),
            _ => ("bad_reply", None),
        };
        Self(CallError::new_err((text, reason, detail)))
    }
}
