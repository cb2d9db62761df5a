//! Decides from its dates whether a publication has expired or lies too far in the future, with an
//! allowance for clock skew (WIRE.md section 6). Nodes and stations share this one rule.

use crate::base::time::WallMs;
use crate::code::ObjectFault;

/// The tolerated clock skew, in milliseconds.
pub const SKEW_MS: u64 = 300_000;

/// The dates that a receiver accepts. Nodes and stations judge every publication with this type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Freshness {
    wall: WallMs,
    /// A publication must not have expired at this time.
    floor: WallMs,
}

impl Freshness {
    /// Accepts the publications that are valid at `wall`.
    #[inline]
    pub(crate) const fn at(wall: WallMs) -> Self {
        Self { wall, floor: wall }
    }

    /// Also accepts the publications that had not expired at `floor`, if there is one.
    #[inline]
    pub(crate) fn back_to(self, floor: Option<WallMs>) -> Self {
        let floor = floor.map_or(self.floor, |floor| floor.min(self.floor));
        Self { floor, ..self }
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
        expires_at < self.floor
    }

    /// Whether a publication has outlived a time to live that its publisher chose. No reader gets
    /// it then, however long it has waited and wherever. The default life only bounds its journey.
    #[inline]
    pub(crate) fn has_outlived_ttl(self, has_ttl: bool, expires_at: WallMs) -> bool {
        has_ttl && expires_at < self.wall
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
