//! The outbox for flash, on the bed. `random/outbox.rs` has its random runs.

mod calls;
mod controls;
mod expiry;
mod fixture;
pub(crate) mod memory;
mod outages;
pub(crate) mod site;
mod updates;
mod wear;
