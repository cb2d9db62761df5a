//! The error for a demo that cannot start.

use crate::terminal::exit::{Exit, Failure};

pub(super) fn broken(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(
        Exit::NoStation,
        format!("cannot set the demo up: {error}. are loopback sockets allowed here?"),
    )
}
