//! Warns a client's subscribers before one of its bounded tables is full.
//!
//! The duplicate table, the cache of verdicts on publishers and each subscription's tables own a
//! `FillWarning`, and pass it their fill level. It returns one `Notice::Warning` at `WARN_AT`, so
//! that an operator can raise the limit before publications are dropped. A level that hovers around
//! that threshold causes no further notices.

use crate::api::notice::Notice;

/// The fill level at which readers get a warning, in percent.
const WARN_AT: u8 = 80;

/// `poll_fleet` does not warn below this limit. One burst fills such a small table, so a warning
/// would leave no time to act.
const MIN_LIMIT: usize = 1024;

/// Warns once when a table is nearly full, and again only after its fill level has halved.
#[derive(Debug, Default)]
pub(super) struct FillWarning {
    has_warned: bool,
}

impl FillWarning {
    /// `fill` is in percent.
    #[inline]
    pub(super) fn poll(&mut self, table: &'static str, fill: u8) -> Option<Notice> {
        self.has_warned &= fill >= WARN_AT / 2;
        let warns = fill >= WARN_AT && !core::mem::replace(&mut self.has_warned, true);
        warns.then_some(Notice::Warning { table, fill })
    }

    /// Like `poll`, for a table that grows with the fleet. `table` is the name of its limit.
    pub(super) fn poll_fleet(
        &mut self,
        table: &'static str,
        len: usize,
        limit: usize,
    ) -> Option<Notice> {
        if limit < MIN_LIMIT {
            return None;
        }
        self.poll(table, (len.min(limit) as u64 * 100 / limit as u64) as u8)
    }
}
