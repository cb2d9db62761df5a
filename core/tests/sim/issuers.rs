//! Tests of the runs in which three hosts issue with one key for a year.

use tidings_sim::{Options, run};

#[test]
fn first_seeds_pass() {
    let mut options = Options::default();
    options.issuers = true;
    for seed in 0..50 {
        let broken = run(seed, &options).broken;
        assert!(broken.is_empty(), "seed {seed}: {broken:?}");
    }
}
