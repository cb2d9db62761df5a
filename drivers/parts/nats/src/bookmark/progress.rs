//! Moves a bookmark to the end of its stream while the station runs, so that the next start notices
//! if NATS has lost the messages of this run.
//!
//! A bookmark never moves back. An earlier end comes either from a server that is behind, or from a
//! loss, which the next start must still find.

use std::time::Duration;

use async_nats::jetstream::stream::Info;
use tidings::RealmId;
use tokio::sync::mpsc::Sender;
use tokio::time::sleep;

use super::Bookmark;
use crate::state;
use crate::stream::Stream;

const INTERVAL: Duration = Duration::from_secs(1);

/// Sends each bookmark that is newer than `known`, until nobody receives them.
pub(crate) async fn follow(
    realm: RealmId,
    stream: Stream,
    mut known: Bookmark,
    progress: Sender<(RealmId, Bookmark)>,
) {
    loop {
        sleep(INTERVAL).await;
        if let Ok(Some(info)) = stream.find().await
            && state::is_reliable(&info)
            && stream.wanted().conflict(&info.config).is_none()
            && let Some(newer) = successor(&known, &info)
        {
            known = newer.clone();
            if progress.send((realm, newer)).await.is_err() {
                return;
            }
        }
    }
}

fn successor(known: &Bookmark, info: &Info) -> Option<Bookmark> {
    let mut end = Bookmark::at_end_of(info);
    let is_newer = match known.names_stream_of(info) {
        true => {
            end.lacks = known.lacks;
            end.sequence > known.sequence
        }
        // A restore has its own marker. For any other new stream, the next start appends one.
        false => end.is_restore(),
    };
    (is_newer && info.state.messages > 0).then_some(end)
}
