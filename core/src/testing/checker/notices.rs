//! Rule 8: a notice of loss reports a real loss that a fault explains, or has a cause that "Notices
//! without a loss" names.
//!
//! `streams` checks the notice `conflict`. `unproven` is not checked, because no journal shows tallies.

use alloc::format;
use alloc::vec::Vec;

use super::facts::{FactId, Item, Known};
use super::readers::Reader;
use super::{Checker, Moment, Violation, World};
use crate::code::{DropReason, GapReason, UnopenedReason};
use crate::collections::btree::BTreeSet;
use crate::{NodeId, Notice, SequenceId, Start, Subscribe, WallMs};

/// The longest life of a grant.
const GRANT_MS: u64 = 30 * 24 * 3600 * 1000;

pub(super) fn check(checker: &Checker) -> Vec<Violation> {
    let mut found = Vec::new();
    for reader in checker.readers.iter() {
        let Some(request) = &reader.request else {
            continue;
        };
        let mut causes = Causes {
            checker,
            reader,
            request,
            arrived: BTreeSet::new(),
        };
        for (at, item) in &reader.consumed {
            match item {
                Item::Fact { id, .. } => _ = causes.arrived.insert(*id),
                Item::Notice(notice) if notice.is_loss() && !causes.explain(*at, notice) => {
                    let text = format!("got a notice that nothing explains: {notice}");
                    let fact = unopened_fact(checker, notice).map(|it| &it.fact);
                    found.push(reader.violation(checker, (8, *at), fact, &text));
                }
                Item::Notice(_) => {}
            }
        }
    }
    found
}

/// The published fact that an `Unopened` names.
pub(super) fn unopened_fact<'a>(checker: &'a Checker, notice: &Notice) -> Option<&'a Known> {
    match notice {
        Notice::Unopened { of, seq, .. } => checker.facts.numbered(of, *seq, *seq).pop(),
        _ => None,
    }
}

/// Whether a node may lack a key. Cuts, delays and an absent distributor do not explain that for a
/// reader that waits for its keys.
pub(super) fn may_lack_key(
    world: &World,
    (node, request): (NodeId, &Subscribe),
    fact: Option<&Known>,
    reason: UnopenedReason,
    date: WallMs,
) -> bool {
    let is_member = (world.invited(node))
        .is_some_and(|start| date < start.saturating_add(GRANT_MS))
        && world.revoked(node).is_none_or(|end| date < end);
    let since = fact.and_then(|it| it.published).map_or(date, |at| at.date);
    match reason {
        _ if !is_member => true,
        UnopenedReason::TagInvalid => false,
        UnopenedReason::NoGroup => !request.is_reading && request.group.is_none(),
        _ if world.had_wrong_clock(since, date) => true,
        _ => !request.is_reading && world.had_outage(since, date),
    }
}

struct Causes<'a> {
    checker: &'a Checker,
    reader: &'a Reader,
    request: &'a Subscribe,
    /// The facts that this run has had so far.
    arrived: BTreeSet<FactId>,
}

impl Causes<'_> {
    fn explain(&self, at: Moment, notice: &Notice) -> bool {
        let world = &self.checker.world;
        match notice {
            Notice::Skipped { of, first, last } => self.explain_skipped(at, of, *first, *last),
            Notice::Gap {
                reason: GapReason::StationSkipped,
                ..
            } if !world.is_kept(self.request.realm) => self.lacks(at, &|_| true),
            // "Notices without a loss": the reader's position was stored for other topics.
            Notice::Gap { from, .. } if from.as_millis() == 0 && self.request.starts_with_gap => {
                true
            }
            Notice::Gap { from, .. } => {
                // A clock that was ahead can have dated the start of the window.
                let ahead = world.clock_errors(None, at.date).1.unsigned_abs();
                self.asks_for_too_much(at) || self.may_lose(from.saturating_sub(ahead), at)
            }
            Notice::Unopened { reason, .. } => {
                let (node, fact) = (
                    self.reader.node(self.checker),
                    unopened_fact(self.checker, notice),
                );
                may_lack_key(world, (node, self.request), fact, *reason, at.date)
            }
            Notice::Dropped { reason, .. } => self.explain_dropped(at, *reason),
            // The reader has reached a limit.
            Notice::Lagged { .. } | Notice::Resynced { .. } => self.lacks(at, &|_| true),
            _ => true,
        }
    }

    /// Each skipped number must belong to a fact that had not arrived, for some reason.
    fn explain_skipped(&self, at: Moment, of: &SequenceId, first: u64, last: u64) -> bool {
        let world = &self.checker.world;
        let named = self.checker.facts.numbered(of, first, last);
        let is_explained = |known: &&Known| {
            let Some(published) = known.published else {
                return false;
            };
            // "Notices without a loss": a subscriber learns of a number from before its start.
            let is_early = (self.reader.accepted).is_none_or(|start| !start.precedes(published));
            !self.arrived.contains(&known.id)
                && (known.accepted.is_none()
                    || is_early && (world.is_mesh() || !self.has_position())
                    || !world.must_admit(self.request, &known.fact, at.date)
                    || self.was_filtered_out(known)
                    || self.may_lose(published.date, at)
                    || self.has_reported_limit(at))
        };
        world.is_station(of.publisher)
            || named.len() as u64 > last.saturating_sub(first) && named.iter().all(is_explained)
    }

    /// Whether an earlier run had a filter that excluded this fact.
    fn was_filtered_out(&self, known: &Known) -> bool {
        let ancestors = self.checker.readers.ancestors(self.reader);
        let mut requests = ancestors.iter().flat_map(|(it, _)| &it.request);
        requests.any(|request| !World::may_want(request, &known.fact))
    }

    fn has_position(&self) -> bool {
        self.request.has_saved_stations()
    }

    /// "Notices without a loss": one publication can be reported twice.
    fn has_reported_limit(&self, at: Moment) -> bool {
        self.reader.notices().any(|(when, notice)| match notice {
            Notice::Dropped { .. } | Notice::Lagged { .. } => true,
            Notice::Gap { .. } => when.date <= at.date,
            _ => false,
        })
    }

    fn explain_dropped(&self, at: Moment, reason: DropReason) -> bool {
        let world = &self.checker.world;
        match reason {
            DropReason::OutOfDate | DropReason::HoldExpired => {
                // A copy of a fact that has arrived can seem out of date too.
                world.had_wrong_clock(at.date, at.date)
                    || self.lacks(at, &|known| {
                        let since = known.published.map_or(at.date, |at| at.date);
                        known.fact.expiry() < at.clock || world.had_wrong_clock(since, at.date)
                    })
            }
            DropReason::Unanswered | DropReason::UndecidedSource => self.lacks(at, &|known| {
                world.had_outage(known.fact.date, at.date)
                    || !world.must_admit(self.request, &known.fact, at.date)
            }),
            DropReason::LastRefused => self.lacks(at, &|known| {
                !world.must_admit(self.request, &known.fact, at.date)
            }),
            // The reader has reached a limit.
            _ => self.lacks(at, &|_| true),
        }
    }

    /// Whether such a fact of the reader's filter was published, and has not arrived so far.
    fn lacks(&self, at: Moment, is_such: &dyn Fn(&Known) -> bool) -> bool {
        self.checker.facts.published().any(|(published, known)| {
            !at.precedes(published)
                && !self.arrived.contains(&known.id)
                && World::may_want(self.request, &known.fact)
                && is_such(known)
        })
    }

    /// history.md: if the station has already removed a part of what you asked for, you get a gap.
    /// That also holds for a position that no journal shows.
    fn asks_for_too_much(&self, at: Moment) -> bool {
        let world = &self.checker.world;
        match self.request.history {
            _ if self.has_position() => self.checker.readers.ancestors(self.reader).is_empty(),
            Some(Start::Time(time)) => !world.still_keeps(self.request.realm, time, at.date),
            _ => false,
        }
    }

    /// Whether a fault can have kept the reader from what was published since `since`.
    ///
    /// A single station replays what it still keeps, so no outage explains a loss there. Otherwise
    /// any outage does, for the reasons in "Late facts" and "Notices without a loss".
    fn may_lose(&self, since: WallMs, at: Moment) -> bool {
        let (world, realm) = (&self.checker.world, self.request.realm);
        let replays = self.request.history.is_some() && world.still_keeps(realm, since, at.date);
        // The time between two runs of a reader is an outage too.
        let was_away = self.has_position() || world.had_outage(since, at.date);
        let was_too_slow = world.is_kept(realm) && !world.still_keeps(realm, since, at.date);
        world.had_wrong_clock(since, at.date)
            || world.had_restore(at.date)
            || was_too_slow
            || was_away && (world.is_mesh() || !replays)
    }
}
