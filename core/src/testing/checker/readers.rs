//! Each reader's request and items, and the earlier reader whose position it resumes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::beginnings::Beginnings;
use super::counts::{Counts, Drops};
use super::facts::{FactId, Item};
use super::samples::Samples;
use super::{Checker, Moment, RunRecord, Violation};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::journal::{Fact, Run};
use crate::wire::Positions;
use crate::{NodeId, Notice, Subscribe, SubscriptionId};

#[derive(Clone, Debug, Default)]
pub(super) struct Readers {
    all: Vec<Reader>,
    by_id: BTreeMap<(Run, SubscriptionId), usize>,
}

/// One subscription in one run.
#[derive(Clone, Debug)]
pub(super) struct Reader {
    pub(super) run: Run,
    id: SubscriptionId,
    /// `None` until the journal with the request has been read.
    pub(super) request: Option<Subscribe>,
    /// The index of the reader that it resumes, and what that position covers.
    parent: Option<(usize, Covered)>,
    pub(super) subscribed: Option<Moment>,
    /// When a station first accepted it.
    pub(super) accepted: Option<Moment>,
    /// Whether a station has refused it since the last acceptance.
    pub(super) is_refused: bool,
    pub(super) has_ended: bool,
    /// The facts with an explicit time to live that have entered its queue.
    pub(super) queued: Vec<(Moment, FactId)>,
    /// What the client has returned, and what the application has consumed. A driver stands
    /// between the two.
    pub(super) returned: Vec<(Moment, Item)>,
    pub(super) consumed: Vec<(Moment, Item)>,
    pub(super) beginnings: Beginnings,
    pub(super) drops: Drops,
    pub(super) samples: Samples,
    committed: usize,
    /// By the digest of each position.
    positions: BTreeMap<u64, Covered>,
    /// The bytes of the last position, and its digest.
    last_position: Option<(Vec<u8>, u64)>,
}

/// How many of a reader's returned items a position covers. A commit need not change the position,
/// so that can be the position of several commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Covered {
    least: usize,
    most: usize,
}

impl Reader {
    pub(super) fn accept(&mut self, at: Moment) {
        self.accepted.get_or_insert(at);
        self.is_refused = false;
    }

    pub(super) fn add_returned(&mut self, at: Moment, item: Item) {
        if let Item::Notice(notice) = &item {
            self.is_refused |= matches!(**notice, Notice::SubscriptionRefused { .. });
        }
        self.returned.push((at, item));
    }

    /// A journal is read late, so the application may have consumed later items meanwhile. This one
    /// takes its place before those.
    pub(super) fn consume_last_returned(&mut self) {
        let Some((last, earlier)) = self.returned.split_last() else {
            return;
        };
        let is_earlier = |item: &Item| earlier.iter().rev().any(|it| it.1 == *item);
        let before = self.consumed.iter().rposition(|it| is_earlier(&it.1));
        let place = before.map_or(0, |index| index + 1);
        self.consumed.insert(place, last.clone());
    }

    pub(super) fn commit(&mut self) {
        self.committed = self.returned.len();
    }

    /// A position also covers the notices that directly follow its commit.
    pub(super) fn add_position(&mut self, bytes: Vec<u8>) {
        let later = self.returned[self.committed..].iter();
        let notices = later.take_while(|(_, item)| matches!(item, Item::Notice(_)));
        let count = self.committed + notices.count();
        // An idle reader encodes the same position twice a second.
        if (self.last_position.as_ref()).is_none_or(|(last, _)| *last != bytes) {
            let position = Positions::decode(&bytes).ok();
            self.last_position = position.map(|it| (bytes, digest(&it)));
        }
        if let Some((_, digest)) = self.last_position {
            let covered = self.positions.entry(digest);
            let (least, most) = (count, count);
            covered.or_insert(Covered { least, most }).most = most;
        }
    }

    pub(super) fn has_position(&self) -> bool {
        !self.positions.is_empty()
    }

    /// Whether neither it nor its run has ended.
    pub(super) fn runs(&self, checker: &Checker) -> bool {
        !self.has_ended && !checker.runs[self.run.0].is_stopped
    }

    /// The notices that the application has consumed.
    pub(super) fn notices(&self) -> impl Iterator<Item = (Moment, &Notice)> {
        self.consumed.iter().filter_map(|(at, item)| match item {
            Item::Notice(notice) => Some((*at, &**notice)),
            Item::Fact { .. } => None,
        })
    }

    /// When the client returned the oldest fact or notice of loss that the application lacks.
    pub(super) fn first_unconsumed(&self) -> Option<Moment> {
        let facts = BTreeSet::from_iter(self.consumed.iter().filter_map(|(_, item)| item.fact()));
        let first = self.returned.iter().find(|(_, item)| match item {
            Item::Fact { id, .. } => !facts.contains(id),
            Item::Notice(notice) => {
                notice.is_loss() && self.notices().all(|(_, consumed)| *consumed != **notice)
            }
        });
        first.map(|(at, _)| *at)
    }

    pub(super) fn node(&self, checker: &Checker) -> NodeId {
        checker.runs[self.run.0].node
    }

    /// `text` continues a sentence whose subject is the reader.
    pub(super) fn violation(
        &self,
        checker: &Checker,
        (rule, at): (u8, Moment),
        fact: Option<&Fact>,
        text: &str,
    ) -> Violation {
        let (node, time) = (self.node(checker), checker.world.time(at.date));
        let name = checker.world.name(node);
        let filter = self.request.as_ref().map_or("", |it| &it.filter);
        Violation {
            rule,
            node,
            date: at.date,
            fact: fact.cloned(),
            text: format!("at {time}, the reader of {filter:?} on {name} {text}"),
        }
    }

    /// Blames the driver if the client has returned an item that the application lacks.
    pub(super) fn blame(
        &self,
        checker: &Checker,
        is_lacking: &dyn Fn(Moment, &Item) -> bool,
    ) -> String {
        let Some((at, item)) = self
            .returned
            .iter()
            .find(|(at, item)| is_lacking(*at, item))
        else {
            return String::new();
        };
        let item = match item {
            Item::Fact { id, .. } => format!("number {}", checker.facts[*id].fact.seq),
            Item::Notice(notice) => format!("the notice `{}`", notice.code()),
        };
        let time = checker.world.time(at.date);
        format!(". The node returned {item} at {time}, so the driver or the application lost it")
    }
}

fn digest(position: &Positions) -> u64 {
    Fact::digest(&position.encode())
}

impl Readers {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Reader> {
        self.all.iter()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Reader> {
        self.all.iter_mut()
    }

    pub(super) fn find_or_add(&mut self, run: Run, id: SubscriptionId) -> &mut Reader {
        let index = *self.by_id.entry((run, id)).or_insert(self.all.len());
        if index == self.all.len() {
            self.all.push(Reader {
                run,
                id,
                request: None,
                parent: None,
                subscribed: None,
                accepted: None,
                is_refused: false,
                has_ended: false,
                queued: Vec::new(),
                returned: Vec::new(),
                consumed: Vec::new(),
                beginnings: Beginnings::default(),
                drops: Drops::default(),
                samples: Samples::default(),
                committed: 0,
                positions: BTreeMap::new(),
                last_position: None,
            });
        }
        &mut self.all[index]
    }

    /// Ignores the subscriptions of views.
    pub(super) fn update(
        &mut self,
        run: Run,
        id: SubscriptionId,
        change: impl FnOnce(&mut Reader),
    ) {
        if let Some(index) = self.by_id.get(&(run, id)) {
            change(&mut self.all[*index]);
        }
    }

    pub(super) fn subscribe(
        &mut self,
        runs: &[RunRecord],
        (run, id): (Run, SubscriptionId),
        at: Moment,
        request: Subscribe,
    ) {
        let parent = self.find_parent(runs, run, &request);
        let reader = self.find_or_add(run, id);
        (reader.request, reader.parent) = (Some(request), parent);
        reader.subscribed = Some(at);
    }

    /// Finds the last reader of the same node, realm and sources that had the position of
    /// `request`. One with the same filter, and then the same mode, takes precedence, because
    /// readers that have not passed any number can have equal positions.
    fn find_parent(
        &self,
        runs: &[RunRecord],
        run: Run,
        request: &Subscribe,
    ) -> Option<(usize, Covered)> {
        let position = request.resume.as_deref();
        let wanted = digest(position.filter(|it| **it != Positions::default())?);
        let candidates = self.all.iter().enumerate().filter_map(|(index, it)| {
            let earlier = it.request.as_ref()?;
            let (realm, filter, sources) = earlier.parts();
            let is_alike = runs[it.run.0].node == runs[run.0].node
                && (realm, sources) == (request.realm, &request.sources);
            let covered = it.positions.get(&wanted)?;
            let likeness = (filter == request.filter, earlier.mode == request.mode);
            is_alike.then_some((likeness, index, *covered))
        });
        candidates.max().map(|(_, index, covered)| (index, covered))
    }

    /// The readers that `reader` resumes, newest first.
    fn chain(&self, reader: &Reader) -> impl Iterator<Item = (&Reader, Covered)> {
        let parents = core::iter::successors(reader.parent, |(index, _)| self.all[*index].parent);
        parents.map(|(index, covered)| (&self.all[index], covered))
    }

    /// The readers that `reader` resumes, oldest first, each with the number of its returned items
    /// that the next one's position surely covers.
    pub(super) fn ancestors(&self, reader: &Reader) -> Vec<(&Reader, usize)> {
        let mut ancestors = Vec::from_iter(self.chain(reader).map(|(it, of)| (it, of.least)));
        ancestors.reverse();
        ancestors
    }

    /// The facts that the position of `reader` may cover.
    pub(super) fn covered_facts(&self, reader: &Reader) -> BTreeSet<FactId> {
        let items = (self.chain(reader)).flat_map(|(it, covered)| &it.returned[..covered.most]);
        items.filter_map(|(_, item)| item.fact()).collect()
    }

    /// The readers that resume `reader`, directly or not.
    pub(super) fn descendants<'a>(
        &'a self,
        reader: &'a Reader,
    ) -> impl Iterator<Item = &'a Reader> {
        (self.all.iter()).filter(|later| self.chain(later).any(|(it, _)| core::ptr::eq(it, reader)))
    }

    /// The readers that `reader` resumes, oldest first, and then itself.
    pub(super) fn lineage<'a>(&'a self, reader: &'a Reader) -> Vec<&'a Reader> {
        let ancestors = self.ancestors(reader).into_iter();
        ancestors.map(|(it, _)| it).chain([reader]).collect()
    }

    /// The drops of `reader` and of those that it resumes.
    pub(super) fn counts<'a>(&'a self, reader: &'a Reader) -> Counts<'a> {
        Counts::new(self.lineage(reader).into_iter().map(|it| &it.drops))
    }

    pub(super) fn open_ids(&self, run: Run) -> Vec<SubscriptionId> {
        let open = self.all.iter().filter(|it| it.run == run && !it.has_ended);
        open.map(|it| it.id).collect()
    }

    pub(super) fn has_consumed_a_fact(&self) -> bool {
        let mut items = self.all.iter().flat_map(|it| &it.consumed);
        items.any(|(_, item)| matches!(item, Item::Fact { .. }))
    }
}

/// The numbers of one sequence that a notice reports as missing.
pub(super) fn named_numbers(notice: &Notice) -> Option<(&crate::SequenceId, u64, u64)> {
    match notice {
        Notice::Skipped { of, first, last } => Some((of, *first, *last)),
        Notice::Unopened { of, seq, .. } => Some((of, *seq, *seq)),
        _ => None,
    }
}
