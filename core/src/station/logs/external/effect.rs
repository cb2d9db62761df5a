//! The results of input to an external log.

use crate::code::DiagnosticCode;
use crate::station::types::{Attached, CursorId, Origin};
use crate::{LinkId, RealmId};

/// Something that the station must do on behalf of an external log.
#[derive(Debug)]
pub(in crate::station) enum Effect {
    /// Answer a `publish` whose publication was read back.
    Stored {
        origin: Origin,
        subscribers: u64,
    },
    /// Close a link whose publication may or may not be stored.
    Undecided(LinkId),
    /// Answer a `subscribe`.
    Attached(CursorId, Attached),
    /// End all subscriptions of a realm.
    Withdraw(RealmId),
    /// Give a subscription a turn on its link.
    Wake(CursorId),
    Report(DiagnosticCode, &'static str),
}
