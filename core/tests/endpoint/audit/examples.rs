//! The loops of the examples `member` and `valve` pass the audit.
//!
//! Both are compiled from their own files. They get a `system` that runs on the bed, and an
//! `Endpoint` that passes its items to `consume`, and finishes when the power fails.

pub(crate) mod system;
mod tasks;

mod member {
    use super::system::audited as tidings;
    include!("../../../examples/member/driver.rs");
}

mod valve {
    use super::system::audited as tidings;
    include!("../../../examples/valve/driver.rs");
}

use self::system::{Socket, World, boot, now};
use super::seeds;
use crate::valve::application;

#[test]
fn the_loop_of_the_example_member_passes_the_audit() {
    for seed in seeds() {
        let world = World::play(seed, || member::run(boot(now()), Socket::default()));
        assert!(world.office.count(&world.bed, "demo/acme/hello") > 1);
    }
}

#[test]
fn the_loop_of_the_example_valve_passes_the_audit() {
    for seed in seeds() {
        let world = World::play(seed, || {
            let clock = valve::Clock::default();
            valve::run(boot(clock.now()), Socket::default(), clock)
        });
        assert!(world.files.contains_key(application::ORDERS));
    }
}
