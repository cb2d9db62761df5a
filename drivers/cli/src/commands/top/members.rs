//! A copy of a station's list of members (admitted clients), which `tidings top` refreshes one page
//! at a time to spare the station. It also selects the rows to show, with the most lag first.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::commands::monitor::members::{Member, MemberPage};

const MAX_SHOWN: usize = 1000;

#[derive(Default)]
pub(super) struct Members {
    by_place: BTreeMap<u64, Member>,
    /// Where the next page begins.
    from: u64,
}

/// The members that the screen shows, and the number of the others.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) rows: Vec<Member>,
    pub(super) omitted: usize,
}

impl Members {
    pub(super) fn next_path(&self) -> String {
        format!("/members?from={}", self.from)
    }

    /// Takes the page of [`next_path`](Self::next_path), and returns whether it was the last.
    pub(super) fn update(&mut self, page: MemberPage) -> bool {
        let next = page.next.filter(|next| *next > self.from);
        let covered = self.from..next.unwrap_or(u64::MAX);
        self.by_place
            .extract_if(covered, |_, _| true)
            .for_each(drop);
        self.by_place
            .extend(page.members.into_iter().map(|row| (row.place, row)));
        self.from = next.unwrap_or(0);
        next.is_none()
    }

    /// The most lag comes first, then wrong clocks, the latest refusal, and the most bytes.
    pub(super) fn select(&self) -> Selection {
        let mut all = Vec::from_iter(self.by_place.values());
        all.sort_by_key(|row| {
            let has_wrong_clock = row.activity.clock_offset_ms.is_some();
            let refused_at = row.activity.last_refusal.as_ref().map(|refusal| refusal.at);
            Reverse((row.lag, has_wrong_clock, refused_at, row.stored_today))
        });
        Selection {
            omitted: all.len().saturating_sub(MAX_SHOWN),
            rows: all.into_iter().take(MAX_SHOWN).cloned().collect(),
        }
    }
}
