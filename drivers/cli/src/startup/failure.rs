//! Turns the error of a node or a station that could not start into the command's message and exit
//! code.

use tidings_tokio::StartError;

use crate::terminal::exit::Failure;

/// Describes why a node or station did not start.
pub(crate) fn start_failure(error: &StartError) -> Failure {
    match error {
        StartError::PortInUse { address } => Failure::usage(format!(
            "cannot listen on {address}: the port is in use. name another one with --listen; 0 takes any"
        )),
        StartError::Bind { address, kind } => Failure::usage(format!(
            "cannot listen on {address}: {kind}. try --listen tcp://127.0.0.1:0"
        )),
        other => Failure::usage(format!("cannot start: {other}")),
    }
}
