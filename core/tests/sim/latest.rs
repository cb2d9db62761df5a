//! Tests of the runs in which views follow several writers.

use tidings::sim::{Options, run};

#[test]
fn first_seeds_pass() {
    let mut options = Options::default();
    options.latest = true;
    for seed in 0..20 {
        let broken = run(seed, &options).broken;
        assert!(broken.is_empty(), "seed {seed}: {broken:?}");
    }
}
