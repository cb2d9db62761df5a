//! Derives the rotating keys that encrypt a group (the topics under one prefix) from a shared
//! secret, without a key server. Members' clocks must agree within five minutes.
//!
//! The secret yields all past and future keys. To remove a member, give the others a new secret. A
//! group can hold several secrets during the change
//! ([`StaticResolver::group`](crate::StaticResolver::group)). Live messages need the old secret for
//! 70 minutes after the last publisher has switched, and history for as long as it is kept.

use std::fmt;

use tidings::code::{SealPolicy, UnopenedReason};
use tidings::keyring::{ACCEPT_MS, KeyPeriod, KeySelector, MAX_ROTATION_MS, MIN_ROTATION_MS};
use tidings::topic;
use tidings::wire::SKEW_MS;
use tidings::{KeyPeriods, RealmId, WallMs};
use zeroize::{Zeroize, Zeroizing};

/// The HKDF salt.
const LABEL: &str = "TIDINGS-SHARED-KEYS-V1";

/// A group's secret and parameters. All of them enter the key derivation and must be equal at every
/// member. The secret is wiped on drop and never printed.
#[derive(Clone)]
pub struct SharedKeys {
    realm: RealmId,
    prefix: String,
    pub(crate) policy: SealPolicy,
    rotation_ms: u64,
    secret: Zeroizing<[u8; 32]>,
}

/// Why a shared secret cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SharedKeysFault {
    /// The prefix is not a topic of at least two segments, or is reserved.
    Prefix,
    /// The rotation period is shorter than a minute or longer than a day.
    Rotation,
}

impl fmt::Display for SharedKeysFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Prefix => "a group's prefix needs at least two segments, such as demo/acme, and must not be reserved",
            Self::Rotation => "a group's rotation period must be 1m to 24h",
        })
    }
}

impl core::error::Error for SharedKeysFault {}

impl SharedKeys {
    /// Takes a secret of 32 random bytes. The caller wipes its own copy. Each key is used to seal
    /// for `rotation_ms`.
    ///
    /// # Errors
    /// [`SharedKeysFault`].
    pub fn new(
        realm: RealmId,
        prefix: impl Into<String>,
        policy: SealPolicy,
        rotation_ms: u64,
        secret: &[u8; 32],
    ) -> Result<Self, SharedKeysFault> {
        let prefix = prefix.into();
        if topic::check_topic(&prefix).is_err()
            || topic::is_system(&prefix)
            || !prefix.contains('/')
        {
            return Err(SharedKeysFault::Prefix);
        }
        if !(MIN_ROTATION_MS..=MAX_ROTATION_MS).contains(&rotation_ms) {
            return Err(SharedKeysFault::Rotation);
        }
        let mut kept = Zeroizing::new([0; 32]);
        kept.copy_from_slice(secret);
        Ok(Self {
            realm,
            prefix,
            policy,
            rotation_ms,
            secret: kept,
        })
    }

    /// The group's realm.
    pub fn realm(&self) -> RealmId {
        self.realm
    }

    /// The group's topic prefix.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Whether a topic or filter is under the group's prefix.
    pub fn covers(&self, name: &str) -> bool {
        covers(&self.prefix, name)
    }

    /// Derives the requested key periods at the given time.
    ///
    /// # Errors
    /// `UnknownPeriod` if no currently valid period has the requested id.
    pub fn periods(&self, which: KeySelector, wall: WallMs) -> Result<KeyPeriods, UnopenedReason> {
        let given = self.work_out(which, wall);
        wipe_stack();
        given
    }

    #[inline(never)]
    fn work_out(&self, which: KeySelector, wall: WallMs) -> Result<KeyPeriods, UnopenedReason> {
        let now = self.number(wall);
        let periods = match which {
            KeySelector::Current => {
                let window = wall.saturating_add(self.rotation_ms / 3);
                (now..=self.number(window))
                    .map(|n| self.period(n))
                    .collect()
            }
            KeySelector::One(id) => {
                let oldest = wall.saturating_sub(ACCEPT_MS + SKEW_MS + self.rotation_ms);
                let newest = wall.saturating_add(SKEW_MS + self.rotation_ms / 3);
                let mut some = self.number(oldest)..=self.number(newest);
                let found = some.find(|n| *self.period(*n).key().id() == id);
                vec![self.period(found.ok_or(UnopenedReason::UnknownPeriod)?)]
            }
            _ => return Err(UnopenedReason::UnknownPeriod),
        };
        Ok(KeyPeriods {
            policy: self.policy,
            periods,
        })
    }

    /// The number of the period that contains `wall`.
    fn number(&self, wall: WallMs) -> u64 {
        wall.as_millis() / self.rotation_ms
    }

    fn period(&self, number: u64) -> KeyPeriod {
        let group = (self.realm, self.prefix.as_str());
        KeyPeriod::derive((LABEL, &self.secret), group, self.rotation_ms, number)
    }
}

impl fmt::Debug for SharedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedKeys")
            .field("prefix", &self.prefix)
            .field("policy", &self.policy)
            .finish_non_exhaustive()
    }
}

/// Whether a topic or filter lies at or below `prefix`.
pub(crate) fn covers(prefix: &str, name: &str) -> bool {
    let rest = name.strip_prefix(prefix);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Overwrites the stack used by key derivation. Hash states do not wipe themselves, and moving a
/// key leaves a copy behind.
#[inline(never)]
fn wipe_stack() {
    [0u64; 1024].zeroize();
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;
    const START: u64 = 1_796_040_000_000;

    fn keys(prefix: &str, rotation_ms: u64, secret: u8) -> SharedKeys {
        let realm = RealmId::of_name("demo");
        SharedKeys::new(
            realm,
            prefix,
            SealPolicy::Required,
            rotation_ms,
            &[secret; 32],
        )
        .unwrap()
    }

    fn ids(keys: &SharedKeys, which: KeySelector, at: u64) -> Vec<([u8; 8], u64)> {
        let given = keys.periods(which, WallMs::new(at)).unwrap();
        let periods = given.periods.iter();
        periods
            .map(|period| (*period.key().id(), period.issued_at.as_millis()))
            .collect()
    }

    #[test]
    fn holders_of_one_secret_agree_and_all_else_differs() {
        let one = ids(
            &keys("demo/acme", 15 * MINUTE, 1),
            KeySelector::Current,
            START,
        );
        assert_eq!(one.len(), 1);
        assert_eq!(
            one,
            ids(
                &keys("demo/acme", 15 * MINUTE, 1),
                KeySelector::Current,
                START
            )
        );
        let others = [
            keys("demo/acme", 15 * MINUTE, 2),
            keys("demo/acmf", 15 * MINUTE, 1),
            keys("demo/acme", 30 * MINUTE, 1),
        ];
        for other in others {
            assert_ne!(one, ids(&other, KeySelector::Current, START), "{other:?}");
        }
    }

    #[test]
    fn the_next_period_is_given_out_in_the_last_third_of_the_current_one() {
        let keys = keys("demo/acme", 15 * MINUTE, 1);
        let last = START + 10 * MINUTE - 1;
        assert_eq!(ids(&keys, KeySelector::Current, last).len(), 1);
        let both = ids(&keys, KeySelector::Current, last + 1);
        assert_eq!(both.len(), 2);
        assert_eq!(both[1].1, START + 15 * MINUTE);
        assert_eq!(
            ids(&keys, KeySelector::Current, START + 15 * MINUTE)[0],
            both[1]
        );
    }

    #[test]
    fn a_period_is_found_by_its_id_as_long_as_it_opens_and_no_longer() {
        for minutes in [1, 15, 24 * 60] {
            let rotation = minutes * MINUTE;
            let keys = keys("demo/acme", rotation, 1);
            let from = START - START % rotation;
            let (id, _) = ids(&keys, KeySelector::Current, from)[0];
            let opens = from + rotation + ACCEPT_MS + SKEW_MS;
            for at in [from - SKEW_MS, from, opens] {
                assert_eq!(
                    ids(&keys, KeySelector::One(id), at),
                    [(id, from)],
                    "{minutes}"
                );
            }
            let late = keys.periods(KeySelector::One(id), WallMs::new(opens + 2 * rotation));
            assert_eq!(late.unwrap_err(), UnopenedReason::UnknownPeriod);
        }
    }

    #[test]
    fn invalid_parameters_are_rejected() {
        let realm = RealmId::of_name("demo");
        let make = |prefix: &str, rotation| {
            SharedKeys::new(realm, prefix, SealPolicy::Required, rotation, &[1; 32]).map(|_| ())
        };
        for prefix in ["", "demo", "demo/", "_call/x", "demo/*"] {
            assert_eq!(
                make(prefix, MINUTE),
                Err(SharedKeysFault::Prefix),
                "{prefix}"
            );
        }
        for rotation in [0, MINUTE - 1, 24 * 60 * MINUTE + 1] {
            assert_eq!(make("demo/acme", rotation), Err(SharedKeysFault::Rotation));
        }
    }

    #[test]
    fn nothing_secret_is_shown() {
        let shown = format!("{:?}", keys("demo/acme", MINUTE, 0xAB));
        assert!(!shown.contains("171") && !shown.contains("ab"), "{shown}");
    }
}
