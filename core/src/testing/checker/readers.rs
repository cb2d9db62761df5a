//! Each reader's request and items, and the earlier reader whose position it resumes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::facts::{FactId, Item};
use super::{Checker, Moment, RunRecord, Violation};
use crate::collections::btree::BTreeMap;
use crate::journal::{Fact, Run};
use crate::wire::Positions;
use crate::{NodeId, Notice, Subscribe, SubscriptionId};

#[derive(Debug, Default)]
pub(super) struct Readers {
    all: Vec<Reader>,
    by_id: BTreeMap<(Run, SubscriptionId), usize>,
}

/// One subscription in one run.
#[derive(Debug)]
pub(super) struct Reader {
    pub(super) run: Run,
    id: SubscriptionId,
    /// `None` until the journal with the request has been read.
    pub(super) request: Option<Subscribe>,
    /// The index of the reader that it resumes, and how many returned items that position covers.
    parent: Option<(usize, usize)>,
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
    committed: usize,
    /// The digest of each position, and how many returned items it covers.
    positions: Vec<(u64, usize)>,
    last_position: Vec<u8>,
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

    pub(super) fn commit(&mut self) {
        self.committed = self.returned.len();
    }

    /// A position also covers the notices that directly follow its commit.
    pub(super) fn add_position(&mut self, bytes: Vec<u8>) {
        // An idle reader encodes the same position twice a second.
        if bytes == self.last_position {
            return;
        }
        let later = self.returned[self.committed..].iter();
        let notices = later.take_while(|(_, item)| matches!(item, Item::Notice(_)));
        let covered = self.committed + notices.count();
        if let Ok(position) = Positions::decode(&bytes) {
            self.positions.push((digest(&position), covered));
        }
        self.last_position = bytes;
    }

    /// The notices that the application has consumed.
    pub(super) fn notices(&self) -> impl Iterator<Item = (Moment, &Notice)> {
        self.consumed.iter().filter_map(|(at, item)| match item {
            Item::Notice(notice) => Some((*at, &**notice)),
            Item::Fact { .. } => None,
        })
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
    pub(super) fn blame(&self, checker: &Checker, is_lacking: &dyn Fn(&Item) -> bool) -> String {
        let Some((at, item)) = self.returned.iter().find(|(_, item)| is_lacking(item)) else {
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
                committed: 0,
                positions: Vec::new(),
                last_position: Vec::new(),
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
    /// `request`. One with the same filter takes precedence, because idle readers can have equal
    /// positions.
    fn find_parent(
        &self,
        runs: &[RunRecord],
        run: Run,
        request: &Subscribe,
    ) -> Option<(usize, usize)> {
        let position = request.resume.as_deref();
        let wanted = digest(position.filter(|it| **it != Positions::default())?);
        let candidates = self.all.iter().enumerate().filter_map(|(index, it)| {
            let (realm, filter, sources) = it.request.as_ref()?.parts();
            let is_alike = runs[it.run.0].node == runs[run.0].node
                && (realm, sources) == (request.realm, &request.sources);
            let (_, covered) = it.positions.iter().find(|it| it.0 == wanted)?;
            is_alike.then_some((filter == request.filter, index, *covered))
        });
        candidates.max().map(|(_, index, covered)| (index, covered))
    }

    /// The readers that `reader` resumes, oldest first, each with the number of its returned items
    /// that the next one's position covers.
    pub(super) fn ancestors(&self, reader: &Reader) -> Vec<(&Reader, usize)> {
        let (mut chain, mut parent) = (Vec::new(), reader.parent);
        while let Some((index, covered)) = parent {
            chain.push((&self.all[index], covered));
            parent = self.all[index].parent;
        }
        chain.reverse();
        chain
    }

    /// The readers that `reader` resumes, oldest first, and then itself.
    pub(super) fn lineage<'a>(&'a self, reader: &'a Reader) -> Vec<&'a Reader> {
        let ancestors = self.ancestors(reader).into_iter();
        ancestors.map(|(it, _)| it).chain([reader]).collect()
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

/// How many facts a notice reports as missing without naming them.
pub(super) fn unnamed_count(notice: &Notice) -> u64 {
    match notice {
        Notice::Dropped { count, .. } => *count,
        Notice::Lagged { missed, .. } => *missed,
        _ => 0,
    }
}
