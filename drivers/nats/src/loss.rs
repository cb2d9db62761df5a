//! Tells the operator that NATS has lost a stream under a running station.
//!
//! The station creates a missing stream again, marks the gap and goes on. So nothing else shows
//! that the history needs a restore.

use std::time::Duration;

use async_nats::jetstream::stream::Info;

use crate::bookmark::Bookmark;
use crate::state;
use crate::stream::Stream;

/// How long a loss counts as a problem, unless a restore ends it. The station works meanwhile, so
/// this only has to be long enough for an alert.
const PROBLEM_LIFE: Duration = Duration::from_mins(10);
const OPERATION: &str = "keep";

/// The stream when it was last seen whole.
pub(crate) struct LossWatch(Info);

impl LossWatch {
    pub(crate) fn new(info: Info) -> Self {
        Self(info)
    }

    /// Compares the stream with the last one.
    pub(crate) fn check(&mut self, stream: &Stream, info: &Info) {
        let known = Bookmark::at_end_of(&self.0);
        let is_new = info.created != self.0.created && known.precedes(&state::extent(&info.state));
        if is_new {
            match Bookmark::at_end_of(info).upload {
                None => report(stream),
                Some(_) => stream.succeeded(OPERATION),
            }
        }
        if is_new || known.is_in(info) {
            self.0 = info.clone();
        }
    }
}

fn report(stream: &Stream) {
    let text = format!(
        "NATS has lost the stream {}, so readers get a gap; to restore it, run tidings data upload on the newest backup",
        stream.name()
    );
    tracing::error!("{text}");
    stream.raise(OPERATION, text, PROBLEM_LIFE);
}
