//! Decides for how long a publisher resends a publication that no station has accepted, and after
//! which refusals (WIRE.md section 9.9). `Client` and the embedded node share these rules, so that
//! they behave alike.
//!
//! A *transient* refusal is one after which the publisher may send the same bytes again.

use core::time::Duration;

use crate::code::PublishRefusal;
use crate::wire::DEFAULT_TTL_MS;

/// How long a publisher waits after a transient refusal before it tries that link again.
pub(crate) const RETRY_AFTER: Duration = Duration::from_millis(500);

/// How long a publication is resent. Its time to live limits the configured duration.
pub(crate) fn duration(resend_for: Duration, ttl_ms: Option<u32>) -> Duration {
    let ttl_ms = ttl_ms.unwrap_or(DEFAULT_TTL_MS);
    resend_for.min(Duration::from_millis(ttl_ms.into()))
}

/// Whether a station may accept the same publication later.
///
/// `in_doubt` means that an earlier attempt got no answer. `dedup_full` can then mean that the
/// station admitted that attempt and has forgotten it.
pub(crate) fn is_transient(reason: PublishRefusal, in_doubt: bool) -> bool {
    use PublishRefusal::{DedupFull, Draining, NotStored, TopicsFull, WindowFull};
    matches!(reason, Draining | NotStored | TopicsFull | WindowFull)
        || reason == DedupFull && !in_doubt
}
