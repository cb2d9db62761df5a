//! Simulates a sealed group and its key distributor in one run of ten.
//!
//! A separate random stream leaves the base plan unchanged. Each period's secret is derived from
//! its id, so that the oracle can open every publication.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use tidings::code::{SealPolicy, UnopenedReason};
use tidings::crypto::{PeriodKey, Subkey};
use tidings::keyring::{KeyPeriod, KeySelector, MAX_ROTATION_MS};
use tidings::wire::Publication;
use tidings::{Answer, AskId, Duration, Group, Instant, KeyPeriods, Rng, WallMs};

use super::START;
use super::generate::rng;
use super::plan::{Fault, Plan};
use super::report::Tally;
use crate::foreign::unknown;

/// The length of a key period. It is the shortest allowed, so that runs include a rotation.
pub(super) const ROTATION_MS: u64 = 60_000;

/// The length of a key period under maximum skew. The next key is available during the last third,
/// which must cover the skew.
const SLOW_ROTATION_MS: u64 = 900_000;

/// The group prefix. It covers every topic, but not the wildcard filter.
const PREFIX: &str = "sim/acme";

/// The key distributor.
#[derive(Debug, Default)]
pub(super) struct GroupKeys {
    pub(super) on: bool,
    /// The length of a key period, in milliseconds.
    pub(super) rotation: u64,
    /// The age of the first period at the start of the run, in milliseconds.
    gone: u64,
    /// The longest answer delay, in milliseconds.
    slow: u64,
    /// Every nth request is lost; 0 disables this. The next two fields work the same way.
    loses: u64,
    refuses: u64,
    contradicts: u64,
    /// The key of a node that is not a member. `outsiders` lists its hosts.
    pub(super) outsider: Option<u8>,
    pub(super) outsiders: Vec<usize>,
    /// Whether faults have ended. Answers are then correct and immediate.
    pub(super) calm: bool,
    /// Pending answers, by host.
    answers: Vec<VecDeque<(Instant, AskId, Answer)>>,
    draws: Option<Rng>,
    asked: u64,
    pub(super) done: Done,
}

/// Counts of key requests, by kind and by injected fault.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Done {
    pub(super) lost: u64,
    pub(super) refused: u64,
    pub(super) contradicted: u64,
    pub(super) rotated: u64,
    pub(super) by_id: u64,
    pub(super) past: u64,
}

fn id_of(n: u64) -> [u8; 8] {
    (n + 1).to_be_bytes()
}

fn secret_of(id: [u8; 8]) -> [u8; 32] {
    let mut secret = [0x5e; 32];
    secret[..8].copy_from_slice(&id);
    secret
}

/// Decrypts a sealed publication.
pub(super) fn plain_of(publication: &Publication<'_>) -> Option<Vec<u8>> {
    let (sealed, _) = publication.sealed()?;
    let key = PeriodKey::new(*sealed.key_id, secret_of(*sealed.key_id));
    let subkey = Subkey::derive(&key, &publication.publisher);
    let mut text = alloc::vec![0; sealed.ct.len()];
    publication
        .unseal(&subkey, &mut text)
        .ok()
        .map(<[u8]>::to_vec)
}

impl GroupKeys {
    pub(super) fn draw(plan: &Plan) -> Self {
        let mut group_keys = Self::default();
        // Include some of the seeds that commit.
        let commits = matches!(plan.seed % 200, 47 | 107 | 167 | 187);
        if !commits && !matches!(plan.seed % 40, 8 | 25 | 34) {
            return group_keys;
        }
        let mut draw = rng(plan.seed, "secrets");
        group_keys.on = true;
        // The first period ends early in the run.
        group_keys.rotation = ROTATION_MS;
        group_keys.gone = ROTATION_MS - draw.between(1000, 12_000);
        group_keys.slow = [0, 20, 500, 4000][draw.below(4) as usize];
        let some = |draw: &mut Rng, low, high| match draw.below(3) {
            0 => draw.between(low, high),
            _ => 0,
        };
        group_keys.loses = some(&mut draw, 2, 6);
        group_keys.refuses = some(&mut draw, 2, 6);
        group_keys.contradicts = some(&mut draw, 2, 6);
        let outsider = draw.below(4 * plan.nodes.len() as u64);
        group_keys.outsider = (outsider < plan.nodes.len() as u64).then_some(outsider as u8);
        group_keys.draws = Some(draw);
        group_keys
    }

    /// A distributor whose first key outlasts the run, but which may be slow.
    pub(super) fn slow(seed: u64) -> Self {
        let mut draw = rng(seed, "secrets");
        Self {
            on: true,
            rotation: MAX_ROTATION_MS,
            gone: SLOW_ROTATION_MS,
            slow: [0, 20, 500][draw.below(3) as usize],
            draws: Some(draw),
            ..Self::default()
        }
    }

    /// Adds the key request counts to a tally.
    pub(super) fn add_to(&self, tally: &mut Tally) {
        let done = self.done;
        for (fault, times) in [
            (Fault::KeysById, done.by_id),
            (Fault::KeysContradicted, done.contradicted),
            (Fault::KeysLost, done.lost),
            (Fault::KeysPast, done.past),
            (Fault::KeysRefused, done.refused),
            (Fault::KeysRotated, done.rotated),
        ] {
            tally.fault(fault, times);
        }
    }

    /// Lengthens the periods for maximum skew. The first period still ends at the same time.
    pub(super) fn allow_for_skew(&mut self) {
        self.gone += SLOW_ROTATION_MS - self.rotation;
        self.rotation = SLOW_ROTATION_MS;
    }

    /// Whether some requests are lost, refused or answered wrongly.
    pub(super) fn fails(&self) -> bool {
        self.loses > 0 || self.refuses > 0 || self.contradicts > 0
    }

    /// Whether the current key can expire before the answer arrives, on a clock `ahead` ms fast.
    pub(super) fn comes_late(&self, ahead: i64) -> bool {
        ahead.saturating_add_unsigned(self.slow) > tidings::wire::SKEW_MS as i64
    }

    /// Returns the group that every node joins.
    pub(super) fn group() -> Group {
        Group::new(super::keys::Keys::realm(), PREFIX)
    }

    /// Whether a subscription with this filter may name the group.
    pub(super) fn covers(filter: &str) -> bool {
        filter.starts_with("sim/acme/")
    }

    fn period(&self, n: u64) -> KeyPeriod {
        let from = START.as_millis() - self.gone + n * self.rotation;
        let id = id_of(n);
        let until = WallMs::new(from + self.rotation);
        KeyPeriod::new(id, secret_of(id), WallMs::new(from), until)
    }

    /// Returns the last wall time at which a node may open facts with this key.
    pub(super) fn opens_until(&self, id: [u8; 8]) -> WallMs {
        let n = u64::from_be_bytes(id).saturating_sub(1);
        let accept_until = self.period(n).accept_until;
        accept_until.saturating_add(tidings::wire::SKEW_MS)
    }

    /// Handles a key request. Returns when the answer arrives, or `None` if it is lost.
    pub(super) fn ask(
        &mut self,
        now: Instant,
        host: usize,
        (ask, which): (AskId, KeySelector),
    ) -> Option<Instant> {
        self.asked += 1;
        self.done.by_id += u64::from(which != KeySelector::Current);
        let hits = |of: u64| !self.calm && of > 0 && self.asked.is_multiple_of(of);
        let (loses, refuses, contradicts) =
            (hits(self.loses), hits(self.refuses), hits(self.contradicts));
        if loses {
            self.done.lost += 1;
            return None;
        }
        let answer = if self.outsiders.contains(&host) {
            Err(UnopenedReason::NotAMember)
        } else if refuses {
            self.done.refused += 1;
            Err(UnopenedReason::MembershipUnknown)
        } else {
            self.keys(now, which, contradicts)
        };
        let slow = if self.calm { 0 } else { self.slow };
        let wait = self
            .draws
            .as_mut()
            .map_or(0, |draws| draws.between(0, slow));
        let at = now.saturating_add(Duration::from_millis(wait));
        if self.answers.len() <= host {
            self.answers.resize_with(host + 1, VecDeque::new);
        }
        let queue = &mut self.answers[host];
        let place = queue.partition_point(|(due, ..)| *due <= at);
        queue.insert(place, (at, ask, Answer::KeyPeriods(answer)));
        Some(at)
    }

    fn keys(
        &mut self,
        now: Instant,
        which: KeySelector,
        contradicts: bool,
    ) -> Result<KeyPeriods, UnopenedReason> {
        let since = self.gone + now.as_micros() / 1000;
        let (current, into) = (since / self.rotation, since % self.rotation);
        let ahead = into >= self.rotation - self.rotation / 3;
        self.done.rotated += u64::from(current > 0);
        let mut numbers = match which {
            KeySelector::Current if ahead => alloc::vec![current, current + 1],
            KeySelector::Current => alloc::vec![current],
            KeySelector::One(id) => {
                let n = u64::from_be_bytes(id).wrapping_sub(1);
                if n > current + u64::from(ahead) {
                    return Err(UnopenedReason::UnknownPeriod);
                }
                self.done.past += u64::from(n < current);
                alloc::vec![n]
            }
            other => unknown(&other),
        };
        if contradicts {
            // Answer with the wrong period.
            self.done.contradicted += 1;
            numbers[0] += 7;
        }
        let policy = SealPolicy::Preferred;
        let periods = numbers.iter().map(|n| self.period(*n)).collect();
        Ok(KeyPeriods { policy, periods })
    }

    /// Returns the next answer that is due for a host.
    pub(super) fn answer(&mut self, now: Instant, host: usize) -> Option<(AskId, Answer)> {
        let queue = self.answers.get_mut(host)?;
        let (at, ..) = queue.front()?;
        if *at > now {
            return None;
        }
        queue.pop_front().map(|(_, ask, answer)| (ask, answer))
    }

    /// Discards the pending answers of a dead host.
    pub(super) fn forget(&mut self, host: usize) {
        if let Some(queue) = self.answers.get_mut(host) {
            queue.clear();
        }
    }
}
