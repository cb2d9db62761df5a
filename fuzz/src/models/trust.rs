//! Models which publications a script's answers allow the client to deliver, decrypt or refuse.

use std::collections::{BTreeMap, BTreeSet};

use tidings::code::{SealPolicy, UnopenedReason};
use tidings::keyring::KeySelector;
use tidings::{Delivery, NodeId, Now, PublicationHash};

use crate::input::draft::Sent;
use crate::input::keys::{self, Fault, Given, PREFIXES};
use crate::models::reader::Reader;

/// How long a lookup may take, in µs.
pub const LOOKUP_US: u64 = 5_000_000;

/// A monotonic time range in µs.
type Span = [u64; 2];

/// The answers about one publisher of one source.
#[derive(Debug, Default)]
struct Verdicts {
    admitted: Vec<Span>,
    refused: Vec<Span>,
}

/// The expected state of a group.
#[derive(Debug, Default)]
struct Group {
    joined: bool,
    was_left: bool,
    policy: Option<SealPolicy>,
    /// The times during which sealing was required.
    required: Vec<Span>,
    given: BTreeMap<u64, Given>,
    /// Periods for which the client received a wrong key.
    wrong: BTreeSet<u64>,
    /// Every refusal reason that the distributor has given.
    denied: BTreeSet<UnopenedReason>,
}

impl Group {
    /// When the client got the right key of a period, if it must still have that key at `now`.
    /// `latest` is the greatest wall time so far, in ms.
    fn held_key(&self, period: u64, (now, latest): (Now, u64)) -> Option<&Given> {
        let until = keys::opens_until(period);
        let is_right = latest <= until && !self.wrong.contains(&period);
        (self.given.get(&period)).filter(|given| is_right && !given.is_over(clocks(now), until))
    }
}

#[derive(Debug, Default)]
pub struct Trust {
    /// Keyed by source and publisher. An empty source means the realm's members.
    verdicts: BTreeMap<(String, NodeId), Verdicts>,
    /// Whether a reader has asked for `members`, and whether one has asked for `invited`.
    member_sources: [bool; 2],
    groups: [Group; PREFIXES.len()],
    /// Each publication's arrival times in µs, and whether every copy was read immediately.
    arrived: BTreeMap<PublicationHash, (Vec<u64>, bool)>,
    /// Publications that first arrived unsealed while sealing was required.
    banned: BTreeSet<PublicationHash>,
    /// Publications that arrived while no joined group covered their topic.
    uncovered: BTreeSet<PublicationHash>,
}

fn clocks(now: Now) -> Given {
    Given {
        mono_ms: now.mono.as_micros() / 1000,
        wall_ms: now.wall.as_millis(),
    }
}

/// Ends all open spans at `now`.
fn end(spans: &mut [Span], now: u64) {
    for span in spans {
        span[1] = span[1].min(now);
    }
}

impl Trust {
    pub fn arrives(&mut self, sent: &Sent, now: Now, at_once: bool) {
        let first = !self.arrived.contains_key(&sent.hash);
        let known = self.arrived.entry(sent.hash).or_insert((vec![], true));
        known.0.push(now.mono.as_micros());
        known.1 &= at_once;
        let covering = self.covering(sent.topic);
        if covering.is_none() {
            self.uncovered.insert(sent.hash);
        }
        let refused = covering.is_some_and(|group| self.requires(group));
        if first && refused && sent.seal.is_none() {
            self.banned.insert(sent.hash);
        }
    }

    /// The group with the longest prefix that covers `topic`.
    pub fn covering(&self, topic: &str) -> Option<usize> {
        let joined = (0..PREFIXES.len()).filter(|group| self.groups[*group].joined);
        let covering = joined.filter(|group| is_under(topic, *group));
        covering.max_by_key(|group| PREFIXES[*group].len())
    }

    /// The groups with which a reader may have tried to open a publication. `None` stands for an
    /// attempt without any.
    fn tried(&self, reader: &Reader, sent: &Sent) -> Vec<Option<usize>> {
        if reader.group.is_some() {
            return vec![reader.group];
        }
        let was_joined = |group: &usize| self.groups[*group].joined || self.groups[*group].was_left;
        let under = (0..PREFIXES.len()).filter(|group| is_under(sent.topic, *group));
        let none = self.uncovered.contains(&sent.hash).then_some(None);
        under.filter(was_joined).map(Some).chain(none).collect()
    }

    fn requires(&self, group: usize) -> bool {
        self.policy(group) == Some(SealPolicy::Required)
    }

    pub fn policy(&self, group: usize) -> Option<SealPolicy> {
        self.groups[group].policy
    }

    pub fn joins(&mut self, group: usize) {
        self.groups[group].joined = true;
    }

    pub fn leaves(&mut self, group: usize, now: Now) {
        let group = &mut self.groups[group];
        end(&mut group.required, now.mono.as_micros());
        group.given.clear();
        group.wrong.clear();
        (group.joined, group.was_left, group.policy) = (false, true, None);
        self.banned.clear();
    }

    /// Records an admission that lasts `millis`.
    pub fn admits(&mut self, of: &(String, NodeId), now: Now, millis: u64) {
        let (verdicts, now) = self.verdicts(of, now);
        verdicts.admitted.push([now, now + millis * 1000]);
    }

    pub fn refuses(&mut self, of: &(String, NodeId), now: Now, millis: u64) {
        let (verdicts, now) = self.verdicts(of, now);
        verdicts.refused.push([now, now + millis * 1000]);
    }

    /// Records that a reader has the source `members`, or else `invited`.
    pub fn reads_members(&mut self, is_invited: bool) {
        self.member_sources[usize::from(is_invited)] = true;
    }

    /// The client keeps separate verdicts for `members` and `invited`, but asks the same question.
    fn asks_twice(&self, of: &(String, NodeId)) -> bool {
        of.0.is_empty() && self.member_sources == [true; 2]
    }

    /// Ends earlier verdicts before a new one is recorded, unless it may concern the other source.
    fn verdicts(&mut self, of: &(String, NodeId), now: Now) -> (&mut Verdicts, u64) {
        let asks_twice = self.asks_twice(of);
        let (verdicts, now) = (
            self.verdicts.entry(of.clone()).or_default(),
            now.mono.as_micros(),
        );
        if !asks_twice {
            end(&mut verdicts.admitted, now);
            end(&mut verdicts.refused, now);
        }
        (verdicts, now)
    }

    /// Records an accepted answer with keys.
    pub fn gives(
        &mut self,
        group: usize,
        which: KeySelector,
        policy: SealPolicy,
        (period, following, fault): (u64, u64, Fault),
        now: Now,
    ) {
        if !keys::is_usable(which, period, following, fault, now.wall) {
            return;
        }
        let group = &mut self.groups[group];
        group.policy = group.policy.max(Some(policy));
        if group.policy == Some(SealPolicy::Required) {
            group.required.push([now.mono.as_micros(), u64::MAX]);
        }
        let now = clocks(now);
        for n in period..=period + following {
            if fault == Fault::Secret {
                group.wrong.insert(n);
            } else {
                let until = keys::opens_until(n);
                group.given.entry(n).or_insert(now).again(now, until);
            }
        }
    }

    /// Records a refusal of keys.
    pub fn denies(&mut self, group: usize, reason: UnopenedReason) {
        self.groups[group].denied.insert(reason);
    }

    /// Checks a delivered fact. `at_once` means that the driver drained it immediately.
    pub fn handed(&self, reader: &Reader, sent: &Sent, fact: &Delivery, now: Now, at_once: bool) {
        assert!(!self.banned.contains(&sent.hash), "it is in the clear");
        if let Some(source) = &reader.source {
            let of = (source.clone(), sent.publisher);
            assert!(
                self.may_speak(&of, &sent.hash, reader.is_patient),
                "its publisher was not admitted"
            );
        }
        assert_eq!(
            fact.seal_key_id(),
            sent.seal.map(|seal| keys::id_of(seal.period))
        );
        if let Some(seal) = sent.seal {
            assert!(seal.opens(), "it does not open");
            let tried = self.tried(reader, sent);
            assert!(tried.contains(&Some(seal.group)), "another group's");
            let given = self.groups[seal.group].given.get(&seal.period);
            let given = given.expect("its key was given");
            let over = given.is_over(clocks(now), keys::opens_until(seal.period));
            assert!(!at_once || !over, "its key is over");
        }
    }

    /// Whether the publisher was admitted on arrival or while the publication could wait. A patient
    /// reader waits through failed lookups, but not beyond a refusal.
    fn may_speak(&self, of: &(String, NodeId), hash: &PublicationHash, is_patient: bool) -> bool {
        let Some((times, at_once)) = self.arrived.get(hash) else {
            return true;
        };
        let Some(verdicts) = self.verdicts.get(of) else {
            return false;
        };
        let waits_until = |at: u64| {
            let starts = verdicts.refused.iter().map(|span| span[0]);
            let refused_at = starts
                .filter(|start| *start > at && !self.asks_twice(of))
                .min();
            match (at_once, is_patient) {
                (true, false) => at + LOOKUP_US,
                (true, true) => refused_at.unwrap_or(u64::MAX).max(at + LOOKUP_US),
                (false, _) => u64::MAX,
            }
        };
        let meets = |a: &Span, b: &Span| a[0] <= b[1] && b[0] <= a[1];
        let mut admitted = verdicts.admitted.iter();
        admitted.any(|span| times.iter().any(|at| meets(span, &[*at, waits_until(*at)])))
    }

    /// Checks the reason of an `Unopened` notice.
    pub fn unopened(
        &self,
        reader: &Reader,
        sent: &[&Sent],
        reason: UnopenedReason,
        held: Option<(Now, u64)>,
    ) {
        if sent.iter().any(|sent| self.may_lack_policy(sent, reason)) {
            return;
        }
        let seals = || sent.iter().filter_map(|sent| sent.seal);
        let explains = |tried: Option<usize>| {
            let Some(index) = tried else {
                return reason == UnopenedReason::NoGroup;
            };
            let group = &self.groups[index];
            match reason {
                _ if group.denied.contains(&reason) => true,
                UnopenedReason::NoGroup => group.was_left,
                UnopenedReason::TagInvalid => seals().any(|seal| {
                    !seal.opens() || seal.group != index || group.wrong.contains(&seal.period)
                }),
                _ => held.is_none_or(|held| {
                    seals().all(|seal| group.held_key(seal.period, held).is_none())
                }),
            }
        };
        let mut tried = sent.iter().flat_map(|sent| self.tried(reader, sent));
        assert!(tried.any(explains), "no group explains {reason}");
    }

    /// Whether `sent` is sealed, and the reader may have lacked a key that opens it, at some time
    /// since its arrival at `at` µs. `held` is as for [`unopened`](Self::unopened).
    pub fn may_stay_sealed(
        &self,
        reader: &Reader,
        (sent, at): (&Sent, u64),
        held: Option<(Now, u64)>,
    ) -> bool {
        sent.seal.is_some_and(|seal| {
            let group = &self.groups[seal.group];
            let is_served = self.tried(reader, sent) == [Some(seal.group)] && !group.was_left;
            let given = held.and_then(|held| group.held_key(seal.period, held));
            let has_key = given.is_some_and(|given| given.mono_ms <= at / 1000);
            !(is_served && group.denied.is_empty() && has_key && seal.opens())
        })
    }

    /// Whether `sent` is unsealed, and `reason` can have kept the client from its group's policy.
    fn may_lack_policy(&self, sent: &Sent, reason: UnopenedReason) -> bool {
        let under = (0..PREFIXES.len()).filter(|group| is_under(sent.topic, *group));
        let mut groups = under.map(|group| &self.groups[group]);
        sent.seal.is_none()
            && groups.any(|group| {
                group.denied.contains(&reason)
                    || reason == UnopenedReason::NoDistributor
                    || reason == UnopenedReason::NoGroup && group.was_left
            })
    }

    /// Returns whether a refused publisher, and whether a missing seal, can explain a missing
    /// publication.
    pub fn misses(&self, reader: &Reader, sent: &Sent, at: u64) -> [bool; 2] {
        let refused = reader.source.as_ref().is_some_and(|source| {
            let verdicts = self.verdicts.get(&(source.clone(), sent.publisher));
            verdicts.is_some_and(|verdicts| verdicts.refused.iter().any(|span| span[1] >= at))
        });
        let under = (0..PREFIXES.len()).filter(|group| is_under(sent.topic, *group));
        let mut spans = under.flat_map(|group| &self.groups[group].required);
        let clear = sent.seal.is_none() && spans.any(|span| span[1] >= at);
        [refused, clear]
    }

    /// Checks the key that the client used at wall time `at`.
    pub fn sealed(&self, group: usize, period: u64, at: u64) {
        let Group {
            given,
            wrong,
            was_left,
            ..
        } = &self.groups[group];
        let given = given.contains_key(&period) || wrong.contains(&period);
        assert!(given || *was_left, "it is sealed under a key nobody gave");
        assert!(keys::sealed_under(period).contains(&at), "not its time");
    }
}

/// Whether a group that a script can join covers the topic.
pub fn is_under_a_group(topic: &str) -> bool {
    (0..PREFIXES.len()).any(|group| is_under(topic, group))
}

fn is_under(topic: &str, group: usize) -> bool {
    let rest = topic.strip_prefix(PREFIXES[group]);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
