//! Decides whether two different publications with the same sequence number may be the same
//! message, signed twice.
//!
//! An outbox, the publisher's queue on disk, signs a message again if its signature has expired.
//! Readers must accept such *twins* instead of reporting a conflict.

use core::ops::RangeInclusive;

use crate::base::time::WallMs;

/// Whether two publications of one number, with these lifetimes, are twins if their payloads are
/// equal. A publisher signs a fact again only after its first signature has expired.
pub fn may_be_twins(one: RangeInclusive<WallMs>, other: RangeInclusive<WallMs>) -> bool {
    one.end() < other.start() || other.end() < one.start()
}
