//! In-memory nodes, stations and inputs for the benchmarks and the checks on cost.

pub mod attack;
pub mod dedup;
pub mod fan_out;
pub mod fixtures;
pub mod node;
pub mod reader;
