//! Checks a hub topic against the ledger of its property test.

#![no_main]

#[path = "../../drivers/parts/hub/tests/hub/ledger.rs"]
mod ledger;

libfuzzer_sys::fuzz_target!(|data: &[u8]| ledger::check(data));
