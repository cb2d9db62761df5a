//! Rule 6: once all has settled, each fact that is owed has arrived, or a notice covers it.
//!
//! Only a reader that still runs is owed facts. What its earlier runs have consumed counts too.

use alloc::format;
use alloc::vec::Vec;

use super::facts::{FactId, Item, Known};
use super::readers::{Reader, named_numbers, unnamed_count};
use super::{Checker, Moment, Violation, World};
use crate::collections::btree::BTreeSet;
use crate::{Mode, Notice, Start, Subscribe, WallMs};

pub(super) fn check(checker: &Checker, date: WallMs) -> Vec<Violation> {
    let mut found = Vec::new();
    for reader in checker.readers.iter() {
        let run = &checker.runs[reader.run.0];
        // A reader that is refused has been told so.
        let is_served = !reader.is_refused && checker.world.revoked(run.node).is_none();
        if let Some(request) = &reader.request
            && !(run.is_stopped || reader.has_ended)
        {
            let account = Account::new(checker, reader, request, date);
            account.check_driver(&mut found);
            if is_served && request.until.is_none() {
                account.check_owed(&mut found);
            }
        }
    }
    found
}

struct Account<'a> {
    checker: &'a Checker,
    reader: &'a Reader,
    request: &'a Subscribe,
    date: WallMs,
    lineage: Vec<&'a Reader>,
    arrived: BTreeSet<FactId>,
    notices: Vec<&'a Notice>,
}

impl<'a> Account<'a> {
    fn new(checker: &'a Checker, reader: &'a Reader, request: &'a Subscribe, date: WallMs) -> Self {
        let lineage = checker.readers.lineage(reader);
        let (mut arrived, mut notices) = (BTreeSet::new(), Vec::new());
        for (_, item) in lineage.iter().flat_map(|it| &it.consumed) {
            match item {
                Item::Fact { id, .. } => _ = arrived.insert(*id),
                Item::Notice(notice) if notice.is_loss() => notices.push(&**notice),
                Item::Notice(_) => {}
            }
        }
        Self {
            checker,
            reader,
            request,
            date,
            lineage,
            arrived,
            notices,
        }
    }

    /// A fact that the node has returned has no excuse.
    fn check_driver(&self, found: &mut Vec<Violation>) {
        for (at, item) in &self.reader.returned {
            if let Item::Fact { id, .. } = item
                && !self.arrived.contains(id)
            {
                found.push(self.violation(*at, &self.checker.facts[*id]));
            }
        }
    }

    fn check_owed(&self, found: &mut Vec<Violation>) {
        let counts = self.notices.iter().map(|notice| unnamed_count(notice));
        let mut unnamed = counts.fold(0, u64::saturating_add);
        for (published, known) in self.checker.facts.published() {
            // "What the promise leaves out": no station has accepted it.
            let Some(accepted) = known.accepted else {
                continue;
            };
            let is_missing = !self.arrived.contains(&known.id)
                && self.is_owed(published, known)
                && !(self.notices.iter()).any(|it| self.covers(it, known, published, accepted));
            match unnamed {
                _ if !is_missing => {}
                0 => found.push(self.violation(accepted, known)),
                _ => unnamed -= 1,
            }
        }
    }

    /// The exceptions are those of "What the promise leaves out".
    fn is_owed(&self, published: Moment, known: &Known) -> bool {
        let (world, fact) = (&self.checker.world, &known.fact);
        let node = self.reader.node(self.checker);
        let ahead = world.clock_errors(Some(node), self.date).1.unsigned_abs();
        let is_replaced =
            || self.request.mode == Mode::LatestOnly && self.checker.facts.onwards(fact).len() > 1;
        World::may_want(self.request, fact)
            && fact.is_numbered()
            && self.is_after_start(published, known)
            && world.must_admit(self.request, fact, self.date)
            && !fact.has_outlived_ttl(self.date.saturating_add(ahead))
            && !world.may_have_undone(known, self.date)
            && !is_replaced()
    }

    /// Whether a fact was published after the subscription began, or belongs to its history.
    fn is_after_start(&self, published: Moment, known: &Known) -> bool {
        let world = &self.checker.world;
        let first = self
            .lineage
            .iter()
            .find_map(|it| it.accepted.zip(it.request.as_ref()));
        let Some((start, request)) = first else {
            return false;
        };
        let is_asked_for = match request.history {
            _ if request.has_saved_stations() => false,
            Some(Start::Oldest) => true,
            // A station compares that time with its own clock.
            Some(Start::Time(time)) => {
                let behind = world.clock_errors(None, start.date).0.unsigned_abs();
                time <= published.date.saturating_sub(behind)
            }
            _ => return start.precedes(published),
        };
        match is_asked_for {
            true => world.still_keeps(known.fact.realm, published.date, start.date),
            false => request.has_saved_stations() && start.precedes(published),
        }
    }

    /// Whether a notice covers a fact's number, or the time at which a station accepted it.
    fn covers(&self, notice: &Notice, known: &Known, published: Moment, accepted: Moment) -> bool {
        let fact = &known.fact;
        match notice {
            Notice::Gap { from, to, .. } => {
                // The window is in the time of the reader's clock, or of a station's.
                let (behind, ahead) = self.checker.world.clock_errors(None, self.date);
                *from <= accepted.date.saturating_add(ahead.unsigned_abs())
                    && published.date.saturating_sub(behind.unsigned_abs()) <= *to
            }
            Notice::Conflict {
                of, first, last, ..
            } => *of == fact.of && (*first..=*last).contains(&fact.seq),
            Notice::Resynced { of } => *of == fact.of && self.precedes_arrival(known),
            _ => named_numbers(notice).is_some_and(|(of, first, last)| {
                *of == fact.of && (first..=last).contains(&fact.seq)
            }),
        }
    }

    /// Whether a later number of the same sequence has arrived.
    fn precedes_arrival(&self, known: &Known) -> bool {
        let later = (self.checker.facts).numbered(&known.fact.of, known.fact.seq, u64::MAX);
        later.iter().any(|it| self.arrived.contains(&it.id))
    }

    fn violation(&self, at: Moment, known: &Known) -> Violation {
        let is_lacking = |item: &Item| match (item, known.published.zip(known.accepted)) {
            (Item::Fact { id, .. }, _) => *id == known.id,
            (Item::Notice(notice), Some((published, accepted))) => {
                self.covers(notice, known, published, accepted)
            }
            (Item::Notice(_), None) => false,
        };
        let mut blames = self
            .lineage
            .iter()
            .map(|it| it.blame(self.checker, &is_lacking));
        let blame = blames.rfind(|it| !it.is_empty()).unwrap_or_default();
        let fact = self.checker.describe(&known.fact);
        let text = format!("was owed {fact}, but got neither that nor a notice for it{blame}");
        (self.reader).violation(self.checker, (6, at), Some(&known.fact), &text)
    }
}
