//! Former names of public items, kept so that existing tests of drivers compile.

// A type alias would not provide the unit struct's value.
pub use crate::any_key::AnyKey as Anything;

/// The former name of [`TIMEOUT`](crate::help::TIMEOUT).
#[deprecated(note = "renamed to `TIMEOUT`")]
pub const PATIENCE: std::time::Duration = crate::kit::TIMEOUT;
