//! Detects busy loops. This test has its own binary, because it measures the process's CPU time.
#![cfg(target_os = "linux")]

#[path = "integration/driver.rs"]
mod driver;

use tidings_suite::Driver;
use tidings_suite::internal::idle;

#[test]
fn idle_paused_lonely_and_closed_nodes_cost_no_time() {
    idle::idle_paused_lonely_and_closed_nodes_cost_no_time(&driver::On::<false>::new());
}
