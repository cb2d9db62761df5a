//! Chooses the version of a membership record, so that an operator's *order* (an admission or a
//! revocation) outranks automatic repairs of earlier records.
//!
//! The version of an order is normally its time. A record that a wrong clock has dated in the
//! future would outrank its own renewal, so the periodic renewal *repairs* it with the next
//! version. Hosts may repair a record and its term (the node's membership history) many times, and
//! neither may then overtake a later order.

use crate::WallMs;
use crate::record::{Record, Statement};
use crate::wire::SKEW_MS;

/// How many versions an order leaves for the repairs of its predecessor.
const ROOM: u64 = 60_000;

/// The version of an order that follows the version `previous`.
pub(super) fn after(now: WallMs, previous: Option<u64>, statement: &Statement) -> u64 {
    let Some(previous) = previous.filter(|previous| *previous >= now.as_millis()) else {
        return now.as_millis();
    };
    let room = match statement {
        // Clocks that differ so little cause no repairs.
        _ if previous - now.as_millis() < SKEW_MS => 1,
        // Another host may have followed the same version with an admission.
        Statement::Tombstone(_) => ROOM + ROOM / 2,
        _ => ROOM,
    };
    previous + room
}

/// Whether a record above the version `earlier` is a repair, because no order can have its version.
pub(super) fn is_repair(record: &Record, earlier: u64) -> bool {
    let version = record.version();
    version.saturating_sub(earlier) < ROOM / 2
        && version.abs_diff(record.issued_at().as_millis()) > SKEW_MS
}
