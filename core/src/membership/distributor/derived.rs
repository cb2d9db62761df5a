//! Decides which group keys a distributor hands out when it derives them from a secret (WIRE.md
//! section 13.5).
//!
//! A distributor is the node from which members fetch, or *pull*, the keys that encrypt a group of
//! topics. Each key serves for one *period*, whose length is the *rotation*.
//!
//! A secret yields the key of any time, so only the clock keeps future keys back. A clock that is
//! ahead reveals keys that will really be used. This module limits how many, and notices it later.
//!
//! No period is handed out that begins more than a third of a rotation from now. A pull for a later
//! one gets the temporary refusal `NoDistributor`, and one for a period that is too old gets
//! `PeriodExpired`. The stored `ClockNotes` have the latest time at which a key was served. If the
//! clock falls a third of a rotation behind it, the status shows `clock_fell_back`.

use alloc::vec::Vec;

use super::pull::{Procedure, RANGE_PERIODS};
use super::secret::DistributorSecret;
use crate::base::settled_clock::SettledClock;
use crate::code::UnopenedReason;
use crate::keyring::{KeyPeriod, MOST_PERIODS, OPENS_MS};
use crate::{ConfigError, Now, RealmId, WallMs};

/// What a distributor with a secret stores about its clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ClockNotes {
    /// A time that has certainly come.
    pub(super) settled: WallMs,
    /// The fingerprint of the first secret. The fields below start again with another one.
    pub(super) secret: [u8; 8],
    /// The latest reading of the clock at which a key was handed out.
    pub(super) served_at: WallMs,
    /// Whether a key was handed out a third of a rotation or more before `served_at`.
    pub(super) has_fallen_back: bool,
}

/// The group that a pull names, and what its caller may have.
#[derive(Clone, Copy, Debug)]
pub(super) struct Access<'a> {
    pub(super) prefix: &'a str,
    /// Whether the group refuses the organisation's grant.
    pub(super) is_restricted: bool,
    /// Whether the caller has the grant that a restricted group needs.
    pub(super) has_realm_grant: bool,
}

#[derive(Debug)]
pub(super) struct DerivedKeys {
    realm: RealmId,
    /// Empty if the distributor draws its keys at random.
    secrets: Vec<DistributorSecret>,
    clock: SettledClock,
    notes: ClockNotes,
    /// Grows whenever the notes are worth storing.
    revision: u64,
}

impl DerivedKeys {
    pub(super) fn new(now: Now, realm: RealmId) -> Self {
        Self {
            realm,
            secrets: Vec::new(),
            clock: SettledClock::new(now, now.wall),
            notes: ClockNotes {
                settled: now.wall,
                secret: [0; 8],
                served_at: WallMs::new(0),
                has_fallen_back: false,
            },
            revision: 0,
        }
    }

    /// Replaces the secrets. Returns whether they have changed.
    pub(super) fn set_secrets(
        &mut self,
        secrets: Vec<DistributorSecret>,
    ) -> Result<bool, ConfigError> {
        if secrets == self.secrets {
            return Ok(false);
        }
        if !(1..=DistributorSecret::MAX).contains(&secrets.len()) {
            return Err(ConfigError {
                setting: "secrets",
                must: "1 to 256 secrets",
            });
        }
        self.secrets = secrets;
        self.notice_rekey();
        Ok(true)
    }

    /// Takes over the notes of an earlier run.
    pub(super) fn restore(&mut self, now: Now, notes: ClockNotes) {
        (self.clock, self.notes) = (SettledClock::new(now, notes.settled), notes);
        self.notice_rekey();
    }

    /// Clears the notes on served keys if the first secret has changed, because an earlier error of
    /// the clock has revealed no key of the new secret.
    fn notice_rekey(&mut self) {
        if let Some(first) = self.secrets.first()
            && let secret = first.fingerprint(self.realm)
            && secret != self.notes.secret
        {
            let notes = &mut self.notes;
            (notes.secret, notes.served_at, notes.has_fallen_back) =
                (secret, WallMs::new(0), false);
            self.revision += 1;
        }
    }

    /// Returns the current period, and in its last third the next one too. `None` without a secret.
    pub(super) fn current(&mut self, now: Now, access: Access<'_>) -> Option<Vec<KeyPeriod>> {
        let period = |secret: &DistributorSecret, time| {
            secret.period_at((self.realm, access.prefix), access.is_restricted, time)
        };
        let current = period(self.sealing(now.wall)?, now.wall);
        let end = current.publish_until;
        let mut periods = Vec::with_capacity(MOST_PERIODS);
        periods.push(current);
        // Members refuse a next period that overlaps, as one of another rotation can.
        let follows = |next: &&DistributorSecret| next.start(next.number(end)) == end;
        let next = self.sealing(end).filter(follows);
        let next = next.filter(|next| end <= horizon(now, next));
        periods.extend(next.map(|next| period(next, end)));
        self.note_served(now);
        Some(periods)
    }

    /// The secret that seals at `time`: the first whose `seals_from` has come, or else the last.
    fn sealing(&self, time: WallMs) -> Option<&DistributorSecret> {
        let due = self.secrets.iter().find(|secret| secret.may_seal(time));
        due.or_else(|| self.secrets.last())
    }

    /// Returns the period `id`. For history, it comes with the others of its range, oldest first.
    pub(super) fn by_id(
        &mut self,
        now: Now,
        access: Access<'_>,
        (procedure, id): (Procedure, [u8; 8]),
        keep_ms: u64,
    ) -> Result<Vec<KeyPeriod>, UnopenedReason> {
        self.clock.advance(now);
        let group = (self.realm, access.prefix);
        let number = u32::from_be_bytes([id[0], id[1], id[2], id[3]]);
        let secrets = self.secrets.iter();
        let (secret, is_restricted) = secrets
            .flat_map(|secret| [(secret, false), (secret, true)])
            .find(|(secret, kind)| *secret.period(group, *kind, number).key().id() == id)
            .ok_or(UnopenedReason::UnknownPeriod)?;
        // A distributor that lacks a restriction by mistake must not reveal what others sealed.
        if is_restricted && !access.has_realm_grant {
            return Err(UnopenedReason::NotAuthorized);
        }
        // The period is still in the future. The refusal must be a temporary one, because members
        // would cache `unknown_period` until after they need the key.
        if secret.start(number) > horizon(now, secret) {
            return Err(UnopenedReason::NoDistributor);
        }
        let (life_ms, length) = match procedure {
            Procedure::Keys => (OPENS_MS, 1),
            Procedure::History => (keep_ms, RANGE_PERIODS as u32),
        };
        let oldest = now.wall.saturating_sub(life_ms + secret.rotation_ms);
        if secret.start(number) < oldest {
            return Err(UnopenedReason::PeriodExpired);
        }
        let (first, passed) = (number - number % length, self.clock.passed());
        let numbers = (first..=first + (length - 1))
            .filter(|other| *other == number || (oldest..=passed).contains(&secret.start(*other)));
        let mut periods = Vec::with_capacity(length as usize);
        periods.extend(numbers.map(|number| secret.period(group, is_restricted, number)));
        self.note_served(now);
        Ok(periods)
    }

    fn note_served(&mut self, now: Now) {
        let Some(first) = self.secrets.first() else {
            return;
        };
        let has_fallen_back = self.has_clock_fallen_back(now);
        // Store `served_at` once in each third of a rotation, which saves a write for each pull.
        let third = |time: WallMs| time.as_millis() / (first.rotation_ms / 3);
        let is_news = has_fallen_back != self.notes.has_fallen_back
            || third(now.wall) > third(self.notes.served_at);
        self.notes.has_fallen_back = has_fallen_back;
        self.notes.served_at = self.notes.served_at.max(now.wall);
        self.revision += u64::from(is_news);
    }

    /// Whether members may hold keys of the future. A clock that is corrected before it has served
    /// a key, as after a boot, leaves no trace.
    pub(super) fn has_clock_fallen_back(&self, now: Now) -> bool {
        self.secrets.first().is_some_and(|first| {
            self.notes.has_fallen_back || horizon(now, first) <= self.notes.served_at
        })
    }

    /// Reads the clocks, and notes the settled time once per rotation.
    pub(super) fn handle_timeout(&mut self, now: Now) {
        self.clock.advance(now);
        let moved = self.clock.time().since(self.notes.settled).unsigned_abs();
        if self
            .secrets
            .first()
            .is_some_and(|first| moved >= first.rotation_ms)
        {
            self.notes.settled = self.clock.time();
            self.revision += 1;
        }
    }

    /// `None` without a secret.
    pub(super) fn notes(&self) -> Option<ClockNotes> {
        self.secrets.first().map(|_| self.notes)
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    pub(super) fn secrets(&self) -> usize {
        self.secrets.len()
    }
}

/// The latest time at which a period that is handed out now may begin.
fn horizon(now: Now, secret: &DistributorSecret) -> WallMs {
    now.wall.saturating_add(secret.rotation_ms / 3)
}
