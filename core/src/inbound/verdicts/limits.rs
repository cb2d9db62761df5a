//! The settings that bound a subscriber's membership lookups and its cache of their results
//! (*verdicts*), and their validation.
//!
//! They keep unknown publishers from exhausting memory or lookups, and decide how long a verdict is
//! trusted.

use core::fmt;

use crate::base::fleet::{MEMBERS, room_for};

/// The maximum of every duration: one day.
const LONGEST_MS: u64 = 86_400_000;

/// The maximum of `max_publishers`.
const MAX_PUBLISHERS: usize = 1 << 24;

/// The limits of a [`VerdictCache`](super::VerdictCache) and its
/// [`LookupRateLimit`](super::LookupRateLimit)s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceLimits {
    /// Publishers that are admitted or being looked up. Default 65,536, at least 1.
    ///
    /// The cache also holds a quarter as many refusals. An entry takes about 200 bytes. A reader
    /// that withholds credit gets the facts of further publishers too, but looks them up each time.
    /// A client's readers get a `Warning` at 80 % of a limit of 1024 or more.
    pub max_publishers: usize,
    /// Facts that may wait for one lookup. Default 64, at least 1.
    pub held_per_key: u32,
    /// Lookups per realm and window. Default 64, at least 1.
    ///
    /// Half of them, rounded down, are reserved for publishers that were admitted before. Unknown
    /// publishers on one link get at most half of the rest, rounded up.
    pub lookups_per_window: u32,
    /// The length of a window in ms. Default 1000, at least 1.
    pub window_ms: u64,
    /// The maximum lifetime of an admission in ms. Default 300,000, at least 1.
    pub cache_ttl_ms: u64,
    /// A fact triggers a refresh if its verdict expires within this many ms. Default 30,000, less
    /// than `cache_ttl_ms`. Zero disables refreshing.
    pub refresh_margin_ms: u64,
    /// The lifetime of a refusal in ms. Default 10,000. With zero, refusals are not cached.
    pub refusal_ttl_ms: u64,
    /// How long a lookup waits for each answer in ms, and the minimum interval between refreshes.
    /// Default 5000, at least 1.
    pub lookup_timeout_ms: u64,
}

impl Default for SourceLimits {
    fn default() -> Self {
        Self {
            max_publishers: room_for(MEMBERS),
            held_per_key: 64,
            lookups_per_window: 64,
            window_ms: 1000,
            cache_ttl_ms: 300_000,
            refresh_margin_ms: 30_000,
            refusal_ttl_ms: 10_000,
            lookup_timeout_ms: 5000,
        }
    }
}

impl SourceLimits {
    /// Validates the settings.
    ///
    /// # Errors
    /// The first invalid setting.
    pub fn check(&self) -> Result<(), SourceLimitsFault> {
        let fault = |setting, must| Err(SourceLimitsFault { setting, must });
        if !(1..=MAX_PUBLISHERS).contains(&self.max_publishers) {
            return fault("max_publishers", "1 to 16777216");
        }
        if self.held_per_key == 0 {
            return fault("held_per_key", "at least 1");
        }
        if self.lookups_per_window == 0 {
            return fault("lookups_per_window", "at least 1");
        }
        let times = [
            ("window_ms", self.window_ms),
            ("cache_ttl_ms", self.cache_ttl_ms),
            ("lookup_timeout_ms", self.lookup_timeout_ms),
        ];
        let longest = 1..=LONGEST_MS;
        if let Some((setting, _)) = times.iter().find(|(_, time)| !longest.contains(time)) {
            return fault(setting, "1 to 86400000 ms");
        }
        if self.refresh_margin_ms >= self.cache_ttl_ms {
            return fault("refresh_margin_ms", "less than `cache_ttl_ms`");
        }
        if self.refusal_ttl_ms > LONGEST_MS {
            return fault("refusal_ttl_ms", "at most 86400000 ms");
        }
        Ok(())
    }

    /// The maximum number of cached refusals.
    pub(super) fn refusals(&self) -> usize {
        self.max_publishers.div_ceil(4)
    }

    /// The number of slots needed for all admissions and refusals.
    pub fn slots(&self) -> usize {
        self.max_publishers.saturating_add(self.refusals())
    }

    /// The lookups per window for unknown publishers.
    pub(super) fn max_unknown(&self) -> u32 {
        self.lookups_per_window.div_ceil(2)
    }

    /// The lookups per window for unknown publishers on one link.
    pub(super) fn max_unknown_per_link(&self) -> u32 {
        self.max_unknown().div_ceil(2)
    }
}

/// An invalid setting in [`SourceLimits`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourceLimitsFault {
    /// The name of the setting.
    pub setting: &'static str,
    /// The requirement that the value violates.
    pub must: &'static str,
}

impl fmt::Display for SourceLimitsFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: must be {}", self.setting, self.must)
    }
}

impl core::error::Error for SourceLimitsFault {}
