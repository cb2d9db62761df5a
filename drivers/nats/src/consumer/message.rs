//! Gets single messages of a stream, and turns messages into entries.
//!
//! `STREAM.MSG.GET` answers in JSON, so the client need not parse the stored message's headers.

use std::time::UNIX_EPOCH;

use async_nats::datetime::DateTime;
use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::message::StreamMessage;
use async_nats::jetstream::stream::RawMessage;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::json;
use tidings::WallMs;
use tidings::backbone::Entry;

use crate::api::Api;
use crate::fault::{Attempt, Fault};
use crate::layout;

/// A stored message.
pub(crate) struct Stored {
    pub(super) entry: Entry,
    /// The time that the message carries, if it was uploaded.
    pub(crate) original_time: Option<WallMs>,
    /// No station writes headers, so such a message comes from another client.
    pub(super) has_headers: bool,
}

/// Which message to get.
#[derive(Clone, Copy)]
pub(crate) enum Position {
    At(u64),
    /// The first one with this number or a greater one.
    From(u64),
}

#[derive(Deserialize)]
struct Answer {
    message: RawMessage,
}

/// Returns `None` if there is no such message, or if it is damaged.
pub(crate) async fn get(api: &Api, stream: &str, position: Position) -> Attempt<Option<Stored>> {
    let body = match position {
        Position::At(sequence) => json!({"seq": sequence}),
        Position::From(sequence) => json!({"seq": sequence, "next_by_subj": ">"}),
    };
    match api.request(format!("STREAM.MSG.GET.{stream}"), &body).await {
        Ok(Answer { message }) => decode(message).map(Some).map_err(Fault::transient),
        Err(fault) if fault.code == Some(ErrorCode::NO_MESSAGE_FOUND) => Ok(None),
        Err(fault) => Err(fault),
    }
}

fn decode(mut message: RawMessage) -> Result<Stored, async_nats::Error> {
    let has_headers = message.headers.take().is_some();
    let message = StreamMessage::try_from(message)?;
    Ok(Stored {
        original_time: layout::original_time(&message.payload),
        entry: entry(message.sequence, message.time, message.payload)?,
        has_headers,
    })
}

/// The entry in a message that NATS has stored at this `time`.
pub(super) fn entry(
    sequence: u64,
    time: DateTime,
    bytes: Bytes,
) -> Result<Entry, async_nats::Error> {
    #[allow(
        clippy::disallowed_types,
        reason = "converts a timestamp and reads no clock"
    )]
    let stored_at = std::time::SystemTime::from(time).duration_since(UNIX_EPOCH)?;
    Ok(layout::undate(Entry {
        sequence,
        stored_at: WallMs::new(stored_at.as_millis().try_into()?),
        bytes,
    }))
}
