//! Estimates the disk space that a persistent log needs to keep its entries for the configured age,
//! so that the operator can raise a size limit that is too low.
//!
//! The forecast measures the log's growth in consecutive windows. It takes the lower rate of the
//! last two, so that a single import or backlog causes no warning.
//!
//! `Pruning` passes it the log's extent after each commit. If the estimate exceeds the size limit,
//! the operator gets the warning `log_too_small`, at most once in `WARN_EVERY`. A window with less
//! than `MIN_GROWTH` gives no estimate. The forecast only advises, and never removes or refuses
//! anything.

use crate::base::time::{Duration, Instant};
use crate::store::{Extent, Retention};

/// A window lasts an eighth of the age, within these bounds.
const MIN_WINDOW: Duration = Duration::from_secs(60);
const MAX_WINDOW: Duration = Duration::from_secs(6 * 3600);
/// A store grows by whole pages, so less growth in a window says too little for a warning.
const MIN_GROWTH: u64 = 64 << 10;
/// No size suffices for a log that is kept for ever, so its forecast covers this much further time.
const OUTLOOK: Duration = Duration::from_secs(30 * 86_400);
const WARN_EVERY: Duration = Duration::from_secs(86_400);

#[derive(Debug)]
pub(super) struct Forecast {
    retention: Retention,
    /// When the present window began, and the log at that time.
    start: Option<(Instant, Extent)>,
    /// The size that the rate of the last window needs.
    previous: Option<u64>,
    needed: Option<u64>,
    warn_at: Instant,
}

impl Forecast {
    pub(super) fn new(retention: Retention) -> Self {
        Self {
            retention,
            start: None,
            previous: None,
            needed: None,
            warn_at: Instant::ORIGIN,
        }
    }

    /// The bytes that the log needs. `None` until two windows in a row have shown its rate.
    pub(super) fn needed(&self) -> Option<u64> {
        self.needed
    }

    /// Takes note of a commit. Returns whether to warn that the size limit is too low.
    pub(super) fn handle_commit(&mut self, now: Instant, extent: &Extent) -> bool {
        let (began, before) = self.start.get_or_insert((now, *extent));
        let elapsed = now.saturating_since(*began);
        if elapsed < MIN_WINDOW {
            return false;
        }
        // A window ends early in a log that fills fast, so that the warning precedes the limit.
        let growth = growth(before, extent);
        if elapsed < (self.retention.age / 8).min(MAX_WINDOW) && growth < self.retention.bytes / 4 {
            return false;
        }
        let growth_in = |time: Duration| scale(growth, time.as_millis(), elapsed.as_millis());
        let latest = (growth >= MIN_GROWTH).then(|| match self.retention.age {
            Duration::MAX => extent.bytes.saturating_add(growth_in(OUTLOOK)),
            age => growth_in(age),
        });
        self.needed = self.previous.zip(latest).map(|(a, b)| a.min(b));
        (self.start, self.previous) = (Some((now, *extent)), latest);
        let is_due = self.needed > Some(self.retention.bytes) && self.warn_at <= now;
        if is_due {
            self.warn_at = now.saturating_add(WARN_EVERY);
        }
        is_due
    }
}

/// The bytes that were added between two states of a log. Removals hide that, so the new entries
/// then count as average ones.
fn growth(before: &Extent, after: &Extent) -> u64 {
    let removed = after.removed.saturating_sub(before.removed);
    if removed == 0 {
        return after.bytes.saturating_sub(before.bytes);
    }
    let added = after.last.saturating_sub(before.last);
    let remaining = after.last.saturating_sub(after.removed);
    scale(after.bytes, added.into(), remaining.into())
}

/// `bytes * numerator / denominator`, saturating. It is 0 if the denominator is.
fn scale(bytes: u64, numerator: u128, denominator: u128) -> u64 {
    let product = u128::from(bytes).saturating_mul(numerator);
    u64::try_from(product.checked_div(denominator).unwrap_or(0)).unwrap_or(u64::MAX)
}
