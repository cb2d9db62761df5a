//! Runs the tidings test vectors against this implementation.
//!
//! Each JSON file holds one *family* of entries. `vectors/README.md` describes the formats. The
//! command `tidings conformance` and this crate's tests both use this runner.

#[cfg(feature = "vectors")]
mod entry;
#[cfg(feature = "live")]
#[doc(hidden)]
pub mod live;
#[cfg(feature = "vectors")]
mod peer;
#[cfg(feature = "vectors")]
mod publish_rig;
#[cfg(feature = "vectors")]
mod runner;
#[cfg(all(test, feature = "vectors"))]
mod tests;
#[cfg(feature = "vectors")]
mod traces;
#[cfg(feature = "vectors")]
mod wire;

#[cfg(feature = "vectors")]
pub use runner::{Report, run, run_builtin};
