//! How long `tidings up` keeps the keys that decrypt old messages. The library has the settings of
//! the logs themselves.

use std::time::Duration;

pub(crate) use tidings_common::station::settings::keep::*;

/// How long the distributor of `tidings up` keeps its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeepKeys {
    /// As long as the realm's log keeps its entries.
    Log,
    For(Duration),
}

impl KeepKeys {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text.trim().eq_ignore_ascii_case("log") {
            true => Ok(Self::Log),
            false => parse_age(text).map(Self::For),
        }
    }
}
