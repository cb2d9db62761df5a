//! Routes a node's log messages, such as warnings about a long wait or an expiring permission.
//!
//! They go to `tracing`, unless a caller such as the `tidings` command supplies its own function.
//! In a program without a `tracing` subscriber, warnings go to standard error, so that a long wait
//! does not look like a hang.

use std::fmt;

/// What a message is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    Grant,
    Keys,
    Outbox,
    Publications,
    Reader,
    /// A station refuses publications, which the node still resends.
    Refusals,
    Stations,
}

/// The default logs with `tracing`. In a program without a `tracing` subscriber, it writes warnings
/// to standard error, so that a wait of minutes does not look like a hang.
#[derive(Clone, Copy, Debug, Default)]
pub struct Log(Option<fn(Subject, fmt::Arguments<'_>)>);

impl Log {
    /// Passes every message to `sink` instead.
    pub fn to(sink: fn(Subject, fmt::Arguments<'_>)) -> Self {
        Self(Some(sink))
    }

    pub(super) fn info(self, subject: Subject, text: fmt::Arguments<'_>) {
        match self.0 {
            Some(sink) => sink(subject, text),
            None => tracing::info!(target: "tidings", "{text}"),
        }
    }

    pub(crate) fn warn(self, subject: Subject, text: fmt::Arguments<'_>) {
        match self.0 {
            Some(sink) => sink(subject, text),
            None => crate::report::warn(text),
        }
    }
}
