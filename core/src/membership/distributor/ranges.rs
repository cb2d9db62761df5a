//! Decides whether a member that asks for an old key gets only that key, or the whole *range* of
//! keys around it.
//!
//! A replay needs one key after another, but a last value needs only one, and a range has up to
//! 30 kB. A caller therefore gets single keys until it asks for a second one of the same range.
//! From then on it gets whole ranges, so a replay makes only one request more, however long it is.
//!
//! The distributor forgets a caller that has not asked for `FORGET_AFTER`. While it remembers
//! `MAX_CALLERS`, any further one gets whole ranges, which costs bytes but loses nothing.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::collections::btree::BTreeMap;
use crate::keyring::KeyPeriod;
use crate::{Duration, Instant, NodeId};

/// On a slow link, the facts of one key can take minutes.
const FORGET_AFTER: Duration = Duration::from_secs(300);
const MAX_CALLERS: usize = 4096;
/// The single keys that are remembered for a caller. A member asks for up to 12 ranges at once.
const MAX_SINGLES: usize = 16;

#[derive(Debug, Default)]
struct Caller {
    asked_at: Instant,
    /// The ids of the last keys that it has got alone, the newest first.
    singles: VecDeque<[u8; 8]>,
    is_replaying: bool,
}

#[derive(Debug, Default)]
pub(super) struct Ranges {
    callers: BTreeMap<NodeId, Caller>,
}

impl Ranges {
    /// Cuts `range` down to the requested key, unless its caller will probably need the others.
    pub(super) fn narrow(
        &mut self,
        now: Instant,
        (caller, requested): (NodeId, [u8; 8]),
        range: &mut Vec<KeyPeriod>,
    ) {
        let is_full = self.callers.len() >= MAX_CALLERS && !self.callers.contains_key(&caller);
        if range.len() <= 1 || is_full {
            return;
        }
        let caller = self.callers.entry(caller).or_default();
        caller.asked_at = now;
        caller.singles.retain(|id| *id != requested);
        let has_got = |period: &KeyPeriod| caller.singles.contains(period.key().id());
        caller.is_replaying |= range.iter().any(has_got);
        if !caller.is_replaying {
            caller.singles.truncate(MAX_SINGLES - 1);
            caller.singles.push_front(requested);
            range.retain(|period| *period.key().id() == requested);
        }
    }

    pub(super) fn sweep(&mut self, now: Instant) {
        self.callers
            .retain(|_, caller| now.saturating_since(caller.asked_at) < FORGET_AFTER);
    }
}
