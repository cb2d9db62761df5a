//! Re-exports the library's helpers that show members' names.

pub(crate) use tidings_common::formats::names::{shown, some_of};
pub(crate) use tidings_common::station::log::Names;
