//! Reads the settings of a node or a station from flags and from the configuration file. `startup`
//! then starts them.

pub(crate) mod backbone;
pub(crate) mod complete;
pub(crate) mod config;
pub(crate) mod example;
pub(crate) mod flags;
pub(crate) mod keep;
pub(crate) mod node_args;
pub(crate) mod prepared;
pub(crate) mod sealing;
pub(crate) mod station;
pub(crate) mod websocket;

use tidings_common::formats::readers;
pub(crate) use tidings_common::station::settings::{admission, permissions};
