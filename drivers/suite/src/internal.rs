//! Further cases for the tokio and mio drivers, which share more calls than `Driver` demands. This
//! module is unstable, and not part of the public interface.

pub mod abandoned;
pub mod creditless;
mod extended_driver;
pub mod idle;
pub mod shortcuts;

pub use extended_driver::ExtendedDriver;
