//! Rule 7: a settled view shows the last write, and removes a value only for a reason that "Current
//! values" in `clients.md` names. Its values are judged at the end, and in each calm period before.
//!
//! The checker does not see a station's log. It accepts each write that the station may have stored
//! last, so it cannot tell which of two concurrent writes is right.

mod record;
mod reports;

use alloc::format;
use alloc::vec::Vec;

pub(super) use self::record::Views;
use self::record::{Taken, View};
use super::facts::Known;
use super::notices::{may_lack_key, unopened_fact};
use super::refusals::check_source;
use super::{Checker, OVERDUE_MS, SKEW_MS, State, Violation, World};
use crate::code::{DropReason, GapReason};
use crate::collections::btree::BTreeMap;
use crate::journal::Fact;
use crate::{NodeId, Notice, Sources, Subscribe, WallMs};

/// Without a fault, every station of a mesh has a write this long after one has accepted it.
const SPREAD_MS: u64 = 1_000;

/// Checks each change that an application has taken, and the values of each calm period.
pub(super) fn check_changes(checker: &Checker) -> Vec<Violation> {
    let mut found = Vec::new();
    for view in checker.views.iter() {
        let mut judge = Judge::new(checker, view);
        if let Some((at, fact, text)) = &view.mismatch {
            let text = format!("{text} {}", checker.describe(fact));
            judge.date = at.date;
            found.push(judge.violation(7, at.date, Some(fact), &text));
        }
        let mut shown: BTreeMap<&str, &Known> = BTreeMap::new();
        for (at, change) in &view.changes {
            (judge.date, judge.clock) = (at.date, at.clock);
            match change {
                Taken::Set(id, losses) => {
                    judge.losses = losses;
                    let known = &checker.facts[*id];
                    found.extend(judge.check_origin(&known.fact));
                    let reader = (view.run, &view.request);
                    if let Some(text) =
                        check_source(checker, reader, Some(view.opened), &known.fact)
                    {
                        found.push(judge.violation(10, at.date, Some(&known.fact), &text));
                    }
                    if let Some(before) = shown.insert(&known.fact.of.topic, known) {
                        found.extend(judge.check_step_back(before, known));
                    }
                }
                Taken::Removed(topic, losses) => {
                    judge.losses = losses;
                    found.extend(judge.check_removal(topic, shown.remove(&**topic)));
                }
                Taken::Loss(notice) => found.extend(judge.check_loss(notice)),
            }
        }
        check_calm_periods(judge, view, &mut found);
    }
    found
}

/// Judges the values that a view has had at the last calm moment before a change or a fault.
fn check_calm_periods<'a>(mut judge: Judge<'a>, view: &'a View, found: &mut Vec<Violation>) {
    let world = &judge.checker.world;
    let is_calm = |date: WallMs| !world.had_fault(date.saturating_sub(OVERDUE_MS), date);
    for period in &view.periods {
        for (index, at) in period.seen.iter().enumerate() {
            let next = period.seen.get(index + 1);
            if is_calm(at.date) && !next.is_some_and(|next| is_calm(next.date)) {
                (judge.date, judge.clock) = (at.date, at.clock);
                judge.due = at.date.saturating_sub(OVERDUE_MS);
                judge.losses = &period.losses;
                let before = found.len();
                judge.check_state(&period.values, found);
                // The next periods would mostly repeat it.
                if found.len() > before {
                    return;
                }
            }
        }
    }
}

/// Checks the values of the views that are live.
pub(super) fn check_values(checker: &Checker, date: WallMs, states: &[State]) -> Vec<Violation> {
    let mut found = Vec::new();
    for view in checker.views.iter() {
        let of_run = states.iter().filter(|it| it.run == view.run);
        if let Some(state) = of_run.flat_map(|it| &it.views).find(|it| it.id == view.id) {
            let losses = view.reports.of_load(state);
            let mut judge = Judge::new(checker, view);
            (judge.date, judge.clock, judge.losses) = (date, state.clock, &losses);
            judge.check_state(&state.values, &mut found);
        }
    }
    found
}

/// Judges one view at one time.
struct Judge<'a> {
    checker: &'a Checker,
    node: NodeId,
    request: &'a Subscribe,
    /// The publications on each topic of the filter, from any publisher.
    writes: BTreeMap<&'a str, Vec<&'a Known>>,
    /// The reported losses that count at this time. See `reports`.
    losses: &'a [Notice],
    date: WallMs,
    clock: WallMs,
    /// The view must have the writes that were accepted by this time.
    due: WallMs,
}

impl<'a> Judge<'a> {
    fn new(checker: &'a Checker, view: &'a View) -> Self {
        let request = &view.request;
        let anybody = Subscribe::new(request.realm, &request.filter, Sources::Open);
        let mut writes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (_, known) in checker.facts.published() {
            if World::may_want(&anybody, &known.fact) && !known.fact.is_anycast {
                writes.entry(&*known.fact.of.topic).or_default().push(known);
            }
        }
        Self {
            checker,
            node: checker.runs[view.run.0].node,
            request,
            writes,
            losses: &[],
            date: WallMs::new(0),
            clock: WallMs::new(0),
            due: WallMs::new(u64::MAX),
        }
    }

    fn writes(&self, topic: &str) -> &[&'a Known] {
        self.writes.get(topic).map_or(&[], |writes| writes)
    }

    fn check_state(&self, values: &[Fact], found: &mut Vec<Violation>) {
        let world = &self.checker.world;
        // "What the promise assumes": clocks agree within five minutes.
        let is_clock_wrong = self.clock.since(self.date).unsigned_abs() > SKEW_MS;
        if is_clock_wrong || world.revoked(self.node).is_some_and(|at| at <= self.date) {
            return;
        }
        found.extend(values.iter().filter_map(|it| self.check_origin(it)));
        let is_past = |write: &&Known| write.published.is_some_and(|at| at.date <= self.date);
        for (topic, writes) in &self.writes {
            let writes = &Vec::from_iter(writes.iter().copied().filter(is_past));
            let value = values.iter().find(|it| it.of.topic == *topic);
            found.extend(match value {
                Some(value) => self.check_value(value, writes),
                None => self.check_absence(topic, writes),
            });
        }
    }

    /// Rule 1.
    fn check_origin(&self, fact: &Fact) -> Option<Violation> {
        let is_sent = (self.writes(&fact.of.topic).iter()).any(|it| it.is(fact))
            || self.checker.world.is_station(fact.of.publisher);
        (!is_sent || !World::may_want(self.request, fact)).then(|| {
            let value = self.checker.describe(fact);
            let text = format!("has {value}, which is not published or not wanted");
            self.violation(1, self.date, Some(fact), &text)
        })
    }

    fn check_value(&self, value: &Fact, writes: &[&Known]) -> Option<Violation> {
        let shown = writes.iter().find(|it| it.is(value))?;
        let name = self.checker.describe(value);
        if value.is_null() || value.has_outlived_ttl(self.clock.saturating_sub(SKEW_MS)) {
            let text = format!("still has {name}, which is null or has expired");
            return Some(self.violation(7, value.date, Some(value), &text));
        }
        if self.has_reported_limit() {
            return None;
        }
        let is_owed = |it: &&&Known| self.replaces(it, shown) && !self.is_hidden(it, writes);
        let newer = writes.iter().find(is_owed)?;
        let text = format!(
            "has {name} in place of {}",
            self.checker.describe(&newer.fact)
        );
        Some(self.violation(7, newer.accepted?.date, Some(&newer.fact), &text))
    }

    fn check_absence(&self, topic: &str, writes: &[&Known]) -> Option<Violation> {
        let may_be_last = |write: &Known| !writes.iter().rev().any(|it| self.replaces(it, write));
        let may_be_uncopied = |write: &Known| !self.checker.world.is_everywhere(write, self.date);
        let newest = writes.iter().rfind(|it| self.is_due(it))?;
        let is_explained = self.has_reported(topic)
            || (writes.iter())
                .any(|it| (self.leaves_no_value(it) || may_be_uncopied(it)) && may_be_last(it));
        let text = format!("lacks {}", self.checker.describe(&newest.fact));
        (!is_explained).then_some(self.violation(
            7,
            newest.accepted?.date,
            Some(&newest.fact),
            &text,
        ))
    }

    /// `shown` is unknown if the application has only read the value from the view.
    fn check_removal(&self, topic: &str, shown: Option<&Known>) -> Option<Violation> {
        let explains = |write: &&Known| {
            write.published.is_some_and(|at| at.date <= self.date)
                && self.leaves_no_value(write)
                && shown.is_none_or(|shown| !self.replaces(shown, write))
        };
        let is_explained = self.has_reported(topic)
            || self.has_reported_move(topic, shown)
            || self.writes(topic).iter().any(explains);
        let text = format!("has removed the value of {topic:?} without a reason");
        (!is_explained).then(|| self.violation(7, self.date, shown.map(|it| &it.fact), &text))
    }

    /// "Current values": a view reports a loss if a value goes back.
    fn check_step_back(&self, before: &Known, value: &Known) -> Option<Violation> {
        let world = &self.checker.world;
        let (published, accepted) = value.published.zip(value.accepted)?;
        // Every station had `value` first, and orders the two in that way by their dates too.
        let spread = accepted.date.saturating_add(SPREAD_MS);
        let is_older = spread <= before.published?.date
            && value.fact.date < before.fact.date
            && !world.had_fault(published.date, spread);
        let is_explained = self.has_reported_limit()
            || self.has_reported_gap(before)
            || world.may_have_undone(before, self.date)
            || !world.is_everywhere(before, self.date);
        (is_older && !is_explained).then(|| {
            let [old, new] = [value, before].map(|it| self.checker.describe(&it.fact));
            let text = format!("has gone back from {new} to {old} without a gap");
            self.violation(7, self.date, Some(&before.fact), &text)
        })
    }

    /// Whether a station may lack a write that is dated at or after `from`.
    fn may_have_lost_value(&self, from: WallMs) -> bool {
        let world = &self.checker.world;
        self.writes.values().flatten().any(|write| {
            let published = write.published.map_or(write.fact.date, |at| at.date);
            from <= write.fact.date
                && (!world.still_keeps(write.fact.realm, published, self.date)
                    || world.may_have_undone(write, self.date)
                    || !world.is_everywhere(write, self.date))
        })
    }

    /// Rule 8, as far as keys and the log's age are concerned.
    fn check_loss(&self, notice: &Notice) -> Option<Violation> {
        if let Notice::Gap { from, reason, .. } = notice
            && *reason == GapReason::AgedOut
            && !self.may_have_lost_value(*from)
        {
            let text = format!("has reported a loss that nothing explains: {notice}");
            return Some(self.violation(8, self.date, None, &text));
        }
        let Notice::Unopened { reason, .. } = notice else {
            return None;
        };
        let (reader, known) = (
            (self.node, self.request),
            unopened_fact(self.checker, notice),
        );
        (!may_lack_key(&self.checker.world, reader, known, *reason, self.date)).then(|| {
            let fact = known.map(|it| &it.fact);
            let text = format!("has reported a loss that nothing explains: {notice}");
            self.violation(8, self.date, fact, &text)
        })
    }

    /// A view reports a loss if it cannot decrypt a value, or if it reaches a limit.
    fn has_reported(&self, topic: &str) -> bool {
        let names_topic =
            |it: &Notice| matches!(it, Notice::Unopened { of, .. } if of.topic == topic);
        self.has_reported_limit() || self.losses.iter().any(names_topic)
    }

    /// Whether a gap covers a value that another station of the mesh may not have copied yet.
    ///
    /// "Current values": a view reports a loss if a value goes back.
    fn has_reported_move(&self, topic: &str, shown: Option<&Known>) -> bool {
        let world = &self.checker.world;
        let is_covered = |write: &Known| {
            self.has_reported_gap(write) && world.had_outage_on_way(write, self.date)
        };
        world.is_mesh()
            && match shown {
                Some(shown) => is_covered(shown),
                None => self.writes(topic).iter().any(|it| is_covered(it)),
            }
    }

    fn has_reported_gap(&self, write: &Known) -> bool {
        let covers = |it: &Notice| {
            matches!(it, Notice::Gap { from, reason, .. }
                if *from <= write.fact.date && *reason != GapReason::AgedOut)
        };
        self.losses.iter().any(covers)
    }

    /// "Current values": after a loss at a limit, a topic can have an older value or none until the
    /// next load.
    fn has_reported_limit(&self) -> bool {
        use DropReason::{BytesFull, LanesFull};
        let is_limit = |it: &Notice| {
            matches!(
                it,
                Notice::Dropped {
                    reason: BytesFull | LanesFull,
                    ..
                }
            )
        };
        self.losses.iter().any(is_limit)
    }

    /// Whether the last load may have found a refused fact in place of `write`, and reported that.
    ///
    /// "Current values": if the sources refuse a fact's publisher, the topic keeps its value.
    fn is_hidden(&self, write: &Known, writes: &[&Known]) -> bool {
        let is_report = |it: &Notice| {
            matches!(
                it,
                Notice::Dropped {
                    reason: DropReason::LastRefused,
                    ..
                }
            )
        };
        let hides = |it: &&Known| {
            !self
                .checker
                .world
                .must_admit(self.request, &it.fact, self.date)
                && !self.replaces(write, it)
        };
        self.losses.iter().any(is_report) && writes.iter().any(hides)
    }

    /// Whether a topic may have no value if this is its last write. The write is null, has outlived
    /// its time to live, is refused, is from a revoked publisher, or has left the log.
    fn leaves_no_value(&self, write: &Known) -> bool {
        let (world, fact) = (&self.checker.world, &write.fact);
        let published = write.published.map_or(fact.date, |at| at.date);
        // The station leaves out a last value that has expired by its own clock.
        let hosts = world.stations_and(&[self.node]);
        let ahead = world.errors_between(&hosts, published, self.date).ahead;
        fact.is_null()
            || fact.has_outlived_ttl(self.date.saturating_add(ahead))
            || !world.must_admit(self.request, fact, self.date)
            || (world.revoked(fact.of.publisher)).is_some_and(|at| at <= self.date)
            || !world.still_keeps(fact.realm, published, self.date)
            || world.may_have_undone(write, self.date)
    }

    fn is_due(&self, write: &Known) -> bool {
        write.accepted.is_some_and(|at| at.date <= self.due)
    }

    /// Whether the view must prefer `new` to `old`.
    fn replaces(&self, new: &Known, old: &Known) -> bool {
        let world = &self.checker.world;
        let (Some(published), Some(accepted)) = (new.published, new.accepted) else {
            return false;
        };
        let is_stored_later = match (old.published, old.accepted) {
            // The stations of a mesh can disagree about writes that cross on their links.
            (Some(at), Some(_)) if world.is_mesh() && world.had_outage(at.date, accepted.date) => {
                false
            }
            (_, Some(at)) => at.precedes(published),
            (_, None) => false,
        };
        // WIRE.md: "Two runs of one key can overlap, so an entry of an older epoch still counts if
        // it follows its publisher's newest entry that counted", by its date. An outbox and the
        // calls that bypass it overlap in that way.
        let is_later = match (&old.fact, &new.fact) {
            (old, new) if old.of.publisher != new.of.publisher => is_stored_later,
            (old, new) if old.of.epoch == new.of.epoch => old.seq < new.seq,
            (old, new) if old.of.epoch < new.of.epoch => old.date <= new.date || is_stored_later,
            (old, new) => old.date < new.date && is_stored_later,
        };
        // A fact that the sources refuse leaves the value as it is.
        is_later
            && self.is_due(new)
            && world.must_admit(self.request, &new.fact, self.date)
            && !world.may_have_undone(new, self.date)
            && world.is_everywhere(new, self.date)
    }

    fn violation(&self, rule: u8, date: WallMs, fact: Option<&Fact>, text: &str) -> Violation {
        let (world, filter) = (&self.checker.world, &self.request.filter);
        let (time, name) = (world.time(self.date), world.name(self.node));
        Violation {
            rule,
            node: self.node,
            date,
            fact: fact.cloned(),
            text: format!("at {time}, the view of {filter:?} on {name} {text}"),
        }
    }
}
