//! Paths that exist only for other programs, and have no rules of their own.
//!
//! `deprecated` and `table` keep the names of earlier releases working. `internal` re-exports what
//! this project's drivers need beyond the public interface.

pub(crate) mod deprecated;
#[cfg(feature = "alloc")]
#[doc(hidden)]
pub mod internal;
#[doc(hidden)]
pub mod table;
