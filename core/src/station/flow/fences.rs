//! Keeps a sequence in order while one of its publications is back at the publisher.
//!
//! A station sends a publication back to get a single signature (WIRE.md section 9.7), or with a
//! passing refusal (section 9.9). It then *fences* that sequence on that link: it sends the later
//! publications back too, until one of them returns.

use alloc::collections::BTreeMap;

use crate::LinkId;
use crate::code::PublishRefusal;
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
    /// The highest number that went back.
    highest: u64,
}

#[derive(Debug, Default)]
pub(in crate::station) struct Fences {
    by_link: BTreeMap<LinkId, BTreeMap<SequenceKey, Fence>>,
    max_per_link: usize,
}

impl Fences {
    pub(super) fn new(max_per_link: usize) -> Self {
        Self {
            by_link: BTreeMap::new(),
            max_per_link,
        }
    }

    /// Fences the sequence of a publication that goes back.
    pub(in crate::station) fn insert(
        &mut self,
        link: LinkId,
        publication: &Publication<'_>,
        cause: Cause,
    ) {
        let fences = self.by_link.entry(link).or_default();
        // Only sequences that their publisher has abandoned can fill the table.
        if fences.len() >= self.max_per_link {
            fences.pop_first();
        }
        let highest = publication.seq;
        fences.insert(sequence_key(publication), Fence { cause, highest });
    }

    /// Returns why a publication must go back. A publication that has returned ends its fence.
    pub(in crate::station) fn check(
        &mut self,
        link: LinkId,
        publication: &Publication<'_>,
    ) -> Option<Cause> {
        let fences = self.by_link.get_mut(&link)?;
        let key = sequence_key(publication);
        let fence = fences.get_mut(&key)?;
        let is_unchanged = fence.cause == Cause::BatchSigned && publication.batch.is_some();
        if publication.seq > fence.highest || is_unchanged {
            fence.highest = fence.highest.max(publication.seq);
            return Some(fence.cause);
        }
        fences.remove(&key);
        if fences.is_empty() {
            self.remove_link(link);
        }
        None
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.by_link.remove(&link);
    }

    pub(in crate::station) fn memory(&self) -> usize {
        self.by_link.values().map(BTreeMap::len).sum::<usize>() * 48
    }
}
