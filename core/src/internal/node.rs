//! The rules that `Endpoint` shares with the drivers' waiting calls: how long a publication and
//! `finish` wait, and where a block of epochs lies. It also has the parts of the pump.

pub use serde::Serialize;

use crate::code::UnopenedReason;
pub use crate::pump::cipher::{Cipher, is_tls_alert};
pub use crate::pump::parts::{Event, Next, Parts};
use crate::rules::patience::PATIENCE;
use crate::{Client, Duration, GroupId, GroupStatus, Instant, Refusal, SubscriptionId, WallMs};

/// Covers one step of a pull that times out, and a retry.
pub const ONE_PULL: Duration = Duration::from_secs(20);
/// How long a publication waits for room, beyond the time for which others are resent.
pub const ROOM: Duration = Duration::from_secs(30);
/// How long `finish` waits for outcomes, unless bytes are still advancing. A node replaces a silent
/// link within this time.
pub const FINISH: Duration = Duration::from_secs(60);

/// How long a node waits for a station or for keys: as long as it resends.
pub fn patience(client: &Client) -> Duration {
    client.resends_for().unwrap_or(PATIENCE)
}

/// Whether `finish` gives up on the outcomes for which it has `waited`.
pub fn is_finish_over(client: &Client, now: Instant, waited: Duration) -> bool {
    waited >= FINISH && !super::is_advancing(client, now)
}

/// Whether a subscription has no item left but `Ended`, after which its position is gone.
pub fn is_drained(client: &Client, id: SubscriptionId) -> bool {
    client.is_drained(id)
}

/// What a refused publication can wait for.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::exhaustive_enums, reason = "a driver must handle every case")]
pub enum Lack {
    /// This epoch must be stored.
    Epoch(u64),
    /// The keys of a group, whose last request may have failed. [`KeyWait`] decides how long.
    Keys(GroupId, Option<UnopenedReason>),
    /// A link with room in its window, for at most this time.
    Room(Duration),
}

impl Lack {
    /// Returns `None` if waiting does not help.
    pub fn of(client: &Client, refusal: Refusal) -> Option<Self> {
        match refusal {
            Refusal::EpochNotKept { epoch } => Some(Self::Epoch(epoch)),
            Refusal::Group { group, reason } => Some(Self::Keys(group, Some(reason))),
            Refusal::GroupPending { group } => Some(Self::Keys(group, None)),
            // Resent publications can fill the window for their whole duration.
            _ => refusal
                .is_passing()
                .then(|| Self::Room(patience(client) + ROOM)),
        }
    }
}

/// One call's wait for the keys of a group.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyWait {
    failed: Option<UnopenedReason>,
}

impl KeyWait {
    /// Returns why the wait goes on, unless it is routine.
    ///
    /// # Errors
    /// The call has `waited` for its `limit`, or the last request `failed` for a lasting reason.
    pub fn check(
        &mut self,
        client: &Client,
        group: GroupId,
        failed: Option<UnopenedReason>,
        waited: Duration,
        limit: Duration,
    ) -> Result<Option<UnopenedReason>, Refusal> {
        self.failed = failed.or(self.failed);
        if self.failed.is_none() && waited < ONE_PULL && is_routine(client, group) {
            return Ok(None);
        }
        let reason = self.failed.unwrap_or(UnopenedReason::NoDistributor);
        match reason.is_passing() && waited < limit {
            true => Ok(Some(reason)),
            false => Err(Refusal::Group { group, reason }),
        }
    }
}

/// Whether a member that has had keys merely checks or renews them, as it does after each pause.
/// On a distant link that takes seconds, which deserve neither a warning nor an error.
fn is_routine(client: &Client, group: GroupId) -> bool {
    let is_healthy = |status: GroupStatus| status.policy.is_some() && status.failed.is_none();
    client.group(group).is_some_and(is_healthy) && client.has_link()
}

/// Blocks of epochs, which never overlap among the runs and processes of one key.
pub mod epochs {
    use super::WallMs;

    /// The epochs in a block, which are 4 ms of the clock.
    pub const BLOCK: u64 = 4_000;
    /// A block begins at random within this many microseconds after the clock, if they are free.
    pub const SPREAD: u64 = 1_000_000;
    /// The spread that remains when other runs have taken those epochs.
    pub const LEAST_SPREAD: u64 = 16_000;
    /// A stored epoch that is this many microseconds ahead shows that a clock is or was wrong.
    pub const WRONG_CLOCK: u64 = 3_600_000_000;
    /// The exclusive upper bound of epochs.
    pub const LIMIT: u64 = 1 << 53;

    /// Returns the end of a new block, which begins after `stored` and no earlier than `needed`.
    ///
    /// A snapshot turns back both the store and the clock, so the block also skips a `random`
    /// number of epochs. A subscriber would otherwise take its publications for copies of an
    /// earlier run's. The skips of quick runs add up, so they shrink as the store gets ahead of the
    /// clock.
    pub fn next_block(stored: u64, needed: u64, wall: WallMs, random: u64) -> u64 {
        let clock = wall.as_millis().saturating_mul(1000);
        let used = stored.max(needed).max(clock);
        let spread = match used - clock {
            WRONG_CLOCK.. => SPREAD,
            lead => SPREAD.saturating_sub(lead).max(LEAST_SPREAD),
        };
        used.saturating_add(random % spread + BLOCK).min(LIMIT - 1)
    }
}
