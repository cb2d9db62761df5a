//! Tells the operator that NATS has lost a JetStream stream while this station was using it, and
//! gives the replacement stream the limits of the lost one.
//!
//! The station creates a missing stream again, marks the gap and goes on. So nothing else shows
//! that the history needs a restore. The new stream has the settings of one station, or of a
//! restored backup. Those may be out of date, so every station that knew the lost stream widens the
//! new one to match.

use std::time::Duration;

use async_nats::jetstream::stream::{Config, Info};
use serde_json::{Value, json};

use crate::bookmark::Bookmark;
use crate::layout::{self, MAX_AGE};
use crate::stream::Stream;
use crate::{setup, state};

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
    pub(crate) async fn check(&mut self, stream: &Stream, info: &Info) {
        let known = Bookmark::at_end_of(&self.0);
        let is_new =
            info.created != self.0.created && known.is_replaced_by(&state::extent(&info.state));
        if is_new {
            let is_upload = Bookmark::at_end_of(info).upload.is_some();
            match is_upload {
                false => report(stream),
                true => stream.succeeded(OPERATION),
            }
            for change in widenings(&self.0.config, &info.config, is_upload) {
                if let Err(fault) = stream.update(&change).await {
                    let (cause, stream) = (fault.to_string(), stream.name());
                    tracing::warn!(cause, stream, "the new stream keeps less than the lost one");
                }
            }
        }
        if is_new || known.is_in(info) {
            self.0 = info.clone();
        }
    }
}

/// The updates after which `new` keeps as much as `lost` did. They are separate, because JetStream
/// may lack room for the size. An upload may have been given its size, so that one stays.
fn widenings(lost: &Config, new: &Config, is_upload: bool) -> Vec<Vec<(&'static str, Value)>> {
    let (before, now) = (state::retention(lost), state::retention(new));
    let mut updates = Vec::new();
    if before.age > now.age {
        updates.push(setup::age_fields(new, before.age.min(MAX_AGE)).to_vec());
    }
    if before.refuses_when_full && !now.refuses_when_full {
        updates.push(vec![("discard", json!(layout::discard(true)))]);
    }
    if before.bytes > now.bytes && !is_upload {
        updates.push(vec![("max_bytes", json!(lost.max_bytes))]);
    }
    updates
}

fn report(stream: &Stream) {
    let text = format!(
        "NATS has lost the stream {}, so readers get a gap; to restore it, run tidings data upload on the newest backup",
        stream.name()
    );
    tracing::error!("{text}");
    stream.raise(OPERATION, text, PROBLEM_LIFE);
}
