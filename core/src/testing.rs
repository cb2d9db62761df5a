//! Code that exists only to test a program or this crate. Each module needs its own feature.
//!
//! Start at `testbed`, which runs clients (endpoints) and stations in memory for users' tests.
//! `checker` judges whether such a run has kept the delivery guarantees. `sim` is our simulator of
//! whole systems, and `fakes` has the cheap cryptography that it shares with the fuzz targets.

#[cfg(feature = "testbed")]
pub(crate) mod checker;
#[cfg(feature = "__fakes")]
pub(crate) mod fakes;
#[cfg(feature = "sim")]
pub mod sim;
#[cfg(feature = "testbed")]
pub mod testbed;
