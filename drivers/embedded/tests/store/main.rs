//! The store on a simulated NOR chip, under an outbox that runs on the test bed.

mod brown_outs;
mod cancellation;
mod chip;
mod device;
// `site` names this store as its default.
#[path = "../../../../core/tests/endpoint/flash/memory.rs"]
mod memory;
mod released;
#[expect(dead_code, reason = "the core's tests use the rest")]
#[path = "../../../../core/tests/endpoint/flash/site.rs"]
mod site;
mod sizes;
mod wear;
