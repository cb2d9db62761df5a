//! Parses and converts single values: durations, names, JSON and payloads.

pub(crate) mod activity;
pub(crate) mod json;
pub(crate) mod names;
pub(crate) mod parse;
pub(crate) mod payload;
pub(crate) mod realm;
pub(crate) mod time;
