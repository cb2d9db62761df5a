//! The workloads and harness behind the benchmark table.

pub mod budget;
pub mod counts;
pub mod fixtures;
pub mod goals;
pub mod harness;
pub mod line;
mod lookups;
mod maps;
pub mod peers;
mod random;
pub mod reader;
pub mod valgrind;
