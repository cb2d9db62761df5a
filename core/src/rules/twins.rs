//! When two signed copies of one number are the same fact.

use core::ops::RangeInclusive;

use crate::base::time::WallMs;

/// Whether two publications of one number, with these lifetimes, are twins if their payloads are
/// equal. A publisher signs a fact again only after its first signature has expired.
pub fn may_be_twins(one: RangeInclusive<WallMs>, other: RangeInclusive<WallMs>) -> bool {
    one.end() < other.start() || other.end() < one.start()
}
