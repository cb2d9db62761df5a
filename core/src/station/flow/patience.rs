//! How long a station lets publishers wait for a reader.
//!
//! These are the time limits of flow control. The station *delays* the answer to a publication that
//! it has admitted, and *defers* a publication that it cannot admit yet. A *paced* subscriber
//! grants credit, which shows that it is still reading, so publishers can wait longer for it.

use crate::base::time::{Duration, Instant};

/// The longest delay of an answer.
pub(super) const MAX_DELAY: Duration = Duration::from_secs(1);
/// The longest deferral. With [`MAX_DELAY`], it stays below a publisher's timeout of 5 s.
pub(super) const MAX_DEFERRAL: Duration = Duration::from_secs(3);
/// A link gives way to one that has been deferred for this much longer.
pub(super) const FAIRNESS_MARGIN: Duration = Duration::from_millis(500);
/// How long publishers wait for a paced subscriber that shows no sign of reading.
const MAX_SILENCE: Duration = Duration::from_secs(10);
/// How late a link's next report of received bytes may be. They come every [`MAX_SILENCE`].
pub(in crate::station) const REPORT_SLACK: Duration = Duration::from_secs(2);
/// A link with fewer bytes in transit does not hold its subscribers up.
pub(in crate::station) const MIN_IN_TRANSIT: u64 = 1000;
/// The silence after which the station names a paced subscriber for which publishers wait.
const REPORTED_SILENCE: Duration = Duration::from_secs(2);
/// The longest wait of a node's anycast. One read can contain more publications than a subscriber's
/// queue, so even an idle worker needs a moment.
pub(super) const MAX_ANYCAST_WAIT: Duration = Duration::from_secs(1);
/// The longest wait of a peer's anycast.
pub(super) const MAX_PEER_ANYCAST_WAIT: Duration = Duration::from_secs(3);
/// A held request is late once less than this is left of its life, and less than half.
pub(super) const REPLY_MARGIN: Duration = Duration::from_secs(15);
/// How long requests wait for a target without a break before the station names it.
pub(super) const REPORTED_BACKLOG: Duration = Duration::from_secs(15);
/// The lag at which a peer's feed stops waiting for slow subscribers.
const MAX_FEED_LAG: Duration = Duration::from_secs(10);
/// How long a queue, or the anycasts of a link, cause no wait after one has run out.
pub(super) const EXEMPTION: Duration = Duration::from_secs(30);
/// The interval at which waiting publications are tried, because a wait can also end with time.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Whether publishers wait for a paced subscriber that was last seen to read at `read_at`.
pub(in crate::station) fn is_reading(now: Instant, read_at: Instant) -> bool {
    now < read_at.saturating_add(MAX_SILENCE)
}

/// Whether the operator should hear of a paced subscriber that was last seen to read at `read_at`.
pub(in crate::station) fn is_slow(now: Instant, read_at: Instant) -> bool {
    now >= read_at.saturating_add(REPORTED_SILENCE)
}

/// Whether a peer's feed with this lag may wait. A pause delays every topic in the feed.
pub(in crate::station) fn may_pause_feed(lag: Duration) -> bool {
    lag < MAX_FEED_LAG
}
