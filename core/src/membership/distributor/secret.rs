//! A secret from which a distributor derives the encryption keys that it hands out to members
//! (WIRE.md section 13.5).
//!
//! The secret yields the key of each group of topics for any period of time. Distributors that
//! share it therefore hand out the same keys, and lose none in a restart.

use alloc::boxed::Box;
use core::fmt;

use zeroize::Zeroizing;

use crate::crypto::PeriodKey;
use crate::keyring::{KeyPeriod, MAX_ROTATION_MS, MIN_ROTATION_MS};
use crate::{ConfigError, Duration, RealmId, WallMs};

const ORDINARY: &str = "TIDINGS-DERIVED-KEYS-V1";
const RESTRICTED: &str = "TIDINGS-RESTRICTED-KEYS-V1";

/// A secret that yields every past and future key of a distributor's groups. See
/// [`DistributorConfig::secrets`](super::DistributorConfig::secrets).
///
/// It is wiped on drop, and hidden from `Debug` output.
#[derive(Clone, PartialEq, Eq)]
pub struct DistributorSecret {
    /// Boxed, so that moving a secret leaves no copy of it.
    bytes: Box<Zeroizing<[u8; 32]>>,
    pub(super) rotation_ms: u64,
    seals_from: WallMs,
}

impl DistributorSecret {
    /// The most secrets of one distributor.
    pub const MAX: usize = 256;

    /// Takes 32 random bytes, and the length of their key periods, from 1 minute to 24 hours. The
    /// caller wipes its own copy.
    ///
    /// # Errors
    /// The rotation is out of bounds.
    pub fn new(bytes: &[u8; 32], rotation: Duration) -> Result<Self, ConfigError> {
        let rotation_ms = rotation_ms(rotation)?;
        let mut kept = Box::new(Zeroizing::new([0; 32]));
        kept.copy_from_slice(bytes);
        Ok(Self {
            bytes: kept,
            rotation_ms,
            seals_from: WallMs::new(0),
        })
    }

    /// Lets the secret seal only the periods that begin at `time` or later, so that it can reach
    /// every distributor first. Default: all periods.
    #[must_use]
    pub fn seals_from(mut self, time: WallMs) -> Self {
        self.seals_from = time;
        self
    }

    /// The length of a key period.
    pub fn rotation(&self) -> Duration {
        Duration::from_millis(self.rotation_ms)
    }

    /// Derives the period of a group that contains `time`, without any check of access or age.
    #[doc(hidden)]
    pub fn period_at(
        &self,
        group: (RealmId, &str),
        is_restricted: bool,
        time: WallMs,
    ) -> KeyPeriod {
        self.period(group, is_restricted, self.number(time))
    }

    pub(super) fn period(
        &self,
        group: (RealmId, &str),
        is_restricted: bool,
        number: u32,
    ) -> KeyPeriod {
        let label = if is_restricted { RESTRICTED } else { ORDINARY };
        let key = PeriodKey::derive((label, &self.bytes), group, self.rotation_ms, number.into());
        let mut id = [0; 8];
        id[..4].copy_from_slice(&number.to_be_bytes());
        id[4..].copy_from_slice(&key.id()[..4]);
        let start = self.start(number);
        let end = start.saturating_add(self.rotation_ms);
        KeyPeriod::new(id, *key.secret(), start, end)
    }

    /// The number of the period that contains `time`. The numbers last for 8,000 years.
    pub(super) fn number(&self, time: WallMs) -> u32 {
        u32::try_from(time.as_millis() / self.rotation_ms).unwrap_or(u32::MAX)
    }

    pub(super) fn start(&self, number: u32) -> WallMs {
        WallMs::new(u64::from(number) * self.rotation_ms)
    }

    /// Whether the period that contains `time` may seal.
    pub(super) fn may_seal(&self, time: WallMs) -> bool {
        self.seals_from <= self.start(self.number(time))
    }

    /// Tells this secret from others, and reveals nothing about it. No group has an empty prefix.
    pub(super) fn fingerprint(&self, realm: RealmId) -> [u8; 8] {
        *PeriodKey::derive((ORDINARY, &self.bytes), (realm, ""), self.rotation_ms, 0).id()
    }
}

impl fmt::Debug for DistributorSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DistributorSecret")
            .field("rotation_ms", &self.rotation_ms)
            .field("seals_from", &self.seals_from)
            .finish_non_exhaustive()
    }
}

/// Checks the length of a key period, and returns it in milliseconds.
pub(super) fn rotation_ms(rotation: Duration) -> Result<u64, ConfigError> {
    let millis = u64::try_from(rotation.as_millis()).ok();
    let millis = millis.filter(|millis| (MIN_ROTATION_MS..=MAX_ROTATION_MS).contains(millis));
    millis.ok_or(ConfigError {
        setting: "rotation",
        must: "1 minute to 24 hours",
    })
}
