//! The rule that decides whether a publication is too old or too new (WIRE.md section 6).

use crate::code::ObjectFault;
use crate::time::WallMs;

/// The tolerated clock skew, in milliseconds.
pub const SKEW_MS: u64 = 300_000;

/// The dates that a receiver accepts. Nodes and stations judge every publication with this type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Freshness {
    wall: WallMs,
}

impl Freshness {
    /// Accepts the publications that are valid at `wall`.
    #[inline]
    pub(crate) const fn at(wall: WallMs) -> Self {
        Self { wall }
    }

    /// The latest `published_at` that is accepted.
    #[inline]
    pub(super) fn latest(self) -> WallMs {
        self.wall.saturating_add(SKEW_MS)
    }

    #[inline]
    pub(crate) fn is_early(self, published_at: WallMs) -> bool {
        published_at > self.latest()
    }

    #[inline]
    pub(crate) fn is_expired(self, expires_at: WallMs) -> bool {
        expires_at < self.wall
    }

    /// Checks a validity period. Both ends are inclusive.
    #[inline]
    pub(crate) fn check(self, published_at: WallMs, expires_at: WallMs) -> Result<(), ObjectFault> {
        if self.is_early(published_at) {
            return Err(ObjectFault::NotYetValid);
        }
        if self.is_expired(expires_at) {
            return Err(ObjectFault::Expired);
        }
        Ok(())
    }
}
