//! Keeps a publisher's publications on one topic (a *sequence*) in order while the station waits
//! for the publisher to resend one of them.
//!
//! A station sends a publication back to have it signed alone instead of in a batch (WIRE.md
//! section 9.7), or with a temporary refusal (section 9.9). Later publications are already in
//! flight, and would overtake it. The station therefore *fences* that sequence on that link: it
//! sends the later publications back too, until one of those that went back returns.
//!
//! An outbox, the publisher's queue on disk, sends the sequences of several runs (*epochs*) of a
//! topic together. So on a link with the capability `slow_links`, a temporary refusal also fences
//! the whole topic, in the order of epochs and numbers.
//!
//! A fence has no timeout, but it ends with its link. At `max_per_link`, a new fence replaces an
//! arbitrary one without a report.

use crate::LinkId;
use crate::code::PublishRefusal;
use crate::collections::btree::BTreeMap;
use crate::station::types::{SequenceKey, sequence_key};
use crate::wire::Publication;

/// Why the first publication of a fence went back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::station) enum Cause {
    BatchSigned,
    Refused(PublishRefusal),
}

#[derive(Debug)]
struct Fence {
    cause: Cause,
    /// The highest epoch and number that went back.
    highest: (Option<u64>, u64),
}

/// What a fence applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Topic(SequenceKey),
    Sequence(SequenceKey),
}

impl Scope {
    fn sequence(publication: &Publication<'_>) -> Self {
        Self::Sequence(sequence_key(publication))
    }

    fn topic(publication: &Publication<'_>) -> Self {
        let mut without_epoch = *publication;
        without_epoch.epoch = None;
        Self::Topic(sequence_key(&without_epoch))
    }
}

#[derive(Debug, Default)]
pub(in crate::station) struct Fences {
    by_link: BTreeMap<LinkId, BTreeMap<Scope, Fence>>,
    max_per_link: usize,
}

impl Fences {
    pub(super) fn new(publish_window: usize) -> Self {
        Self {
            by_link: BTreeMap::new(),
            // Each publication can start a fence of either scope.
            max_per_link: publish_window.saturating_mul(2),
        }
    }

    /// Fences the sequence of a publication that goes back.
    pub(in crate::station) fn insert(
        &mut self,
        link: LinkId,
        publication: &Publication<'_>,
        cause: Cause,
    ) {
        self.start(link, Scope::sequence(publication), publication, cause);
    }

    /// Also fences the later epochs of its topic.
    pub(in crate::station) fn insert_topic(
        &mut self,
        link: LinkId,
        publication: &Publication<'_>,
        cause: Cause,
    ) {
        self.start(link, Scope::topic(publication), publication, cause);
    }

    fn start(&mut self, link: LinkId, scope: Scope, publication: &Publication<'_>, cause: Cause) {
        let fences = self.by_link.entry(link).or_default();
        // Only sequences that their publisher has abandoned can fill the table.
        if fences.len() >= self.max_per_link {
            fences.pop_first();
        }
        let highest = (publication.epoch, publication.seq);
        fences.insert(scope, Fence { cause, highest });
    }

    /// Returns why a publication must go back. A publication that has returned ends its fence.
    pub(in crate::station) fn check(
        &mut self,
        link: LinkId,
        publication: &Publication<'_>,
    ) -> Option<Cause> {
        if !self.by_link.contains_key(&link) {
            return None;
        }
        let of_sequence = self.check_scope(link, Scope::sequence(publication), publication);
        let of_topic = self.check_scope(link, Scope::topic(publication), publication);
        // If only the topic is fenced, the sequence gets a fence too. Another epoch may end the
        // topic's fence, and this sequence must stay in order even then.
        of_sequence.or_else(|| of_topic.inspect(|cause| self.insert(link, publication, *cause)))
    }

    fn check_scope(
        &mut self,
        link: LinkId,
        scope: Scope,
        publication: &Publication<'_>,
    ) -> Option<Cause> {
        let fences = self.by_link.get_mut(&link)?;
        let fence = fences.get_mut(&scope)?;
        let place = (publication.epoch, publication.seq);
        let is_unchanged = fence.cause == Cause::BatchSigned && publication.batch.is_some();
        if place > fence.highest || is_unchanged {
            fence.highest = fence.highest.max(place);
            return Some(fence.cause);
        }
        fences.remove(&scope);
        if fences.is_empty() {
            self.remove_link(link);
        }
        None
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.by_link.remove(&link);
    }

    pub(in crate::station) fn memory(&self) -> usize {
        self.by_link.values().map(BTreeMap::len).sum::<usize>() * 72
    }
}
