//! Starts nodes and stations from their settings.

pub(crate) mod failure;
pub(crate) mod node;
pub(crate) mod sealing;
pub(crate) mod station;
