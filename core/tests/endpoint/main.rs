//! Tests of `Endpoint` on the test bed, and of the bed itself.

// For the store of the example `logger`, which needs no `std`.
extern crate alloc;

mod application;
mod audit;
mod bed;
mod beyond_facts;
mod checker;
mod clocks;
mod clones;
mod driver;
mod driving;
mod flash;
mod idle;
mod mobile;
mod moving_views;
mod old_keys;
mod own_loop;
mod positions;
mod presence;
mod random;
mod random_faults;
mod rules;
mod script;
mod serving;
mod sleeping;
mod valve;
mod waiting;

// The loop of the example `member` imports `crate::system`.
use self::audit::examples::system;

/// The seeds that an environment variable selects, as a count such as `5000` or as a range such as
/// `17..18`. Without the variable, they are the first `default_count`.
fn seeds(variable: &str, default_count: u64) -> std::ops::Range<u64> {
    let text = std::env::var(variable).unwrap_or_else(|_| default_count.to_string());
    let (first, end) = text.split_once("..").unwrap_or(("0", &text));
    first.parse().unwrap()..end.parse().unwrap()
}

/// For `driver`, which a fuzz target also compiles without TLS.
fn with_tls(setup: tidings::testbed::Setup) -> tidings::testbed::Setup {
    setup.tls()
}
