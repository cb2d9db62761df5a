//! Former names of public items.

// A type alias would not provide the unit struct's value.
pub use crate::any_key::AnyKey as Anything;
