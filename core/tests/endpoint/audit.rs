//! The bed's audit of a driver, and its power cuts. `TIDINGS_AUDIT_SEEDS` sets the number of seeds.

mod device;
pub(crate) mod examples;
mod handlers;
mod loops;
mod outboxes;
mod site;
#[path = "../../src/testing/testbed/example.rs"]
mod whole_test_of_the_manual;

const DEFAULT_SEEDS: u64 = 1;

fn seeds() -> std::ops::Range<u64> {
    crate::seeds("TIDINGS_AUDIT_SEEDS", DEFAULT_SEEDS)
}
