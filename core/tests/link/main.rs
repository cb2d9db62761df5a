//! Links at both ends: handshakes, deadlines, invalid input, reads and writes.

mod attacks;
mod bad_input;
#[path = "../common/mod.rs"]
mod common;
mod constants;
mod deadlines;
mod frame_reports;
mod lifecycle;
mod output;
mod read_budget;
mod slow;
