//! Decides whether NATS has lost the end of a bookmarked stream, as it can in a power cut.
//!
//! An end before the bookmark is no proof, because a new leader reports one until it has applied
//! what its predecessor committed. An end after the bookmark is no proof of the opposite, because
//! other stations may have used the lost numbers again.

use async_nats::jetstream::stream::Info;
use tidings::WallMs;

use super::{Bookmark, CLOCK_SLACK_MS, append};
use crate::fault::Attempt;
use crate::state;
use crate::stream::Stream;

/// Returns the time until which messages are lost, if any are. `is_reached` tells whether the
/// stream reached the bookmark when the station found it.
///
/// A reader skips a marker whose time is not later than an earlier one's. So the first hosts to
/// start use the time of the first message after the loss, and the others their earlier bookmark.
pub(super) async fn find(
    stream: &Stream,
    bookmark: &Bookmark,
    info: &Info,
    is_reached: bool,
) -> Attempt<Option<WallMs>> {
    let (found, known_at) = (state::extent(&info.state), WallMs::new(bookmark.stored_at));
    if is_reached {
        return Ok(is_reused(stream, bookmark, info).await.then_some(known_at));
    }
    // A leader acknowledges this empty entry only after it has applied all earlier messages.
    append(stream, stream.writer(info).heartbeat(WallMs::new(0))).await?;
    let info = stream.info_with(found.last + 1).await?;
    let extent = state::extent(&info.state);
    if extent.last > bookmark.sequence && !is_reused(stream, bookmark, &info).await {
        return Ok(None);
    }
    Ok(Some(match found.last_at > known_at {
        true => known_at,
        false => (stream.time_of(found.last + 1).await).unwrap_or(extent.last_at),
    }))
}

/// Whether a later message has the bookmark's number. One that cannot be read is no evidence.
async fn is_reused(stream: &Stream, bookmark: &Bookmark, info: &Info) -> bool {
    let latest = WallMs::new(bookmark.stored_at).saturating_add(CLOCK_SLACK_MS);
    let extent = state::extent(&info.state);
    extent.removed < bookmark.sequence
        && extent.last_at > latest
        && (stream.time_of(bookmark.sequence).await).is_ok_and(|time| time > latest)
}
