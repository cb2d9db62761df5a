//! Guides: [writing a driver](driver) and the [threat model](threats).

#[doc = include_str!("manual/driver.md")]
pub mod driver {}

#[doc = include_str!("manual/threats.md")]
pub mod threats {}
