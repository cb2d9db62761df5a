//! The backoff for a topic in the publisher's disk queue (*outbox*) whose oldest message (*row*)
//! could not be sent.
//!
//! Signing and syncing a whole backlog for each retry would be wasted work while a station refuses
//! the topic. So the sender *holds* the topic's queue, and after a pause tries only its oldest row,
//! as a *probe*. The pause doubles with each failure, within bounds that depend on the cause. The
//! hold ends when that row has left the queue, and the sender never gives up before then. The
//! sender reports a cause if it differs from the row's last one, or if it sets `silent_until`. It
//! does not report `KeysPending`.
//!
//! A topic is *denied* while the node lacks the membership or the permission to send it. Only an
//! operator can end that, so after `DENIAL_PATIENCE` the probes become rare. A new link tries at
//! once.
//!
//! A long row that was *cut* by a lost link would block the next link too. So it lets the other
//! topics go first there, for up to `HEAD_START`, and its pause grows faster.
//!
//! Holds are in memory, but two things reach every process through the store. A queue's
//! `silent_until` forbids even a probe. Its count of `cuts` makes the next sender yield to the
//! other topics too, and sets the pause after a further cut. A sender that meets a cut row for the
//! first time takes only the shortest pause, because its link may be a better one.

use core::ops::RangeBounds;

use super::cause::Cause;
use super::requests::{Queue, QueueId};
use crate::code::PublishRefusal::{Expired, NotYetValid};
use crate::collections::btree::BTreeMap;
use crate::wire::{MAX_TTL_MS, SKEW_MS};
use crate::{Duration, Instant, Now, soonest};

/// The first and the longest pause before a probe. The first is shorter than a reader's wait for a
/// missing number.
const PAUSES: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(8)];
/// Replaces `PAUSES` while the group's first keys are under way. Such a probe is cheap, because it
/// writes nothing.
const KEY_PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(250)];
/// Replaces `PAUSES` while stations refuse the dates of a wrong clock. The node notices when its
/// own clock is corrected, but only a probe shows that the station's was.
const CLOCK_PAUSES: [Duration; 2] = [PAUSES[0], Duration::from_secs(600)];
/// How long a denied topic keeps `PAUSES`. A new member's records may still be on their way.
const DENIAL_PATIENCE: Duration = Duration::from_secs(600);
/// The pause before each later probe.
const DENIED_PAUSE: Duration = Duration::from_secs(300);
/// Replaces `PAUSES` for a cut row, of which each attempt may waste a whole link.
const CUT_PAUSES: [Duration; 2] = CLOCK_PAUSES;
const CUT_FACTOR: u32 = 8;
/// How long a cut row leaves a new link to the other topics, if they need it.
const HEAD_START: Duration = Duration::from_secs(15);
/// A `silent_until` that is further away than this was stored under a wrong clock, and is ignored.
const MAX_SILENCE_MS: i64 = MAX_TTL_MS as i64 + 3 * SKEW_MS as i64;

#[derive(Debug)]
struct Hold {
    /// The index of the row that was not accepted.
    row: u64,
    /// The last cause that was reported.
    cause: Option<Cause>,
    pause: Duration,
    /// The pause while keys are under way. It leaves `pause` as it is.
    key_pause: Duration,
    /// How often the row was cut, in any process.
    cuts: u8,
    /// When the row last failed, or the sender learnt of a cut. A head start begins no earlier.
    held_at: Instant,
    /// Whether the last attempt has found the keys under way.
    awaits_keys: bool,
    /// Since when the queue has been denied. This outlasts a row that expires meanwhile.
    denied_since: Option<Instant>,
    probe_at: Instant,
}

impl Hold {
    fn new(now: Instant, row: u64, denied_since: Option<Instant>) -> Self {
        Self {
            row,
            cause: None,
            pause: Duration::ZERO,
            key_pause: Duration::ZERO,
            cuts: 0,
            held_at: now,
            awaits_keys: false,
            denied_since,
            probe_at: now,
        }
    }

    fn is_long_denied(&self, now: Instant) -> bool {
        (self.denied_since).is_some_and(|since| now.saturating_since(since) >= DENIAL_PATIENCE)
    }
}

/// How many rows of a queue may enter the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Allowed {
    All,
    Oldest,
    /// The others may follow as soon as the oldest is signed, because no station has objected.
    OldestUntilSigned,
    None,
}

/// The held queues. There is at most one entry for each queue of the store.
#[derive(Debug, Default)]
pub(super) struct Holds {
    by_queue: BTreeMap<QueueId, Hold>,
    /// The first probe among the queues that were held or passed over since the last timeout.
    timer: Option<Instant>,
    is_clock_wrong: bool,
    /// When the client last got a link after it had none.
    linked_at: Instant,
}

impl Holds {
    /// Holds a queue at `row`. Returns whether the cause must be reported.
    pub(super) fn insert(&mut self, now: Instant, queue: QueueId, row: u64, cause: Cause) -> bool {
        let mut hold = self.take(now, queue, row);
        if cause != Cause::KeysPending {
            hold.denied_since = cause.is_denial().then(|| hold.denied_since.unwrap_or(now));
        }
        let is_long_denied = hold.is_long_denied(now);
        let double = |pause: &mut Duration, [least, most]: [Duration; 2]| {
            *pause = pause.saturating_mul(2).clamp(least, most);
            *pause
        };
        let pause = match cause {
            Cause::KeysPending => double(&mut hold.key_pause, KEY_PAUSES),
            Cause::Refused(Expired | NotYetValid) if self.is_clock_wrong => {
                double(&mut hold.pause, CLOCK_PAUSES)
            }
            Cause::Cut => {
                hold.cuts = hold.cuts.saturating_add(1);
                cut_pause(hold.cuts)
            }
            _ if is_long_denied => double(&mut hold.pause, [DENIED_PAUSE; 2]),
            _ => double(&mut hold.pause, PAUSES),
        };
        (hold.held_at, hold.probe_at) = (now, now.saturating_add(pause));
        self.timer = soonest(self.timer, Some(hold.probe_at));
        hold.awaits_keys = cause == Cause::KeysPending;
        let is_new = !hold.awaits_keys && hold.cause.replace(cause) != Some(cause);
        self.by_queue.insert(queue, hold);
        is_new
    }

    /// Removes the hold of a queue, and returns it or a new one for `row`.
    fn take(&mut self, now: Instant, queue: QueueId, row: u64) -> Hold {
        let earlier = self.by_queue.remove(&queue);
        let denied_since = earlier.as_ref().and_then(|hold| hold.denied_since);
        let same = earlier.filter(|hold| hold.row == row);
        same.unwrap_or_else(|| Hold::new(now, row, denied_since))
    }

    fn get(&self, queue: QueueId, row: u64) -> Option<&Hold> {
        self.by_queue.get(&queue).filter(|hold| hold.row == row)
    }

    /// The last cause that was reported for a queue that is still held.
    pub(super) fn cause(&self, queue: QueueId) -> Option<Cause> {
        self.by_queue.get(&queue)?.cause
    }

    /// How often the row at which a queue is held was cut.
    pub(super) fn cuts(&self, queue: QueueId) -> u8 {
        self.by_queue.get(&queue).map_or(0, |hold| hold.cuts)
    }

    /// Counts a first cut of a row that this sender has not held yet. Returns whether it did.
    pub(super) fn presume_cut(&mut self, now: Instant, queue: QueueId, row: u64) -> bool {
        let is_new = self.get(queue, row).is_none();
        if is_new {
            self.adopt_cuts(now, (queue, row), 1);
        }
        is_new
    }

    /// Takes over the cuts that other senders have counted.
    fn adopt_cuts(&mut self, now: Instant, (queue, row): (QueueId, u64), cuts: u8) {
        let known = self.get(queue, row).map_or(0, |hold| hold.cuts);
        if cuts > known {
            let mut hold = self.take(now, queue, row);
            let pause = cut_pause(if known == 0 { 1 } else { cuts });
            (hold.cuts, hold.held_at, hold.probe_at) = (cuts, now, now.saturating_add(pause));
            self.timer = soonest(self.timer, Some(hold.probe_at));
            self.by_queue.insert(queue, hold);
        }
    }

    pub(super) fn handle_new_link(&mut self, now: Instant) {
        self.linked_at = now;
        self.probe_now(now, |hold| hold.is_long_denied(now));
    }

    /// Ends the denial of a queue, because a station has accepted one of its rows.
    pub(super) fn handle_accepted(&mut self, queue: QueueId) {
        if let Some(hold) = self.by_queue.get_mut(&queue) {
            hold.denied_since = None;
        }
    }

    fn probe_now(&mut self, now: Instant, select: impl Fn(&Hold) -> bool) {
        for hold in self.by_queue.values_mut().filter(|hold| select(hold)) {
            (hold.probe_at, self.timer) = (now, Some(now));
        }
    }

    /// Whether a cut row must wait for other topics. The first round finds those.
    fn others_go_first(&self, now: Instant, cut: &Hold, is_busy: bool) -> bool {
        let age = now.saturating_since(self.linked_at.max(cut.held_at));
        let await_keys = || (self.by_queue.values()).any(|hold| hold.awaits_keys && hold.cuts == 0);
        age < CUT_PAUSES[0] || age < HEAD_START && (is_busy || await_keys())
    }

    /// `is_busy` says whether the window has other topics.
    pub(super) fn check(&mut self, now: Now, queue: &Queue, is_busy: bool) -> Allowed {
        self.adopt_cuts(now.mono, (queue.id, queue.rows.start), queue.cuts);
        let hold = self.by_queue.get(&queue.id);
        let probe_at = match hold.filter(|hold| hold.row == queue.rows.start) {
            _ if (1..=MAX_SILENCE_MS).contains(&queue.silent_until.since(now.wall)) => {
                now.mono.saturating_add(PAUSES[1])
            }
            Some(hold) if hold.probe_at <= now.mono => match hold.cause {
                _ if hold.cuts > 0 && self.others_go_first(now.mono, hold, is_busy) => {
                    now.mono.saturating_add(CUT_PAUSES[0])
                }
                None | Some(Cause::Cut) => return Allowed::OldestUntilSigned,
                Some(_) => return Allowed::Oldest,
            },
            Some(hold) => hold.probe_at,
            None => {
                if hold.is_some_and(|hold| hold.denied_since.is_none()) {
                    self.by_queue.remove(&queue.id);
                }
                return Allowed::All;
            }
        };
        self.timer = soonest(self.timer, Some(probe_at));
        Allowed::None
    }

    /// Notes whether the clock is known to be wrong. When that ends, every queue probes at once.
    pub(super) fn handle_clock(&mut self, now: Instant, is_wrong: bool) {
        if core::mem::replace(&mut self.is_clock_wrong, is_wrong) && !is_wrong {
            self.probe_now(now, |_| true);
        }
    }

    /// Forgets the queues that have no rows any more.
    pub(super) fn remove(&mut self, empty: impl RangeBounds<QueueId>) {
        self.by_queue.extract_if(empty, |_, _| true).for_each(drop);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.timer
    }

    /// Returns whether a queue may be due for its probe.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> bool {
        self.timer.take_if(|at| *at <= now).is_some()
    }
}

/// The pause after a row has been cut this often.
fn cut_pause(cuts: u8) -> Duration {
    let factor = CUT_FACTOR.saturating_pow(cuts.saturating_sub(1).into());
    CUT_PAUSES[0].saturating_mul(factor).min(CUT_PAUSES[1])
}
