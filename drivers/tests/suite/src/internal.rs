//! Further test cases for this project's own two drivers (I/O layers), on tokio and on mio.
//!
//! Those share more methods than the trait `Driver` demands of every driver, so their tests are
//! written once here. This module is unstable, and not part of the public interface.

pub mod abandoned;
pub mod callbacks;
pub mod creditless;
mod extended_driver;
pub mod finishing;
pub mod idle;
#[cfg(target_os = "linux")]
pub mod sigpipe;

pub use extended_driver::ExtendedDriver;
