//! Tags that route the result of a record request back to the part that made it.
//!
//! Records are signed statements about membership, which several parts of a client look up or store
//! at the stations. The coordinator gives `Records` a `Purpose` with each of its own lookups and
//! submissions, and `flush_records` gets it back with the result. The application's requests have
//! none.

use alloc::boxed::Box;

use crate::call::{RequestId, ServiceId};
use crate::client::groups::Lookup;
use crate::distributor::AuthorizedPull;
use crate::inbound::verdicts::LookupId;
use crate::{AskId, GroupId};

/// Why the client itself finds or stores records.
#[derive(Clone, Debug)]
pub(super) enum Purpose {
    /// A subscription waits for the verdict on a publisher.
    Source(AskId),
    /// A service waits for the verdict on a caller.
    Caller(LookupId),
    /// A key pull or the distributor waits for the result.
    Distribution(Box<Waiter>),
}

/// What waits for the result of a record request.
#[derive(Clone, Debug)]
pub(super) enum Waiter {
    /// A member finds, confirms or checks its group's distributors.
    Member(GroupId, Lookup),
    /// The distributor needs a caller's membership.
    Membership(ServiceId, RequestId, AuthorizedPull),
    /// The distributor checks its delegation, or stores its advertisement.
    Renewal(ServiceId),
    /// The distributor needs the advertisement that has superseded its own.
    Superseded(ServiceId),
}
