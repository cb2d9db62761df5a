//! The size of the deployment, or *fleet*, that the default limits are designed for.
//!
//! The defaults of clients and stations are derived from these numbers, so that no table fills long
//! before the others as a deployment grows.

/// The members of a realm.
pub(crate) const MEMBERS: usize = 50_000;

/// The sequences that they publish. A sequence is one run of one publisher on one topic.
#[cfg(feature = "alloc")]
pub(crate) const SEQUENCES: usize = 2 * MEMBERS;

/// The default limit of a table in which such a fleet needs `entries`. The fleet stays below the
/// warning, which comes at four fifths of a limit.
pub(crate) const fn room_for(entries: usize) -> usize {
    (entries + entries / 4 + 1).next_power_of_two()
}
