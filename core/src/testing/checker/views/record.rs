//! What each view has shown: the changes that its application has taken, and its values over time.
//!
//! A journal has a copy of the values after each update. The record compares that copy with the
//! changes at once, and keeps only a few of the copies.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::reports::Reports;
use crate::collections::btree::BTreeMap;
use crate::journal::{Fact, Run, ViewState};
use crate::latest::{Change, ViewId};
use crate::testing::checker::Moment;
use crate::testing::checker::facts::{FactId, Facts};
use crate::{Notice, Subscribe};

/// The least time between two copies that the record keeps.
const SPACING_MS: u64 = 10_000;
/// A view looks for expired values at whole seconds.
const EXPIRY_STEP_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(in crate::testing::checker) struct Views(Vec<View>);

#[derive(Debug)]
pub(in crate::testing::checker) struct View {
    pub(super) run: Run,
    pub(super) id: ViewId,
    pub(super) request: Subscribe,
    pub(super) opened: Moment,
    pub(super) changes: Vec<(Moment, Taken)>,
    /// What the changes add up to.
    shown: BTreeMap<String, FactId>,
    pub(super) periods: Vec<Period>,
    pub(super) reports: Reports,
    /// The first value that was wrong whatever the stations had, and the words that precede it in
    /// a message.
    pub(super) mismatch: Option<(Moment, Fact, &'static str)>,
}

/// A change that the application has taken.
#[derive(Debug)]
pub(super) enum Taken {
    /// A value, and the losses that can explain it.
    Set(FactId, Vec<Notice>),
    /// A topic, and the losses that can explain its removal.
    Removed(String, Vec<Notice>),
    Loss(Box<Notice>),
}

/// The moments at which a view was live with the same contents.
#[derive(Debug)]
pub(super) struct Period {
    pub(super) values: Vec<Fact>,
    /// What it had reported since its last load began.
    pub(super) losses: Vec<Notice>,
    pub(super) seen: Vec<Moment>,
}

impl Views {
    pub(super) fn iter(&self) -> impl Iterator<Item = &View> {
        self.0.iter()
    }

    pub(in crate::testing::checker) fn open(
        &mut self,
        run: Run,
        id: ViewId,
        at: Moment,
        request: Subscribe,
    ) {
        self.0.push(View {
            run,
            id,
            request,
            opened: at,
            changes: Vec::new(),
            shown: BTreeMap::new(),
            periods: Vec::new(),
            reports: Reports::default(),
            mismatch: None,
        });
    }

    pub(in crate::testing::checker) fn update(
        &mut self,
        run: Run,
        id: ViewId,
        change: impl FnOnce(&mut View),
    ) {
        if let Some(view) = self.0.iter_mut().rfind(|it| (it.run, it.id) == (run, id)) {
            change(view);
        }
    }

    pub(in crate::testing::checker) fn has_changes(&self) -> bool {
        self.0.iter().any(|view| !view.changes.is_empty())
    }
}

impl View {
    pub(in crate::testing::checker) fn begin_load(&mut self, waiting: Vec<Notice>) {
        self.reports.begin_load(waiting);
    }

    pub(in crate::testing::checker) fn change(
        &mut self,
        at: Moment,
        change: Change,
        facts: &mut Facts,
    ) {
        let taken = match change {
            Change::Set(fact) => {
                let id = facts.add(Fact::of(&fact));
                self.shown.insert(fact.topic().into(), id);
                Taken::Set(id, self.reports.of_change(fact.topic()))
            }
            Change::Removed(topic) => {
                self.shown.remove(&topic);
                let losses = self.reports.of_change(&topic);
                Taken::Removed(topic, losses)
            }
            Change::Loss(notice) => {
                self.reports.handle_taken(&notice);
                Taken::Loss(notice)
            }
            Change::Status(_) => return,
        };
        self.changes.push((at, taken));
    }

    /// Learns the contents after an update, in which the view has run its timers.
    pub(in crate::testing::checker) fn handle_update(
        &mut self,
        at: Moment,
        state: ViewState,
        facts: &Facts,
    ) {
        let clock = state.clock.saturating_sub(EXPIRY_STEP_MS);
        let expired = state.values.iter().find(|it| it.has_outlived_ttl(clock));
        self.report(at, expired, "still has the expired");
        if !state.has_changes {
            self.handle_drained(at, &state, facts);
        }
        let last = self.periods.last().and_then(|it| it.seen.last());
        if !state.is_live || last.is_some_and(|it| at.date < it.date.saturating_add(SPACING_MS)) {
            return;
        }
        let (losses, values) = (self.reports.of_load(&state), state.values);
        let is_same = |it: &&mut Period| it.values == values && it.losses == losses;
        match self.periods.last_mut().filter(is_same) {
            Some(period) => period.seen.push(at),
            None => self.periods.push(Period {
                values,
                losses,
                seen: alloc::vec![at],
            }),
        }
    }

    /// Checks that the changes add up to the values, at a moment when no change waits.
    pub(in crate::testing::checker) fn handle_drained(
        &mut self,
        at: Moment,
        state: &ViewState,
        facts: &Facts,
    ) {
        self.reports.handle_drained();
        let shown = |topic: &str| self.shown.get(topic).map(|id| &facts[*id].fact);
        let hidden = (state.values.iter()).find(|it| shown(&it.of.topic) != Some(it));
        let has_value =
            |topic| (state.values.binary_search_by_key(&topic, |it| &it.of.topic)).is_ok();
        let gone = self.shown.iter().find(|(topic, _)| !has_value(*topic));
        let gone = gone.map(|(_, id)| &facts[*id].fact);
        self.report(at, hidden, "has given no change for its value,");
        self.report(at, gone, "has given no change for the removal of");
    }

    fn report(&mut self, at: Moment, fact: Option<&Fact>, text: &'static str) {
        if self.mismatch.is_none() {
            self.mismatch = fact.map(|fact| (at, fact.clone(), text));
        }
    }
}
