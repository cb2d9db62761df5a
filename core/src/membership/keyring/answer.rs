//! Defines key *periods*, and validates those in an answer from the distributor, the node that
//! hands out a group's encryption keys (WIRE.md section 6.2).
//!
//! A period is one key with the times at which it may encrypt and decrypt. A member checks each
//! answer so that a faulty distributor or clock cannot make it use a key at the wrong time. The
//! distributor's wall clock may differ by up to five minutes.

use core::fmt;

use crate::RealmId;
use crate::base::time::WallMs;
use crate::crypto::PeriodKey;
use crate::wire::SKEW_MS;

/// How long a key still decrypts after `publish_until`, in milliseconds. Five minutes of clock skew
/// are added.
pub const ACCEPT_MS: u64 = 3_900_000;
/// How long a key decrypts after the end of its period, with the clock skew, in milliseconds.
#[cfg(feature = "alloc")]
pub(crate) const OPENS_MS: u64 = ACCEPT_MS + SKEW_MS;
/// The minimum length of a key period, in milliseconds.
pub const MIN_ROTATION_MS: u64 = 60_000;
/// The maximum length of a key period, in milliseconds.
pub const MAX_ROTATION_MS: u64 = 24 * 3_600_000;
/// The maximum number of periods in an answer: the current one and the next.
pub const MOST_PERIODS: usize = 2;

/// Selects the key period to request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum KeySelector {
    /// The current period, plus the next one if it exists.
    Current,
    /// The period with this id.
    One([u8; 8]),
}

/// A group key and its validity. The secret is wiped on drop and hidden from `Debug` output.
#[derive(Debug)]
pub struct KeyPeriod {
    pub(super) key: PeriodKey,
    /// The time from which publishers use the key.
    pub issued_at: WallMs,
    /// The time at which publishers switch to the next key.
    pub publish_until: WallMs,
    /// The last time the key decrypts, excluding clock skew: [`ACCEPT_MS`] after `publish_until`.
    pub accept_until: WallMs,
}

impl KeyPeriod {
    /// Creates a period with the standard `accept_until`. The caller must wipe its own copy of the
    /// secret.
    pub fn new(id: [u8; 8], secret: [u8; 32], issued_at: WallMs, publish_until: WallMs) -> Self {
        Self {
            key: PeriodKey::new(id, secret),
            issued_at,
            publish_until,
            accept_until: publish_until.saturating_add(ACCEPT_MS),
        }
    }

    /// Derives the period `number` of a group key file, from a label and the file's secret.
    #[doc(hidden)]
    pub fn derive(
        secret: (&str, &[u8; 32]),
        group: (RealmId, &str),
        rotation_ms: u64,
        number: u64,
    ) -> Self {
        let key = PeriodKey::derive(secret, group, rotation_ms, number);
        let start = WallMs::new(number.saturating_mul(rotation_ms));
        Self::new(
            *key.id(),
            *key.secret(),
            start,
            start.saturating_add(rotation_ms),
        )
    }

    /// Returns the period's key.
    pub const fn key(&self) -> &PeriodKey {
        &self.key
    }

    /// Returns the period's length in milliseconds, or 0 if it ends before it starts.
    pub fn rotation_ms(&self) -> u64 {
        u64::try_from(self.publish_until.since(self.issued_at)).unwrap_or(0)
    }

    #[cfg(feature = "alloc")]
    pub(crate) fn copy(&self) -> Self {
        let key = PeriodKey::new(*self.key.id(), *self.key.secret());
        Self { key, ..*self }
    }

    fn check_alone(&self) -> Result<(), KeysFault> {
        let rotation = self.rotation_ms();
        if !(MIN_ROTATION_MS..=MAX_ROTATION_MS).contains(&rotation) {
            return Err(KeysFault::Rotation);
        }
        match self.accept_until == self.publish_until.saturating_add(ACCEPT_MS) {
            true => Ok(()),
            false => Err(KeysFault::Acceptance),
        }
    }
}

/// The reason an answer was rejected. The distributor or its clock is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeysFault {
    /// `accept_until` is not 65 minutes after `publish_until`.
    Acceptance,
    /// The answer has no period, more than two, or more than one for a request by id.
    Count,
    /// The encoding is invalid, the prefix differs or the policy is unknown.
    Malformed,
    /// The second period does not start where the first ends, or repeats its id.
    NotContiguous,
    /// The answer matches no pending request.
    NotAsked,
    /// The current period does not cover the present, or a period requested by id has expired or
    /// starts too late.
    NotNow,
    /// A period is shorter than a minute or longer than a day.
    Rotation,
}

impl KeysFault {
    /// Returns the code used in WIRE.md.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Acceptance => "acceptance",
            Self::Count => "count",
            Self::Malformed => "malformed",
            Self::NotContiguous => "not_contiguous",
            Self::NotAsked => "not_asked",
            Self::NotNow => "not_now",
            Self::Rotation => "rotation",
        }
    }
}

impl fmt::Display for KeysFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Acceptance => "accept_until is not 65 minutes after publish_until",
            Self::Count => "the answer has the wrong number of periods",
            Self::Malformed => "the answer is malformed or belongs to another group",
            Self::NotContiguous => "the second period does not follow the first",
            Self::NotAsked => "the answer matches no pending request",
            Self::NotNow => "the period does not cover the present",
            Self::Rotation => "a period is shorter than a minute or longer than a day",
        })
    }
}

impl core::error::Error for KeysFault {}

/// Validates an answer.
///
/// # Errors
/// Returns the first violation, in the order of WIRE.md section 6.2.
pub fn check_keys(
    which: KeySelector,
    periods: &[KeyPeriod],
    wall: WallMs,
) -> Result<(), KeysFault> {
    let most = match which {
        KeySelector::Current => MOST_PERIODS,
        KeySelector::One(_) => 1,
    };
    let [first, next @ ..] = periods else {
        return Err(KeysFault::Count);
    };
    if periods.len() > most {
        return Err(KeysFault::Count);
    }
    periods.iter().try_for_each(KeyPeriod::check_alone)?;
    let follows =
        |next: &KeyPeriod| next.issued_at == first.publish_until && next.key.id() != first.key.id();
    if !next.iter().all(follows) {
        return Err(KeysFault::NotContiguous);
    }
    let latest = wall.saturating_add(SKEW_MS);
    let covers = match which {
        KeySelector::Current => {
            first.issued_at <= latest && wall < first.publish_until.saturating_add(SKEW_MS)
        }
        KeySelector::One(id) => {
            if *first.key.id() != id {
                return Err(KeysFault::NotAsked);
            }
            // A distributor issues a period at most a third of a rotation early.
            let ahead = first.rotation_ms() / 3;
            first.issued_at <= latest.saturating_add(ahead)
                && wall <= first.accept_until.saturating_add(SKEW_MS)
        }
    };
    match covers {
        true => Ok(()),
        false => Err(KeysFault::NotNow),
    }
}
