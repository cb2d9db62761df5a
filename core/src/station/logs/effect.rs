//! `Effect`, what a log on disk or in an external store asks the station to do, such as answering a
//! publisher once its publication is stored.
//!
//! A log cannot reach the links or the diagnostics. So when it handles a timeout or a result from
//! the driver, it returns effects, which the coordinator carries out in order. An `Origin`
//! identifies the `publish` to answer, and a cursor is one subscription.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::code::DiagnosticCode;
use crate::station::types::{Attached, CursorId, Origin};
use crate::{LinkId, NodeId, RealmId};

/// Something that the station must do on behalf of such a log.
#[derive(Debug)]
pub(in crate::station) enum Effect {
    /// Answer a `publish` whose publication is stored.
    Stored { origin: Origin, subscribers: u64 },
    /// Refuse a `publish` whose publication exceeds this many bytes.
    TooLarge(Origin, usize),
    /// Answer a `publish` whose publication is a copy of a stored one.
    Copy(Origin),
    /// Forget a publication that was not stored, so that its publisher can send it again.
    Forget(Bytes),
    /// Send `unsubscribe` with this id to a peer.
    Unsubscribe(LinkId, u64),
    /// Send `log_sync` with this id to a peer.
    Sync(LinkId, u64),
    /// Request the peers' logs of a realm, because the station can write again.
    Recovered(RealmId),
    /// Close a link whose publication may or may not be stored, because either answer could be
    /// wrong.
    Undecided(LinkId),
    /// Answer a `subscribe`.
    Attached(CursorId, Attached),
    /// End all subscriptions of a realm.
    Withdraw(RealmId),
    /// End a subscription for a temporary reason, so that its subscriber resumes it.
    Interrupt(CursorId),
    /// Give a subscription a turn on its link.
    Wake(CursorId),
    /// Report a diagnostic to the operator, with this reason.
    Report(DiagnosticCode, &'static str),
    /// Report, and name the heaviest publishers with their bytes.
    ReportUsage(DiagnosticCode, &'static str, Vec<(NodeId, u64)>),
}
