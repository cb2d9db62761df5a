//! Checks that the building blocks which the firmware does not use exist without an allocator.

#![no_std]

pub use tidings::inbound::{dedup::Dedup, verdicts::VerdictCache};
pub use tidings::ring::Ring;
#[allow(deprecated, reason = "released programs use it")]
pub use tidings::table::Table;
