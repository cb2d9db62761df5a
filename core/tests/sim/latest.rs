//! Tests of the runs in which views follow several writers.

use tidings_sim::{Options, run};

use crate::case::sending_once;

#[test]
fn first_seeds_pass() {
    passes(&latest(), 0..20);
}

#[test]
fn seeds_that_have_found_a_fault_pass() {
    passes(&sending_once(latest()), [3722, 4656, 7576, 10_578]);
}

/// Two writers share a key, and the clock of the later process is ahead.
#[test]
fn a_write_that_counts_as_a_late_copy_replaces_no_value() {
    passes(&sending_once(latest()), [373]);
}

fn latest() -> Options {
    let mut options = Options::default();
    options.latest = true;
    options
}

fn passes(options: &Options, seeds: impl IntoIterator<Item = u64>) {
    for seed in seeds {
        let broken = run(seed, options).broken;
        assert!(broken.is_empty(), "seed {seed}: {broken:?}");
    }
}
