//! Recognises a value that a view has seen replaced or cleared.
//!
//! A station that was restored from a backup serves such values as its last ones, and so may
//! another station of a mesh. Each topic of a view therefore remembers the last fact that it has
//! shown of each sequence. Only the facts from before the present load count, because within one
//! load a view returns to a value whenever it corrects a wrong prediction.

use alloc::vec::Vec;

use crate::wire::SKEW_MS;
use crate::{Delivery, NodeId, WallMs};

/// The most sequences that one topic remembers.
const MAX_SEQUENCES: usize = 8;

/// What a fact was when the present load began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Unseen,
    Newest,
    Replaced,
}

#[derive(Clone, Copy, Debug)]
struct Shown {
    publisher: NodeId,
    epoch: u64,
    seq: u64,
    published_at: WallMs,
    /// A station had stored it by this time, on the view's clock.
    stored_by: WallMs,
    standing: Standing,
}

/// The shown facts of one topic, with the newest at the end.
#[derive(Debug, Default)]
pub(super) struct Past(Vec<Shown>);

impl Past {
    pub(super) fn begin_load(&mut self) {
        if let Some((newest, others)) = self.0.split_last_mut() {
            newest.standing = Standing::Newest;
            for other in others {
                other.standing = Standing::Replaced;
            }
        }
    }

    /// Whether the view has shown a fact before this load that is newer than this one.
    pub(super) fn is_outdated(&self, fact: &Delivery) -> bool {
        let Some(epoch) = fact.epoch() else {
            return false;
        };
        let mut own = self.0.iter().filter(|it| it.publisher == fact.publisher());
        match own.clone().find(|shown| shown.epoch == epoch) {
            Some(shown) => match shown.standing {
                Standing::Unseen => false,
                Standing::Newest => fact.seq() < shown.seq,
                Standing::Replaced => fact.seq() <= shown.seq,
            },
            None => own.any(|shown| {
                shown.standing != Standing::Unseen
                    && epoch < shown.epoch
                    && fact.published_at() < shown.published_at
            }),
        }
    }

    /// If this fact may be older than the newest one, returns by when that one was stored.
    pub(super) fn may_go_back(&self, fact: &Delivery) -> Option<WallMs> {
        let (newest, date) = (self.0.last()?, fact.published_at());
        let follows = match fact.epoch() {
            _ if newest.publisher != fact.publisher() => {
                date > newest.published_at.saturating_add(SKEW_MS)
            }
            Some(epoch) if epoch == newest.epoch => fact.seq() >= newest.seq,
            _ => date >= newest.published_at,
        };
        (!follows).then_some(newest.stored_by)
    }

    /// Records the topic's newest fact. Returns whether the topic has gone back to it.
    pub(super) fn record(&mut self, now: WallMs, fact: &Delivery) -> bool {
        let has_gone_back = self.is_outdated(fact);
        let mut new = Shown {
            publisher: fact.publisher(),
            epoch: fact.epoch().unwrap_or(0),
            seq: fact.seq(),
            published_at: fact.published_at(),
            stored_by: now,
            standing: Standing::Unseen,
        };
        // After a step back, the lost facts may follow again.
        let is_other = |it: &Shown| it.epoch != new.epoch || it.publisher != new.publisher;
        if let Some(same) = (self.0.last()).filter(|it| !is_other(it) && it.seq == new.seq) {
            new.stored_by = same.stored_by;
        }
        self.0.retain(|shown| !has_gone_back && is_other(shown));
        if self.0.len() == MAX_SEQUENCES {
            self.0.remove(0);
        }
        // Most topics only ever have one sequence.
        self.0.reserve_exact(1);
        self.0.push(new);
        has_gone_back
    }
}
