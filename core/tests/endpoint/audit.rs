//! The bed's audit of a driver, and its power cuts. `TIDINGS_AUDIT_SEEDS` sets the number of seeds.

mod device;
pub(crate) mod examples;
mod handlers;
mod loops;
mod site;
#[path = "../../src/testing/testbed/example.rs"]
mod whole_test_of_the_manual;

const DEFAULT_SEEDS: u64 = 1;

fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("TIDINGS_AUDIT_SEEDS").map_or(DEFAULT_SEEDS, |it| it.parse().unwrap())
}
