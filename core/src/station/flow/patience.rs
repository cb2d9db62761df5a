//! The timeouts of flow control, which limit how long publishers wait for a slow reader.
//!
//! The station slows a publisher down in two ways. It *delays* the answer to a publication that it
//! has admitted, and it *defers* a publication that it cannot admit yet. A *paced* subscriber is
//! one that grants credit. Its credit shows that it is still reading, so publishers wait longer for
//! it.

use crate::base::time::{Duration, Instant};

/// The longest delay of an answer.
pub(super) const MAX_DELAY: Duration = Duration::from_secs(1);
/// The longest deferral. With [`MAX_DELAY`], it stays below a publisher's timeout of 5 s.
pub(super) const MAX_DEFERRAL: Duration = Duration::from_secs(3);
/// A link must let another publish first if that has been deferred for this much longer.
pub(super) const FAIRNESS_MARGIN: Duration = Duration::from_millis(500);
/// How long publishers wait for a paced subscriber that shows no sign of reading.
const MAX_SILENCE: Duration = Duration::from_secs(10);
/// The tolerance for a link's reports of received bytes, which are due every [`MAX_SILENCE`].
pub(in crate::station) const REPORT_SLACK: Duration = Duration::from_secs(2);
/// With fewer bytes than this in transit, a slow link does not explain a subscriber's silence.
pub(in crate::station) const MIN_IN_TRANSIT: u64 = 1000;
/// If publishers wait for a paced subscriber that is silent for this long, the station reports it.
const REPORTED_SILENCE: Duration = Duration::from_secs(2);
/// How long a node's anycast waits for a subscriber with room. One read from a socket can contain
/// more publications than fit into a subscriber's queue, so even an idle one needs a moment.
pub(super) const MAX_ANYCAST_WAIT: Duration = Duration::from_secs(1);
/// The longest wait of a peer's anycast.
pub(super) const MAX_PEER_ANYCAST_WAIT: Duration = Duration::from_secs(3);
/// A held request is late once its remaining time to live is below both this margin and half of the
/// original one.
pub(super) const REPLY_MARGIN: Duration = Duration::from_secs(15);
/// If requests have been queued for a target for this long, the station reports it as slow.
pub(super) const REPORTED_BACKLOG: Duration = Duration::from_secs(15);
/// The lag at which a peer's feed stops waiting for slow subscribers.
const MAX_FEED_LAG: Duration = Duration::from_secs(10);
/// After a wait has timed out, the same queue, or the same link's anycasts, cause no further wait
/// for this long.
pub(super) const EXEMPTION: Duration = Duration::from_secs(30);
/// The interval at which waiting publications are retried. Time alone can end a wait, so the
/// station cannot rely on events.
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
