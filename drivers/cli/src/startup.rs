//! Starts nodes and stations from their settings.

#[cfg_attr(not(feature = "backbone"), path = "startup/no_backbone.rs")]
pub(crate) mod backbone;
pub(crate) mod failure;
mod kept_values;
pub(crate) mod logs;
pub(crate) mod node;
pub(crate) mod outbox;
pub(crate) mod runtime;
pub(crate) mod sealing;
pub(crate) mod station;
