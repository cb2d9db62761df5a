//! Runs the unit tests of the rules on the host. The rest of the crate needs JavaScript.

mod correction;
mod schedule;
