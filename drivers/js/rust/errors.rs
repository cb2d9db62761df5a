//! Converts Rust errors into JavaScript's `TidingsError`, with a code and details on which a
//! program can act, and with secrets hidden. `src/errors.ts` lists the codes.

use std::fmt::Display;

use js_sys::Array;
use tidings::call::CallError;
use tidings_common::node::ErrorKind;
use tidings_common::{NodeError, StartError, secrets};
use wasm_bindgen::prelude::*;

use crate::bridge::{new_error, notice};
use crate::sockets::WEBSOCKET_FAILED;

/// Refuses the contents of a secret file as the name of an entry, which a store's errors quote.
#[wasm_bindgen(js_name = refuseSecret)]
pub fn refuse_secret(name: &str) -> Result<(), Failure> {
    secrets::check(name).map_err(Failure::invalid)
}

/// A `TidingsError`.
pub struct Failure(JsValue);

impl Failure {
    fn new(code: &str, message: &str, details: &[(&str, JsValue)]) -> Self {
        let list = Array::new();
        for (name, value) in details.iter().filter(|(_, value)| !value.is_undefined()) {
            list.push(&JsValue::from_str(name));
            list.push(value);
        }
        Self(new_error(code, &secrets::hide(message), list))
    }

    pub(crate) fn invalid(message: impl AsRef<str>) -> Self {
        Self::new("invalid_argument", message.as_ref(), &[])
    }

    /// The entry `name` of the program's store has a content that cannot be used.
    pub(crate) fn stored(name: &str, why: impl Display) -> Self {
        Self::new("store_failed", &format!("cannot use {name}: {why}"), &[])
    }

    /// `stations` has the addresses by which a notice names the node's stations.
    pub(crate) fn of(error: NodeError, stations: &[String]) -> Self {
        let code = match ErrorKind::of(&error) {
            ErrorKind::Closed => {
                return Self::new("closed", "the node is closed; open a new one", &[]);
            }
            ErrorKind::Delayed => "delayed",
            ErrorKind::File | ErrorKind::InvalidArgument => "invalid_argument",
            ErrorKind::NotAccepted => "not_accepted",
            ErrorKind::Payload => "bad_payload",
            ErrorKind::PossibleLoss if matches!(error, NodeError::UnreadJobs(_)) => "unread_jobs",
            ErrorKind::PossibleLoss => "possible_loss",
            ErrorKind::Refused => "refused",
            ErrorKind::Unreachable => "unreachable",
            ErrorKind::Other => "internal",
        };
        let details = match &error {
            NodeError::Delayed(reason) => vec![("reason", (*reason).into())],
            NodeError::Unreachable(failure) => vec![("reason", failure.code().into())],
            NodeError::NotAccepted(failed) => vec![
                ("refused", (failed.refused as f64).into()),
                ("unknown", (failed.unknown as f64).into()),
                ("reason", failed.reason.map(|reason| reason.text()).into()),
            ],
            _ if code == "bad_payload" => vec![("path", "payload".into())],
            NodeError::PossibleLoss(lost) => vec![("notice", notice(lost, stations))],
            NodeError::Refused(tidings::Refusal::Group { reason, .. }) => {
                vec![("reason", reason.text().into())]
            }
            NodeError::Refused(tidings::Refusal::NotSealed) => {
                vec![("reason", "not_sealed".into())]
            }
            NodeError::Refused(tidings::Refusal::Expired) => vec![("reason", "expired".into())],
            NodeError::Refused(tidings::Refusal::WrongClock) => {
                vec![("reason", "wrong_clock".into())]
            }
            NodeError::NoPresence(obstacle) => vec![("reason", obstacle.text().into())],
            NodeError::UnreadJobs(count) => vec![("count", (*count as f64).into())],
            NodeError::StationRefused(reason) => vec![("reason", reason.text().into())],
            _ => Vec::new(),
        };
        // These messages name the settings of this package.
        let message = match error {
            NodeError::NotResuming => {
                "the reader keeps no position; start it with `resume` or `resumeFrom`".into()
            }
            NodeError::UnknownMembers => {
                "the members are unknown; open the node with an invitation, or list the publishers"
                    .into()
            }
            NodeError::Unreachable(ref failure) if failure.code() == WEBSOCKET_FAILED => {
                format!("{error}, whose --websocket-origin must list this site")
            }
            _ => error.to_string(),
        };
        Self::new(code, &message, &details)
    }
}

impl From<Failure> for JsValue {
    fn from(failure: Failure) -> Self {
        failure.0
    }
}

impl From<NodeError> for Failure {
    fn from(error: NodeError) -> Self {
        Self::of(error, &[])
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        NodeError::Start(error).into()
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        let message = error.to_string();
        match (tidings_common::node::call_failure(&error), error) {
            (Err(ErrorKind::Closed), _) => Self::new("closed", &message, &[]),
            (Err(_), _) => Self::invalid(message),
            (Ok(reason), CallError::Failed(text)) => {
                let details = [("reason", reason.into()), ("text", text.into())];
                Self::new("call_failed", &message, &details)
            }
            (Ok(reason), _) => Self::new("call_failed", &message, &[("reason", reason.into())]),
        }
    }
}
