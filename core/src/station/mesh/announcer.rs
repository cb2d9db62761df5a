//! Tells one *peer*, another station of the mesh, which filters this station's subscribers want,
//! and tracks which of these claims the peer holds.
//!
//! A *claim* asks the peer to forward the publications that match a filter. Each link begins with
//! the full set, and then carries changes in `interest` frames with rising versions. At most
//! `WINDOW` frames are unacknowledged, and further changes are merged while they wait. The peer's
//! `interest_ack` says which claims it has accepted. Those that it has dropped at its limit are
//! repeated after `RETRY_INTERVAL`.
//!
//! A claim is *exposed* while a subscriber relies on it and the peer does not hold it. The peer
//! retains nothing for such a claim. The announcer therefore remembers when the exposure began, so
//! that the station can report that time as a *hole*, which subscribers see as a gap.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::base::time::{Duration, Instant, Now, soonest};
use crate::collections::btree::{BTreeMap, BTreeSet, LargeMap};
use crate::station::types::MIN_PEER_FRAME;
use crate::station::types::{ClaimOptions, Demand, FilterKey};
use crate::wire::{Frame, Interest, InterestAck, InterestEntries, InterestEntry, MAX_HEAD};
use crate::{call, topic};

/// The most unacknowledged `interest` frames.
const WINDOW: usize = 64;
/// The interval at which dropped claims are repeated.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
struct Claim {
    options: ClaimOptions,
    /// Whether the claim was sent on this link, so that its removal must be sent too.
    sent: bool,
    /// The versions at which the claim was created and last changed.
    created: u64,
    changed: u64,
    /// The version in which the peer last accepted the claim.
    accepted: Option<u64>,
}

/// The announcements on one link.
#[derive(Debug, Default)]
struct Session {
    /// The version of the last frame, or 0 at the start of a full set.
    base: u64,
    full_set_sent: bool,
    changed: BTreeSet<FilterKey>,
    removed: BTreeSet<FilterKey>,
    /// The version and the added claims of each unacknowledged frame.
    in_flight: VecDeque<(u64, Vec<FilterKey>)>,
    flush_at: Option<Instant>,
    retry_at: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct Announcer {
    claims: LargeMap<FilterKey, Claim>,
    /// The start of each exposure, and the same sorted by time.
    exposed: BTreeMap<FilterKey, Now>,
    by_age: BTreeSet<(Instant, FilterKey)>,
    version: u64,
    session: Option<Session>,
}

impl Announcer {
    /// Records a change to a claim, to be sent by `flush_at`. `None` removes the claim.
    pub(super) fn set(
        &mut self,
        key: &FilterKey,
        options: Option<ClaimOptions>,
        flush_at: Instant,
    ) {
        // Without a link, the next full set carries the change.
        let mut unused = Session::default();
        let session = self.session.as_mut().unwrap_or(&mut unused);
        session.flush_at.get_or_insert(flush_at);
        if let Some(options) = options {
            let claim = self.claims.entry(key.clone()).or_insert_with(|| Claim {
                sent: session.removed.remove(key),
                created: self.version,
                ..Claim::default()
            });
            (claim.options, claim.changed) = (options, self.version);
            session.changed.insert(key.clone());
        } else {
            session.changed.remove(key);
            if self.claims.remove(key).is_some_and(|claim| claim.sent) {
                session.removed.insert(key.clone());
            }
            self.end_exposure(key);
        }
    }

    /// Queues the full set.
    pub(super) fn open(&mut self, now: Instant) {
        self.claims
            .values_mut()
            .for_each(|claim| claim.sent = false);
        self.session = Some(Session {
            changed: self.claims.keys().cloned().collect(),
            flush_at: Some(now),
            ..Session::default()
        });
    }

    pub(super) fn close(&mut self) {
        self.session = None;
    }

    /// Records that the peer lost all claims at some time after `since`.
    pub(super) fn handle_forgotten(&mut self, since: Now) {
        let claims = self.claims.iter_mut();
        let lost = claims.filter_map(|(key, claim)| claim.accepted.take().map(|_| key.clone()));
        for key in lost.collect::<Vec<_>>() {
            self.rely_on(&key, since);
        }
    }

    /// Records that a subscriber expects the publications of a claim from `since` on.
    pub(super) fn rely_on(&mut self, key: &FilterKey, since: Now) {
        if self.is_missing(key) && !self.exposed.contains_key(key) {
            self.exposed.insert(key.clone(), since);
            self.by_age.insert((since.mono, key.clone()));
        }
    }

    /// Whether the peer holds no version of a claim.
    pub(super) fn is_missing(&self, key: &FilterKey) -> bool {
        self.claims
            .get(key)
            .is_some_and(|claim| claim.accepted.is_none())
    }

    fn end_exposure(&mut self, key: &FilterKey) -> Option<Now> {
        let since = self.exposed.remove(key)?;
        self.by_age.remove(&(since.mono, key.clone()));
        Some(since)
    }

    pub(super) fn oldest_exposure(&self) -> Option<Now> {
        self.exposed.get(&self.by_age.first()?.1).copied()
    }

    /// Restarts all exposures, because they have been reported up to `now`.
    pub(super) fn restart_exposures(&mut self, now: Now) {
        self.by_age.clear();
        for key in core::mem::take(&mut self.exposed).keys() {
            self.rely_on(key, now);
        }
    }

    /// Returns the claims that an `interest_ack` answers, each with the start of its hole if any.
    pub(super) fn handle_ack(
        &mut self,
        now: Now,
        horizon: Now,
        ack: &InterestAck<'_>,
    ) -> Vec<(FilterKey, Option<Now>)> {
        let mut answered = Vec::new();
        for (index, key) in self
            .take_in_flight(now.mono, ack)
            .into_iter()
            .flatten()
            .enumerate()
        {
            // The claim may have been removed and created again since that frame.
            let claim = self.claims.get_mut(&key);
            let Some(claim) = claim.filter(|claim| claim.created < ack.to_version) else {
                continue;
            };
            let accepted = ack.accepts(index).then_some(ack.to_version);
            // `rely_on` acts only on a claim that the peer has dropped. If the peer held it before,
            // its hole starts at the horizon. After a hole, a dropped claim is exposed again.
            if core::mem::replace(&mut claim.accepted, accepted).is_some() {
                self.rely_on(&key, horizon);
            }
            let hole = self.end_exposure(&key);
            if hole.is_some() {
                self.rely_on(&key, now);
            }
            answered.push((key, hole));
        }
        answered
    }

    fn take_in_flight(&mut self, now: Instant, ack: &InterestAck<'_>) -> Option<Vec<FilterKey>> {
        let session = self.session.as_mut()?;
        session
            .in_flight
            .front()
            .filter(|(version, _)| *version == ack.to_version)?;
        if session.in_flight.len() == WINDOW {
            session.flush_at = Some(now);
        }
        let (_, keys) = session.in_flight.pop_front()?;
        if !(0..keys.len()).all(|index| ack.accepts(index)) {
            session
                .retry_at
                .get_or_insert_with(|| now.saturating_add(RETRY_INTERVAL));
        }
        Some(keys)
    }

    /// Whether the peer has accepted the current state of a claim.
    pub(super) fn is_confirmed(&self, key: &FilterKey) -> bool {
        self.claims
            .get(key)
            .is_some_and(|claim| claim.accepted > Some(claim.changed))
    }

    pub(super) fn needs_single(&self, key: &FilterKey) -> bool {
        self.claims
            .get(key)
            .is_some_and(|claim| claim.options.single)
    }

    /// Whether a claim is for the requests to a target of calls that has unsubscribed.
    pub(super) fn is_closed_mailbox(&self, key: &FilterKey) -> bool {
        let is_idle = |claim: &Claim| claim.options.demand == Demand::Idle;
        self.claims.get(key).is_some_and(is_idle) && call::target(&key.1).is_some()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let session = self.session.as_ref()?;
        soonest(session.flush_at, session.retry_at)
    }

    /// Sends the changes that are due, as far as the window allows.
    ///
    /// Only a peer that has `batches` learns which claims need single signatures, and only one that
    /// `knows_workers` learns which have a worker.
    pub(super) fn flush(
        &mut self,
        now: Instant,
        (batches, knows_workers): (bool, bool),
        mut send: impl FnMut(&Frame<'_>),
    ) {
        let due = self.poll_timeout().is_some_and(|at| at <= now);
        let Some(session) = self.session.as_mut().filter(|_| due) else {
            return;
        };
        session.flush_at = None;
        if session.retry_at.take_if(|at| *at <= now).is_some() {
            let missing = self
                .claims
                .iter()
                .filter(|(_, claim)| claim.accepted.is_none());
            session.changed.extend(missing.map(|(key, _)| key.clone()));
        }
        while session.in_flight.len() < WINDOW {
            let mut room = MIN_PEER_FRAME as usize - MAX_HEAD;
            let form = |key: &FilterKey| {
                let options = self.claims.get(key).map(|claim| claim.options);
                let ClaimOptions { demand, single } = options.unwrap_or_default();
                (batches && single, knows_workers && demand == Demand::Worker)
            };
            let removed = take_fitting(&mut session.removed, &mut room);
            // The frame's type states the options of all entries that it adds.
            let (single, worker) = session.changed.first().map(form).unwrap_or_default();
            let fitting = take_fitting(&mut session.changed, &mut room).into_iter();
            let (added, others): (Vec<_>, _) =
                fitting.partition(|key| form(key) == (single, worker));
            session.changed.extend(others);
            // One frame without entries ends the full set.
            let empty = removed.is_empty() && added.is_empty();
            if empty && core::mem::replace(&mut session.full_set_sent, true) {
                break;
            }
            let mut idle = Vec::new();
            for key in &added {
                if let Some(claim) = self.claims.get_mut(key) {
                    claim.sent = true;
                    idle.extend((claim.options.demand == Demand::Idle).then(|| entry(key)));
                }
            }
            self.version += 1;
            let frame = if single {
                Frame::InterestSingle
            } else {
                Frame::Interest
            };
            send(&frame(Interest {
                add: InterestEntries::lend(&added.iter().map(entry).collect::<Vec<_>>()),
                remove: InterestEntries::lend(&removed.iter().map(entry).collect::<Vec<_>>()),
                to_version: self.version,
                from_version: core::mem::replace(&mut session.base, self.version),
                worker,
            }));
            if !idle.is_empty() {
                send(&Frame::InterestIdle(InterestEntries::lend(&idle)));
            }
            session.in_flight.push_back((self.version, added));
        }
    }

    pub(super) fn keys(&self) -> impl ExactSizeIterator<Item = &FilterKey> {
        self.claims.keys()
    }

    pub(super) fn memory(&self) -> usize {
        let queued = self.session.as_ref().map_or(0, |session| {
            let in_flight: usize = session.in_flight.iter().map(|(_, keys)| keys.len()).sum();
            session.changed.len() + session.removed.len() + in_flight
        });
        let names: usize = self.keys().map(|(_, filter)| filter.len()).sum();
        names + (2 * self.claims.len() + 2 * self.exposed.len() + queued) * 96
    }
}

fn entry((realm, filter): &FilterKey) -> InterestEntry<'_> {
    match topic::has_wildcard(filter) {
        true => InterestEntry::Filter {
            realm: *realm,
            filter,
        },
        false => InterestEntry::of_topic(*realm, filter),
    }
}

/// Takes keys while their entries fit into `room` bytes.
fn take_fitting(keys: &mut BTreeSet<FilterKey>, room: &mut usize) -> Vec<FilterKey> {
    let mut taken = Vec::new();
    while let Some(key) = keys.first()
        && let Some(left) = room.checked_sub(entry(key).encoded_len())
    {
        *room = left;
        taken.extend(keys.pop_first());
    }
    taken
}
