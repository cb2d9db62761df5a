//! Decides whether a node's table of recent publications may have forgotten an entry early.
//!
//! The journals do not show that table, so this counts the entries that it can have had. A fact
//! gets one for each exclusive reader that wants it, and one for all other such readers together.

use alloc::vec::Vec;

use super::{Checker, World};
use crate::journal::{Fact, Run};
use crate::{NodeId, Subscribe, WallMs};

/// "Other modes, and other publishers": by the true time `date`, the table of `run` was full, or
/// it was half full and `publisher` held a quarter of it.
pub(super) fn may_evict(checker: &Checker, run: Run, publisher: NodeId, date: WallMs) -> bool {
    let readers = (checker.readers.iter())
        .filter(|it| it.run == run && it.subscribed.is_some_and(|at| at.date <= date));
    let requests = Vec::from_iter(readers.filter_map(|it| it.request.as_ref()));
    let (mut all, mut own) = (0, 0);
    for known in checker.facts.iter() {
        if known.published.is_none_or(|at| at.date <= date) {
            let entries = count_entries(&requests, &known.fact);
            all += entries;
            own += entries * usize::from(known.fact.of.publisher == publisher);
        }
    }
    let capacity = checker.limits(run).dedup_entries;
    all >= capacity || all > capacity / 2 && own >= capacity.div_ceil(4)
}

fn count_entries(requests: &[&Subscribe], fact: &Fact) -> usize {
    let mut wanting = requests.iter().filter(|it| World::may_want(it, fact));
    let exclusive = wanting.clone().filter(|it| it.is_exclusive()).count();
    exclusive + usize::from(wanting.any(|it| !it.is_exclusive()))
}
