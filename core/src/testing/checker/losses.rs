//! Rule 6: once all has settled, each fact that is owed has arrived, or a notice covers it.
//!
//! A fact is judged as of the time at which it became due, which `samples` tells. A reader that is
//! still served is owed every other fact by the time of the check. What its earlier runs have
//! consumed counts only as far as its position covers that.

use alloc::format;
use alloc::vec::Vec;

use super::counts::Counts;
use super::facts::{FactId, Item, Known};
use super::readers::{Reader, named_numbers};
use super::{Checker, Moment, OVERDUE_MS, Violation, World};
use crate::collections::btree::BTreeSet;
use crate::{Mode, Notice, SequenceId, Start, Subscribe, WallMs};

/// Checks the readers that still run.
pub(super) fn check(checker: &Checker, date: WallMs) -> Vec<Violation> {
    let mut found = Vec::new();
    for reader in checker.readers.iter() {
        if let Some(request) = reader.request.as_ref().filter(|_| reader.runs(checker)) {
            let account = Account::new(checker, reader, request, date);
            account.check_driver(&mut found);
            account.check_owed(&mut found);
        }
    }
    found
}

/// Checks what no later item can change: the readers that have stopped, and the first positions.
pub(super) fn check_past(checker: &Checker, date: WallMs) -> Vec<Violation> {
    let mut found = Vec::new();
    for reader in checker.readers.iter() {
        if let Some(request) = reader.request.as_ref().filter(|_| !reader.runs(checker)) {
            let mut account = Account::new(checker, reader, request, date);
            account.allow_for_end();
            account.check_owed(&mut found);
        }
        if let Some(at) = reader.accepted.filter(|_| reader.samples.is_unsaved) {
            let text = "was accepted, but its node did not ask to store a first position";
            found.push(reader.violation(checker, (6, at), None, text));
        }
    }
    found
}

struct Account<'a> {
    checker: &'a Checker,
    reader: &'a Reader,
    request: &'a Subscribe,
    date: WallMs,
    /// Whether it runs, and no station has told it that it is refused.
    is_served: bool,
    lineage: Vec<&'a Reader>,
    arrived: BTreeSet<FactId>,
    notices: Vec<(Moment, &'a Notice)>,
    counts: Counts<'a>,
}

impl<'a> Account<'a> {
    fn new(checker: &'a Checker, reader: &'a Reader, request: &'a Subscribe, date: WallMs) -> Self {
        let lineage = checker.readers.lineage(reader);
        let is_refused = reader.is_refused || checker.world.revoked(reader.node(checker)).is_some();
        let mut account = Self {
            checker,
            reader,
            request,
            date,
            is_served: reader.runs(checker) && !is_refused,
            arrived: BTreeSet::new(),
            notices: Vec::new(),
            counts: checker.readers.counts(reader),
            lineage,
        };
        // "Facts that arrive twice": after a crash, the facts since the saved position repeat.
        let covered = checker.readers.covered_facts(reader);
        for (ancestor, _) in checker.readers.ancestors(reader) {
            let is_kept = |(_, item): &&_| Item::fact(item).is_none_or(|id| covered.contains(&id));
            account.add(ancestor.consumed.iter().filter(is_kept));
        }
        account.add(reader.consumed.iter());
        account
    }

    fn add(&mut self, items: impl Iterator<Item = &'a (Moment, Item)>) {
        for (at, item) in items {
            match item {
                Item::Fact { id, .. } => _ = self.arrived.insert(*id),
                Item::Notice(notice) if notice.is_loss() => {
                    self.counts.learn(notice);
                    self.notices.push((*at, notice));
                }
                Item::Notice(_) => {}
            }
        }
    }

    /// The end of a reader may have come before its last items or the notice of its last drops, and
    /// the readers that resume it may have made up for what it lacks.
    fn allow_for_end(&mut self) {
        let (readers, reader) = (&self.checker.readers, self.reader);
        let end = self.checker.runs[reader.run.0].seen_at;
        let is_recent = |(at, _): &&(Moment, Item)| end < at.date.saturating_add(OVERDUE_MS);
        self.add(reader.returned.iter().filter(is_recent));
        self.counts.total = self.counts.total.saturating_add(reader.drops.count);
        for later in readers.descendants(reader) {
            self.add(later.consumed.iter());
        }
    }

    /// A fact that the node has returned has no excuse.
    fn check_driver(&self, found: &mut Vec<Violation>) {
        for (at, item) in &self.reader.returned {
            if let Some(id) = item.fact().filter(|id| !self.arrived.contains(id)) {
                found.push(self.violation(*at, &self.checker.facts[id]));
            }
        }
    }

    fn check_owed(&self, found: &mut Vec<Violation>) {
        if self.request.until.is_some() {
            return;
        }
        let (node, mut unnamed) = (self.reader.node(self.checker), self.counts.total);
        for (published, known) in self.checker.facts.published() {
            // "What the promise leaves out": no station has accepted it.
            let Some(accepted) = self.checker.facts.acceptance(known, node) else {
                continue;
            };
            let is_missing = !self.arrived.contains(&known.id)
                && (self.due(accepted.date)).is_some_and(|due| self.is_owed(published, known, due))
                && !(self.notices.iter()).any(|(at, notice)| self.covers(*at, notice, known));
            match unnamed {
                _ if !is_missing => {}
                1.. if self.counts.may_include(&known.fact) => unnamed -= 1,
                _ => found.push(self.violation(accepted, known)),
            }
        }
        found.extend(self.check_restore());
    }

    /// When the reader must have had what happened at `date`, if it must.
    fn due(&self, date: WallMs) -> Option<WallMs> {
        (self.reader.samples.due(date)).or_else(|| self.is_served.then_some(self.date))
    }

    /// The exceptions are those of "What the promise leaves out", as far as they held by `due`.
    fn is_owed(&self, published: Moment, known: &Known, due: WallMs) -> bool {
        let (world, fact) = (&self.checker.world, &known.fact);
        let has_expired = || {
            let node = [self.reader.node(self.checker)];
            let ahead = world.errors_between(&node, published.date, due).ahead;
            fact.has_outlived_ttl(due.saturating_add(ahead))
        };
        World::may_want(self.request, fact)
            && fact.is_numbered()
            && self.is_after_start(published, known)
            && world.must_admit(self.request, fact, due)
            && !has_expired()
            && !(self.request.mode == Mode::LatestOnly && self.is_replaced(known))
    }

    /// Whether a newer fact may replace this one in the mode `latest_only`.
    ///
    /// A fact of a greater epoch does not if it is dated earlier.
    fn is_replaced(&self, known: &Known) -> bool {
        let (old, checker) = (&known.fact, self.checker);
        checker.facts.onwards(old).iter().any(|new| {
            new.id != known.id && (new.fact.of.epoch == old.of.epoch || old.date <= new.fact.date)
        })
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
                let behind = world.station_errors(start.date).behind;
                time <= published.date.saturating_sub(behind)
            }
            _ => return start.precedes(published),
        };
        match is_asked_for {
            true => world.still_keeps(known.fact.realm, published.date, start.date),
            false => request.has_saved_stations() && start.precedes(published),
        }
    }

    /// Whether a notice that came at `at` covers a fact's number, or the time at which a station
    /// accepted it.
    fn covers(&self, at: Moment, notice: &Notice, known: &Known) -> bool {
        let fact = &known.fact;
        match notice {
            Notice::Gap { from, to, .. } => {
                let node = self.reader.node(self.checker);
                (self.checker.world).is_in_window(known, node, (*from, *to), at.date)
            }
            Notice::Conflict {
                of, first, last, ..
            } => *of == fact.of && (*first..=*last).contains(&fact.seq),
            Notice::Resynced { of } => *of == fact.of && fact.seq < self.continuation(at, of),
            _ => named_numbers(notice).is_some_and(|(of, first, last)| {
                *of == fact.of && (first..=last).contains(&fact.seq)
            }),
        }
    }

    /// "What a subscriber forgets": the number from which a sequence has continued after the
    /// `resynced` at `at`. If only late facts have followed, it is the greatest that has arrived.
    fn continuation(&self, at: Moment, of: &SequenceId) -> u64 {
        let facts = &self.checker.facts;
        let mut items = self.lineage.iter().flat_map(|it| &it.consumed);
        let next = items.find_map(|(when, item)| match item {
            Item::Fact { id, is_late: false } if at.precedes(*when) => {
                Some(&facts[*id]).filter(|it| it.fact.of == *of && it.fact.is_numbered())
            }
            _ => None,
        });
        let greatest = || {
            let mut all = facts.numbered(of, 1, u64::MAX).into_iter();
            all.rfind(|it| self.arrived.contains(&it.id))
        };
        next.or_else(greatest).map_or(0, |it| it.fact.seq)
    }

    /// history.md: after a station is restored from a backup, even a subscriber that had read the
    /// lost entries gets a `gap`. In a mesh, it may have had them from a peer.
    fn check_restore(&self) -> Option<Violation> {
        let (checker, world) = (self.checker, &self.checker.world);
        let (backup, restored) = world.restores().last()?;
        if world.is_mesh() || !world.is_kept(self.request.realm) || self.counts.has_lost_notices {
            return None;
        }
        self.due(restored)?;
        // An earlier restore may have lost the older facts already.
        let earlier = world
            .restores()
            .map(|(_, at)| at)
            .filter(|at| *at < restored);
        let backup = earlier.fold(backup, WallMs::max);
        let (at, lost) = self.reader.returned.iter().find_map(|(at, item)| {
            let known = &checker.facts[item.fact()?];
            let is_lost = backup < known.published?.date && at.date < restored;
            (is_lost && known.fact.is_numbered()).then_some((*at, &known.fact))
        })?;
        let has_gap = self.reader.returned.iter().any(|(at, item)| {
            restored <= at.date
                && matches!(item, Item::Notice(it) if matches!(**it, Notice::Gap { .. }))
        });
        (!has_gap).then(|| {
            let (fact, date) = (checker.describe(lost), restored);
            let text = format!("had read {fact}, which its station now lost, but got no gap");
            (self.reader).violation(checker, (6, Moment { date, ..at }), Some(lost), &text)
        })
    }

    fn violation(&self, at: Moment, known: &Known) -> Violation {
        let is_lacking = |at: Moment, item: &Item| match item {
            Item::Fact { id, .. } => *id == known.id,
            Item::Notice(notice) => self.covers(at, notice, known),
        };
        let was_consumed = |reader: &&Reader| {
            let mut items = reader.consumed.iter();
            items.any(|(_, item)| item.fact() == Some(known.id))
        };
        let mut blames = (self.lineage.iter()).map(|it| match was_consumed(it) {
            true => ". An earlier run had it, but the stored position did not cover it".into(),
            false => it.blame(self.checker, &is_lacking),
        });
        let blame = blames.rfind(|it| !it.is_empty()).unwrap_or_default();
        let fact = self.checker.describe(&known.fact);
        let text = format!("was owed {fact}, but got neither that nor a notice for it{blame}");
        (self.reader).violation(self.checker, (6, at), Some(&known.fact), &text)
    }
}
