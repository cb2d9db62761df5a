//! The errors with which `tidings demo` tells the user why it cannot start, and what to try.

use crate::terminal::exit::{Exit, Failure};

pub(super) fn broken(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(
        Exit::NoStation,
        format!("cannot set the demo up: {error}. are loopback sockets allowed here?"),
    )
}

pub(super) fn no_folder(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(
        Exit::NoStation,
        format!("cannot use the demo's temporary folder: {error}. set TMPDIR to a writable folder"),
    )
}

pub(super) fn too_busy() -> Failure {
    Failure::new(
        Exit::NoStation,
        "cannot set the demo up: the machine stalls for seconds. try again when it is less busy",
    )
}
