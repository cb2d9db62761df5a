//! Starts the nodes (clients) and stations (servers) of the `tidings` command from the values that
//! `settings` has read, so that all subcommands start them in the same way.

#[cfg_attr(not(feature = "backbone"), path = "startup/no_backbone.rs")]
pub(crate) mod backbone;
pub(crate) mod failure;
pub(crate) mod node;
pub(crate) mod outbox;
pub(crate) mod runtime;
pub(crate) mod sealing;
pub(crate) mod station;
pub(crate) mod unreachable;

pub(crate) use tidings_common::station::startup::{logs, new_logs};
