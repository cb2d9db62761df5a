//! Gets a working connection from the client program under test, whether it publishes or
//! subscribes, so that one conformance case can serve both kinds of program.

use crate::connection::Connection;
use crate::publisher_cases;
use crate::rig::{Kind, Rig};
use crate::wait::Checked;

/// Returns a link on which a program of any kind has made its first request, and keeps reading.
pub(crate) fn establish(rig: &mut Rig) -> Checked<Connection> {
    match rig.kind {
        Kind::Publisher => publisher_cases::establish(rig),
        Kind::Subscriber | Kind::History => Ok(rig.begin()?.connection),
    }
}
