//! What one subscription of the client under test is owed, and what it has received.

use std::collections::{BTreeMap, BTreeSet};

use tidings::{Mode, NodeId, PublicationHash, WallMs, topic};

use crate::input::draft::{Name, Sent};

/// A publisher, a topic, an epoch, and the first and the last number.
pub type Range = (NodeId, String, u64, u64, u64);

/// A local subscription, with its expected and delivered publications.
#[derive(Clone, Debug)]
pub struct Reader {
    pub filter: &'static str,
    /// The only admitted publisher, if the subscription has a list.
    pub from: Option<NodeId>,
    /// The organisation to look up. An empty name means the realm's members.
    pub source: Option<String>,
    /// The group that it names, as an index of [`crate::input::keys::PREFIXES`]. Without one, each
    /// fact opens with the group that covers it.
    pub group: Option<usize>,
    pub mode: Mode,
    /// Whether it has a subscription of its own on each link, as under `OnFull::Pause`.
    pub is_exclusive: bool,
    pub is_worker: bool,
    /// Whether it commits, is ordered and pauses when full, so that `read` can keep its position.
    pub has_marks: bool,
    /// Whether its facts wait for as long as their lookups fail.
    pub is_patient: bool,
    /// If it asks for history, the time before which it wants nothing.
    pub floor: Option<WallMs>,
    /// How many more items the application takes. `None` means all.
    pub appetite: Option<u8>,
    /// Each publication with its first arrival time in µs.
    pub expected: Vec<(Sent, u64)>,
    pub seen: BTreeSet<PublicationHash>,
    /// Those of `seen` that have followed the last commit.
    pub uncommitted: BTreeSet<PublicationHash>,
    pub skipped: Vec<Range>,
    /// What the earlier runs have skipped.
    skipped_earlier: Vec<Range>,
    /// The publications that have arrived after their `Skipped`, and are still owed.
    pub overdue: BTreeSet<PublicationHash>,
    /// The numbers that the position of an earlier run may cover. `None` in the first run.
    pub passed: Option<Vec<Range>>,
    /// The sequences that it may have forgotten, and then continued at a later number.
    pub resynced: Vec<Range>,
    /// The epoch of each `Unopened` notice, by the publication that it names.
    pub unopened: BTreeMap<Name, Vec<u64>>,
    /// The numbers of those notices, whatever their keys.
    pub sealed: Vec<Range>,
    /// Those of unsealed facts that have lacked their group's policy for a final reason. A position
    /// passes them, also if that group is left before the commit.
    pub abandoned: Vec<Range>,
    /// The epoch of the last fact of each publisher and topic.
    pub epochs: BTreeMap<(NodeId, &'static str), Option<u64>>,
    /// Publications that notices count without naming them.
    pub counted: u64,
    /// The facts that have preceded `CaughtUp`. `None` until that notice.
    pub history: Option<BTreeSet<PublicationHash>>,
    pub ended: bool,
    /// The application unsubscribed. Queued items may still follow.
    pub left: bool,
}

impl Reader {
    pub fn new(filter: &'static str, from: Option<NodeId>, mode: Mode) -> Self {
        Self {
            filter,
            from,
            source: None,
            group: None,
            mode,
            is_exclusive: false,
            is_worker: false,
            has_marks: false,
            is_patient: false,
            floor: None,
            appetite: None,
            expected: Vec::new(),
            seen: BTreeSet::new(),
            uncommitted: BTreeSet::new(),
            skipped: Vec::new(),
            skipped_earlier: Vec::new(),
            overdue: BTreeSet::new(),
            passed: None,
            resynced: Vec::new(),
            unopened: BTreeMap::new(),
            sealed: Vec::new(),
            abandoned: Vec::new(),
            epochs: BTreeMap::new(),
            counted: 0,
            history: None,
            ended: false,
            left: false,
        }
    }

    /// The same subscription in the next run. Only a reader of history keeps its holes open.
    pub fn resumed(&self) -> Self {
        let mut passed = self.passed.clone().unwrap_or_default();
        passed.extend_from_slice(&self.abandoned);
        if self.floor.is_none() {
            passed.extend_from_slice(&self.skipped);
        }
        Self {
            source: self.source.clone(),
            group: self.group,
            is_exclusive: self.is_exclusive,
            is_worker: self.is_worker,
            has_marks: self.has_marks,
            is_patient: self.is_patient,
            // The stations have chosen the time in the position.
            floor: self.floor.map(|_| WallMs::new(0)),
            passed: Some(passed),
            skipped_earlier: [&self.skipped_earlier[..], &self.skipped].concat(),
            ..Self::new(self.filter, self.from, self.mode)
        }
    }

    /// Checks and records the result of a commit by `read`.
    pub fn mark(&mut self, is_marked: bool) {
        let is_due = self.has_marks && !self.ended;
        assert_eq!(is_marked, is_due, "`read` commits for {self:?}");
        if is_marked {
            self.uncommitted.clear();
        }
    }

    /// Records that the position may cover the numbers from `first` to that of `sent`.
    pub fn pass(&mut self, sent: &Sent, first: u64) {
        if let Some((passed, epoch)) = self.passed.as_mut().zip(sent.epoch) {
            let range = (sent.publisher, sent.topic.into(), epoch, first, sent.seq);
            if !passed.contains(&range) {
                passed.push(range);
            }
        }
    }

    pub fn has_passed(&self, sent: &Sent) -> bool {
        sent.epoch.is_some() && self.passed.iter().any(|passed| covers(passed, sent))
    }

    /// Returns the reader's own index if it is exclusive.
    pub fn scope(&self, index: usize) -> Option<usize> {
        self.is_exclusive.then_some(index)
    }

    pub fn is_there(&self) -> bool {
        !self.ended && !self.left
    }

    pub fn wants(&self, sent: &Sent) -> bool {
        self.is_there()
            && topic::matches(self.filter, sent.topic)
            && self.from.is_none_or(|from| from == sent.publisher)
    }

    /// Whether the reader may discard a publication without counting it. That holds if its time to
    /// live is over, and an earlier run has reported its number.
    ///
    /// A `latest_only` reader needs no such report. It may also take a publication for a copy, if
    /// it has passed the number and has then moved to another epoch.
    pub fn is_moot(
        &self,
        sent: &Sent,
        wall: WallMs,
        genuine: &BTreeMap<PublicationHash, Sent>,
    ) -> bool {
        let is_expired = sent.ttl_ms.is_some() && wall > sent.until;
        if self.mode != Mode::LatestOnly {
            return is_expired && covers(&self.skipped_earlier, sent);
        }
        let sequence = |of: &Sent| (of.publisher, of.topic, of.epoch);
        let mut seen = self.seen.iter().map(|hash| &genuine[hash]);
        is_expired
            || self.epochs.get(&(sent.publisher, sent.topic)) != Some(&sent.epoch)
                && seen.any(|it| sequence(it) == sequence(sent) && it.seq >= sent.seq)
    }

    pub fn was_resynced(&self, sent: &Sent) -> bool {
        covers(&self.resynced, sent)
    }

    pub fn was_unopened(&self, sent: &Sent) -> bool {
        covers(&self.sealed, sent)
    }

    pub fn was_skipped(&self, sent: &Sent) -> bool {
        covers(&self.skipped, sent)
    }
}

fn covers(ranges: &[Range], sent: &Sent) -> bool {
    ranges.iter().any(|(publisher, topic, epoch, first, last)| {
        *publisher == sent.publisher
            && topic == sent.topic
            && sent.epoch.is_none_or(|sent| sent == *epoch)
            && (*first..=*last).contains(&sent.seq)
    })
}
