//! Prints the trace hash of each of the first N simulator seeds (2,000 by default).
//!
//! A refactoring must not change the output. Run this before and after, and compare with `diff`.

use tidings::sim::{Options, run};

fn main() -> Result<(), std::num::ParseIntError> {
    let count = std::env::args().nth(1).map_or(Ok(2000), |n| n.parse())?;
    for seed in 0..count {
        println!("{seed} {:?}", run(seed, &Options::default()).trace);
    }
    Ok(())
}
