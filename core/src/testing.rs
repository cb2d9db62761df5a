//! Code that exists only to test a program or this crate. Each module needs its own feature.
//!
//! Start at `testbed`, which runs clients (endpoints) and stations in memory for users' tests.
//! `checker` judges whether such a run has kept the delivery guarantees. `fakes` has the cheap
//! stand-ins that the simulator in `core/sim` shares with the fuzz targets, and `hooks` gives
//! the simulator what the public interface does not show.

#[cfg(feature = "testbed")]
pub(crate) mod checker;
#[cfg(feature = "__sim")]
pub(crate) mod fakes;
#[cfg(feature = "__sim")]
pub(crate) mod hooks;
#[cfg(all(test, feature = "testbed"))]
mod long_facts;
#[cfg(feature = "testbed")]
pub mod testbed;
