//! Reads the settings of a node or a station from flags and from the configuration file. `startup`
//! then starts them.

pub(crate) mod admission;
pub(crate) mod backbone;
mod changes;
pub(crate) mod complete;
pub(crate) mod config;
mod defaults;
pub(crate) mod deployment;
pub(crate) mod example;
pub(crate) mod keep;
pub(crate) mod node_args;
mod parsed;
pub(crate) mod permissions;
pub(crate) mod prepared;
mod presence;
pub(crate) mod restart;
pub(crate) mod sealing;
pub(crate) mod station;
pub(crate) mod websocket;

use tidings_common::formats::readers;
