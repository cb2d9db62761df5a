//! Finds the start of a replay in a station's message log, and counts its publications.
//!
//! A station needs both before it answers a subscription that resumes or asks for history. Stored
//! times never fall, so a bisection finds the start. Where damage hides a time, it starts too early
//! rather than too late. The count is exact up to `Located::until`, but may end before the log
//! does: after `MAX_WORK`, at damage, or when the disk fails.

use std::ops::ControlFlow;

use tidings::WallMs;
use tidings::store::{Locate, Located};

use super::entries::{self, break_if};
use super::meta::Meta;
use super::spans::{self, Filter};
use crate::sqlite::rows::Rows;

/// The work of counting, in bytes read. That covers about 700,000 entries on 1,000 topics.
const MAX_WORK: u64 = 8 << 20;
/// A step of the search looks past this many damaged entries.
const MAX_DAMAGED: u64 = 256;

pub(super) fn start(rows: &Rows, meta: &Meta, locate: &Locate) -> rusqlite::Result<Located> {
    let after = search(rows, meta, locate.after, locate.since)?;
    let mut located = Located {
        after,
        count: 0,
        until: after,
    };
    if let Some(filter) = &locate.filter {
        // A count may stop early. The reader meets the failure again, and waits.
        count(rows, meta, Filter::new(filter), &mut located).ok();
    }
    Ok(located)
}

/// Returns the greatest number that is known to be stored before `since`, but at least `after`.
fn search(rows: &Rows, meta: &Meta, after: u64, since: WallMs) -> rusqlite::Result<u64> {
    if since > meta.last_at {
        return Ok(after.max(meta.last));
    }
    if since <= meta.oldest_at {
        return Ok(after);
    }
    let (mut low, mut high) = (after, meta.last);
    while low < high {
        let middle = low + (high - low).div_ceil(2);
        let mut older = None;
        entries::walk(
            rows,
            middle..=high.min(middle + MAX_DAMAGED),
            |number, entry| {
                older = entry.filter(|entry| entry.at < since).map(|_| number);
                break_if(entry.is_some())
            },
        )?;
        match older {
            Some(number) => low = number,
            None => high = middle - 1,
        }
    }
    Ok(low)
}

fn count(
    rows: &Rows,
    meta: &Meta,
    filter: Filter<'_>,
    located: &mut Located,
) -> rusqlite::Result<()> {
    let (mut through, mut work) = (located.after, 0);
    while through < meta.last && work < MAX_WORK {
        let Some(span) = spans::select(rows, meta, through + 1, filter, false)? else {
            return entries::walk(rows, through + 1..=meta.last, |number, entry| {
                // The count must be exact, so it ends before damage.
                let Some(stored) = entry else {
                    return ControlFlow::Break(());
                };
                if filter.matches(stored.topic.as_bytes()) {
                    located.count += 1;
                    located.until = number;
                }
                work += entries::work(entry);
                break_if(work >= MAX_WORK)
            });
        };
        located.count += span.numbers.len() as u64;
        located.until = span.numbers.into_iter().fold(located.until, u64::max);
        through = span.through;
        work += span.work;
    }
    Ok(())
}
