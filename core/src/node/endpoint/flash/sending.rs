//! Links the outbox to the `Sender`, which has the rules for signing, resending and retrying. Its
//! word for a record is *row*.
//!
//! The window and the slots are in memory, so each request of the sender gets its answer at once,
//! and none fails. The outbox writes the changes to the store before it runs the sender again.
//!
//! Each new signature costs a write. So the sender gets one record at a time, which keeps a
//! batch's proofs out of the slots, and its attempts at a refused fact slow down further than on a
//! disk.

use alloc::vec::Vec;
use core::task::Waker;

use super::requests::LONGEST_PAUSE;
use super::slots::Slots;
use super::why::Reason;
use super::window::{Readable, Window};
use crate::outbox::{Answer, Cause, Commit, Load, Queue, QueueId, Request, Row, Sender, Signature};
use crate::{Client, Duration, Instant, Now, WallMs};

/// The pause after each refusal of a new signature, in seconds. The last one repeats. The first
/// attempts keep the sender's own pace, so that they come before a reader gives up a missing
/// number.
const SILENCES_S: [u64; 6] = [0, 0, 8, 30, 120, LONGEST_PAUSE.as_secs()];
/// A driver takes a deadline that is not in the future for a mistake.
const SOON: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(super) struct Sending {
    sender: Sender,
    /// Whether the sender's last commit has waited for a failing store.
    was_stalled: bool,
}

impl Sending {
    pub(super) fn new(now: Now) -> Self {
        Self {
            sender: Sender::alone(now),
            was_stalled: false,
        }
    }

    pub(super) fn handle_new_records(&mut self) {
        self.sender.handle_stored();
    }

    pub(super) fn handle_failing_put(&mut self) {
        self.was_stalled = true;
    }

    /// Whether there was a link at the last `advance`.
    pub(super) fn has_link(&self) -> bool {
        self.sender.has_link()
    }

    /// Runs the sender, and serves one request. Returns false if it has none.
    pub(super) fn advance(
        &mut self,
        client: &mut Client,
        now: Now,
        window: &mut Window,
        slots: &mut Slots,
    ) -> bool {
        if !client.is_open() {
            self.sender.close();
        }
        // `news_deadline` takes the place of a waker.
        self.sender.drive(client, now, Waker::noop());
        let answer = match self.sender.poll_request() {
            Some(Request::Find(from)) => Answer::Found(find(window, now, from)),
            Some(Request::Load(load)) => {
                client.entropy_mut().refresh();
                load_one(window, &load)
            }
            Some(Request::Commit(commit)) => {
                #[cfg(feature = "testbed")]
                super::journal::record_withdrawals(client, now, &commit, window);
                self.apply(commit, now, window, slots);
                Answer::Done
            }
            Some(Request::Tally | Request::Unlock) => Answer::Done,
            None => return false,
        };
        self.sender.handle_answer(answer);
        true
    }

    fn apply(&mut self, commit: Commit, now: Now, window: &mut Window, slots: &mut Slots) {
        for (place, signatures) in commit.signatures {
            self.replace_signatures(place, signatures, now, window, slots);
        }
        for aside in commit.set_aside {
            if let Some(loaded) = window.queued_mut(aside.queue, aside.index) {
                loaded.set_aside(aside.reason);
            }
        }
        for (queue, end) in commit.removed {
            window.handle_accepted(queue, end);
        }
        // A signature that has expired on its way into the store is not the stations' fault.
        let was_stalled = core::mem::take(&mut self.was_stalled);
        for held in commit.held {
            let is_excused = was_stalled && held.cause == Cause::Unanswered;
            let Some(loaded) = window.oldest_mut(held.queue).filter(|_| !is_excused) else {
                continue;
            };
            loaded.hold(Reason::Delayed(held.cause));
            let silence = u64::try_from(held.silent_until.since(now.wall)).unwrap_or(0);
            if let Some(readable) = &mut loaded.readable {
                let until = now.mono.saturating_add(Duration::from_millis(silence));
                readable.silent_until = readable.silent_until.max(until);
            }
        }
    }

    fn replace_signatures(
        &self,
        (queue, index): (QueueId, u64),
        signatures: Vec<Signature>,
        now: Now,
        window: &mut Window,
        slots: &mut Slots,
    ) {
        let Some(readable) = window
            .queued_mut(queue, index)
            .and_then(|it| it.readable.as_mut())
        else {
            return;
        };
        let earlier = core::mem::replace(&mut readable.signatures, signatures.clone());
        if signatures
            .last()
            .is_some_and(|last| !earlier.contains(last))
        {
            let checksum = readable.checksum;
            slots.put(checksum, signatures, |it| window.find(it).is_some());
        } else if self.sender.has_link() {
            // The record forgets a signature that no station has taken. The slot may keep that
            // one, which saves a write.
            let silence = SILENCES_S[readable.refusals.min(SILENCES_S.len() - 1)];
            readable.silent_until = now.mono.saturating_add(Duration::from_secs(silence));
            readable.refusals = readable.refusals.saturating_add(1);
        }
    }

    /// When the sender must run again for an outcome, or because its link has begun or ended. The
    /// endpoint's timers can cause those without a step.
    pub(super) fn news_deadline(&self, client: &Client, now: Instant) -> Option<Instant> {
        let has_link = client.is_open() && client.has_link();
        let has_news = client.has_settled_stored() || has_link != self.has_link();
        has_news.then(|| now.saturating_add(SOON))
    }

    /// When the sender's own timers are due. That can be in the past while the store is behind.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.sender.poll_timeout()
    }
}

fn find(window: &Window, now: Now, from: QueueId) -> Option<Queue> {
    let id = window.queues().filter(|id| *id >= from).min()?;
    let mut records = window.sendable(id);
    let (start, first) = records.next()?;
    let silence = first.silent_until.saturating_since(now.mono);
    Some(Queue {
        id,
        realm: first.record.realm,
        topic: first.record.topic.clone(),
        rows: start..start + 1 + records.count() as u64,
        silent_until: now.wall.saturating_add(silence.as_millis() as u64),
        cuts: 0,
    })
}

fn load_one(window: &Window, load: &Load) -> Answer {
    let mut records = window.sendable(load.queue);
    let found = records.find(|(index, _)| *index == load.rows.start);
    // Each start of a device begins an epoch, and a reader judges each epoch by itself.
    let row = found.map(|(_, first)| {
        let later = records.filter(|(_, it)| it.record.epoch == first.record.epoch);
        let last = later.filter_map(|(_, it)| it.signatures.last()).last();
        to_row(first, last.map_or(WallMs::new(0), |it| it.published_at))
    });
    Answer::Loaded(Vec::from_iter(row.map(Some)))
}

fn to_row(readable: &Readable, queue_signed_at: WallMs) -> Row {
    let record = &readable.record;
    Row {
        epoch: record.epoch,
        seq: record.seq,
        stored_at: record.stored_at,
        ttl_ms: record.ttl_ms,
        group_len: record.group_len,
        payload: record.payload.clone(),
        signatures: readable.signatures.clone(),
        queue_signed_at,
    }
}
