//! Calls an `Endpoint` in any order, against a real station with or without TLS. Checks that:
//!
//! - each submission has one result, and each stream passes the core's checker;
//! - no epoch is used before it is stored, and no two requests for one stored value are open;
//! - a station has one connection, every turn ends in a wait, and `finish` ends.
//!
//! `script.rs` describes the input. A first byte from 0xf0 on selects `sealed_group.rs` instead.

#![no_main]

#[path = "../../core/tests/endpoint/driver.rs"]
mod driver;
#[path = "../../core/tests/endpoint/script.rs"]
mod script;
#[path = "endpoint/sealed_group.rs"]
mod sealed_group;

libfuzzer_sys::fuzz_target!(|data: &[u8]| match data {
    [options @ 0xf0..=0xff, steps @ ..] => sealed_group::run(*options, steps),
    _ => _ = script::run(data),
});

/// A station's TLS needs aws-lc, so all links are plain without the feature `drivers`.
fn with_tls(setup: tidings::testbed::Setup) -> tidings::testbed::Setup {
    cfg_select! {
        feature = "drivers" => setup.tls(),
        _ => setup,
    }
}
