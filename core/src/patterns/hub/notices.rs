//! Holds the *notices*, such as a report of missed messages, that a subscriber of an in-process
//! topic has not read yet.
//!
//! They are kept apart from the messages, so that they do not count towards a queue's capacity.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use crate::{Notice, WallMs};

/// Beyond this number, the oldest notices merge into one `Lagged`.
const MAX_NOTICES: usize = 64;

#[derive(Clone)]
pub(super) struct Placed {
    /// The id of the message that follows the notice.
    pub(super) before: u64,
    pub(super) at: WallMs,
    pub(super) notice: Arc<Notice>,
}

#[derive(Clone, Default)]
pub(super) struct Notices(VecDeque<Placed>);

impl Notices {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn push(&mut self, placed: Placed) {
        if self.0.len() == MAX_NOTICES
            && let Some(second) = self.0.remove(1)
        {
            self.0[0].notice = Arc::new(merge([&self.0[0], &second]));
        }
        self.0.push_back(placed);
    }

    /// Removes the oldest notice if it precedes the message `next`.
    #[inline]
    pub(super) fn pop_before(&mut self, next: u64) -> Option<Arc<Notice>> {
        Some(self.0.pop_front_if(|placed| placed.before <= next)?.notice)
    }
}

fn merge(parts: [&Placed; 2]) -> Notice {
    let (mut missed, mut notices, mut first) = (0u64, 0u64, None);
    let (mut from, mut to) = (WallMs::new(u64::MAX), WallMs::new(0));
    for Placed { at, notice, .. } in parts {
        let counts = match &**notice {
            Notice::Lagged {
                missed,
                notices,
                first: fact,
                ..
            } => {
                first = first.or_else(|| fact.clone());
                (*missed, *notices)
            }
            Notice::Skipped { first, last, .. } => {
                (last.saturating_sub(*first).saturating_add(1), 1)
            }
            _ => (0, 1),
        };
        missed = missed.saturating_add(counts.0);
        notices = notices.saturating_add(counts.1);
        let window = notice.window();
        from = from.min(window.0).min(*at);
        to = to.max(window.1).max(*at);
    }
    Notice::Lagged {
        missed,
        notices,
        first,
        from,
        to,
    }
}
