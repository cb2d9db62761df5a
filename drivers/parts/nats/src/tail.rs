//! Finds the last message of a stream that NATS can still deliver. The stream's state does not
//! tell, because it counts damaged messages, and keeps the numbers of deleted ones.

use std::time::Duration;

use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::stream::State;
use serde::de::IgnoredAny;
use serde_json::json;

use crate::api::Api;
use crate::fault::Attempt;
use crate::stream::Stream;

/// Each search that finds nothing takes a second, so the next one covers this many times as much.
const GROWTH: u64 = 16;

/// The number of the last message in `state` that is neither deleted nor damaged, or else 0.
pub(crate) async fn last_readable(stream: &Stream, state: &State) -> Attempt<u64> {
    if state.messages == 0 {
        return Ok(0);
    }
    let (first, last) = (state.first_sequence, state.last_sequence);
    let mut span: u64 = 1;
    let delivered = loop {
        let from = last.saturating_sub(span - 1).max(first);
        let delivered = last_delivered(stream, from, last).await?;
        if delivered > 0 || from == first {
            break delivered;
        }
        span = span.saturating_mul(GROWTH);
    };
    // The consumer may have run on a replica that is behind, so the leader has the last word.
    for sequence in (first.max(delivered + 1)..=last).rev() {
        if !is_missing(stream.api(), stream.name(), sequence).await? {
            return Ok(sequence);
        }
    }
    Ok(delivered)
}

/// The greatest number up to `last` that a consumer delivers if it starts at `from`, or else 0.
async fn last_delivered(stream: &Stream, from: u64, last: u64) -> Attempt<u64> {
    let (mut consumer, mut delivered) = (stream.consumer(from).await?, 0);
    while delivered < last {
        let rest = last.saturating_sub(delivered.max(from.saturating_sub(1)));
        consumer.limit_pulls(rest.try_into().unwrap_or(usize::MAX));
        match consumer.next(Duration::ZERO).await? {
            Some(entry) if entry.sequence <= last => delivered = entry.sequence,
            _ => break,
        }
    }
    consumer.close().await;
    Ok(delivered)
}

/// Asks the stream's leader about a message that no consumer has delivered. Ask about no other,
/// because the answer would hold that message in base64, which may be too long for a leaf node.
async fn is_missing(api: &Api, stream: &str, sequence: u64) -> Attempt<bool> {
    let (subject, body) = (format!("STREAM.MSG.GET.{stream}"), json!({"seq": sequence}));
    match api.request::<IgnoredAny>(subject, &body).await {
        Ok(_) => Ok(false),
        Err(fault) if fault.code == Some(ErrorCode::NO_MESSAGE_FOUND) => Ok(true),
        Err(fault) => Err(fault),
    }
}
