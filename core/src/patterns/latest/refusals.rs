//! The topics whose newest fact a view has refused, and when it asks about their publishers again.
//!
//! A refusal may pass, because a publisher's records can lapse and return, or arrive after its
//! first fact. The station sends nothing when that happens. So the view looks such publishers up
//! again in *rounds*, and reads their topics again once they are admitted. A refused publisher can
//! cause only these lookups, and the pause between two rounds limits them.
//!
//! Anyone who may publish can invent topics, so few are recorded beyond those that the view has.

use alloc::string::String;
use alloc::vec::Vec;

use crate::api::delivery::ViewPart;
use crate::collections::btree::TreeMap;
use crate::{Duration, Instant, NodeId, WallMs};

/// The pause before a round. It doubles while any refusal may pass.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
const PUBLISHERS_PER_ROUND: usize = 16;
/// Beyond this many topics, only those that have an entry in the view are recorded.
const MAX_UNKNOWN_TOPICS: usize = 4096;

/// A fact that the view's sources, or the seal policy of its group, have refused.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refused {
    pub(crate) publisher: NodeId,
    pub(crate) date: WallMs,
    pub(crate) offset: u64,
    pub(crate) part: ViewPart,
    /// Whether a later lookup may admit it.
    pub(crate) may_pass: bool,
}

/// What to read again, because a publisher is admitted now.
pub(super) enum Admitted {
    Topics(Vec<String>),
    /// Too many publishers were refused to ask about each.
    Everything,
}

#[derive(Debug, Default)]
pub(super) struct Refusals {
    topics: TreeMap<String, Refused>,
    /// The publishers of the last round in their order, each with the date of its newest fact.
    round: Vec<(NodeId, WallMs)>,
    /// Whether the last round has left out a publisher.
    is_round_partial: bool,
    /// Whether a refusal that may pass has found no room.
    has_overflowed: bool,
    round_at: Option<Instant>,
    pause: Duration,
}

impl Refusals {
    pub(super) fn get(&self, topic: &str) -> Option<&Refused> {
        self.topics.get(topic)
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &str> {
        self.topics.keys().map(String::as_str)
    }

    /// Records a refusal. Returns false if it may pass, but there is no room for it.
    pub(super) fn insert(
        &mut self,
        now: Instant,
        (topic, refused): (String, Refused),
        is_known: bool,
    ) -> bool {
        match self.topics.get(&*topic) {
            Some(newer) if newer.offset > refused.offset => return true,
            None if !is_known && self.topics.len() >= MAX_UNKNOWN_TOPICS => {
                self.has_overflowed |= refused.may_pass;
                return !refused.may_pass;
            }
            _ => {}
        }
        if refused.may_pass && self.round_at.is_none() {
            self.pause = FIRST_PAUSE;
            self.round_at = Some(now.saturating_add(FIRST_PAUSE));
        }
        self.topics.insert(topic, refused);
        true
    }

    /// Learns of an admitted fact. Returns whether it follows a refused one.
    pub(super) fn handle_admitted(&mut self, topic: &str, offset: u64) -> bool {
        let follows = self.get(topic).is_some_and(|it| it.offset <= offset);
        follows && self.topics.remove(topic).is_some()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.round_at
    }

    /// Begins a round if one is due, and returns the publishers to look up.
    pub(super) fn poll_round(&mut self, now: Instant) -> &[(NodeId, WallMs)] {
        if self.round_at.take_if(|at| *at <= now).is_none() {
            return &[];
        }
        let mut dates = TreeMap::new();
        for refused in self.topics.values().filter(|it| it.may_pass) {
            let date = dates.entry(refused.publisher).or_insert(refused.date);
            *date = refused.date.max(*date);
        }
        // The publishers take turns, so each round begins after the end of the last one.
        let end = self.round.last().map(|(publisher, _)| *publisher);
        let all = || dates.iter().map(|(publisher, date)| (*publisher, *date));
        let later = all().filter(|(publisher, _)| Some(*publisher) > end);
        let count = dates.len().min(PUBLISHERS_PER_ROUND);
        self.round = later.chain(all()).take(count).collect();
        self.is_round_partial = count < dates.len();
        if count > 0 {
            self.pause = LONGEST_PAUSE.min(2 * self.pause);
            self.round_at = Some(now.saturating_add(self.pause));
        }
        &self.round
    }

    /// Forgets the refusals of one publisher of the round that is admitted now, if there is one.
    pub(super) fn take_admitted(
        &mut self,
        mut admits: impl FnMut(NodeId, WallMs) -> bool,
    ) -> Option<Admitted> {
        let index = self
            .round
            .iter()
            .position(|(id, date)| admits(*id, *date))?;
        if self.is_round_partial || self.has_overflowed {
            self.round.clear();
            return Some(Admitted::Everything);
        }
        let (publisher, _) = self.round.remove(index);
        let mut topics = Vec::new();
        self.topics.retain(|topic, refused| {
            let has_passed = refused.may_pass && refused.publisher == publisher;
            topics.extend(has_passed.then(|| topic.clone()));
            !has_passed
        });
        Some(Admitted::Topics(topics))
    }

    /// An estimate in bytes, which allows as much for a name as for its entry.
    pub(super) fn memory(&self) -> usize {
        2 * self.topics.len() * size_of::<(String, Refused)>()
    }
}
