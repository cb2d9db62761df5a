//! When a grant should be replaced.

use tidings::WallMs;
use tidings::grant::Grant;

/// Whether `grant` is in the last quarter of its life.
pub(crate) fn is_ending(grant: &Grant<'_>, now: WallMs) -> bool {
    let life = grant.expires_at.since(grant.not_before);
    (1..=life / 4).contains(&grant.expires_at.since(now))
}
