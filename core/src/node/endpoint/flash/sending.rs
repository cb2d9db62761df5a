//! Links the outbox to the `Sender`, which has the rules for signing, resending and retrying.
//!
//! The window and the slots are in memory, so each request of the sender gets its answer at once,
//! and none fails. The outbox writes the changes to the store before it runs the sender again.
//!
//! Each new signature costs a write. So the sender gets one row at a time, which keeps a batch's
//! proofs out of the slots, and its attempts at a refused fact slow down further than on a disk.

use alloc::sync::Arc;
use alloc::task::Wake;
use alloc::vec::Vec;
use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::Relaxed;
use core::task::Waker;

use super::slots::Slots;
use super::why::Reason;
use super::window::Window;
use crate::outbox::{Answer, Commit, Load, Queue, QueueId, Request, Sender, Signature};
use crate::{Client, Duration, Instant, Now};

/// The pause after each refusal of a new signature, in seconds. The last one repeats. The first
/// attempts keep the sender's own pace, so that they come before a reader gives up a missing
/// number.
const SILENCES_S: [u64; 6] = [0, 0, 8, 30, 120, 300];
/// A driver takes a deadline that is not in the future for a mistake.
const SOON: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(super) struct Sending {
    sender: Sender,
    news: Arc<News>,
}

/// Whether the client has an outcome for the sender, or its links have changed.
#[derive(Debug, Default)]
struct News(AtomicBool);

impl Wake for News {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

impl Sending {
    pub(super) fn new(now: Now) -> Self {
        Self {
            sender: Sender::new(now),
            news: Arc::default(),
        }
    }

    pub(super) fn handle_new_rows(&mut self) {
        self.sender.handle_stored();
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
        let waker = Waker::from(self.news.clone());
        self.sender.drive(client, now, &waker);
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

    fn apply(&self, commit: Commit, now: Now, window: &mut Window, slots: &mut Slots) {
        for (place, signatures) in commit.signatures {
            self.replace_signatures(place, signatures, now, window, slots);
        }
        for row in commit.set_aside {
            if let Some(entry) = window.row_mut(row.queue, row.index) {
                entry.set_aside(row.reason);
            }
        }
        for (queue, end) in commit.removed {
            window.handle_accepted(queue, end);
        }
        for held in commit.held {
            let Some(entry) = window.oldest_mut(held.queue) else {
                continue;
            };
            entry.hold(Reason::Delayed(held.cause));
            let silence = u64::try_from(held.silent_until.since(now.wall)).unwrap_or(0);
            if let Some(fact) = &mut entry.fact {
                let until = now.mono.saturating_add(Duration::from_millis(silence));
                fact.silent_until = fact.silent_until.max(until);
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
        let Some(fact) = window.row_mut(queue, index).and_then(|it| it.fact.as_mut()) else {
            return;
        };
        let earlier = core::mem::replace(&mut fact.record.row.signatures, signatures.clone());
        if signatures
            .last()
            .is_some_and(|last| !earlier.contains(last))
        {
            let checksum = fact.checksum;
            slots.put(checksum, signatures, |it| window.find(it).is_some());
        } else if self.sender.has_link() {
            // The row forgets a signature that no station has taken. The slot may keep that one,
            // which saves a write.
            let silence = SILENCES_S[fact.refusals.min(SILENCES_S.len() - 1)];
            fact.silent_until = now.mono.saturating_add(Duration::from_secs(silence));
            fact.refusals = fact.refusals.saturating_add(1);
        }
    }

    /// Call it before polling the endpoint, which can cause news without returning a step for them.
    pub(super) fn clear_news(&self) {
        self.news.0.store(false, Relaxed);
    }

    /// When the sender must run again. That can be in the past while the store is behind.
    pub(super) fn deadline(&self, now: Instant) -> Option<Instant> {
        match self.news.0.load(Relaxed) {
            true => Some(now.saturating_add(SOON)),
            false => self.sender.poll_timeout(),
        }
    }
}

fn find(window: &Window, now: Now, from: QueueId) -> Option<Queue> {
    let id = window.queues().filter(|id| *id >= from).min()?;
    let mut rows = window.sendable(id);
    let (start, first) = rows.next()?;
    let silence = first.silent_until.saturating_since(now.mono);
    Some(Queue {
        id,
        realm: first.record.realm,
        topic: first.record.topic.clone(),
        rows: start..start + 1 + rows.count() as u64,
        silent_until: now.wall.saturating_add(silence.as_millis() as u64),
    })
}

fn load_one(window: &Window, load: &Load) -> Answer {
    let mut rows = window.sendable(load.queue);
    let found = rows.find(|(index, _)| *index == load.rows.start);
    let row = found.map(|(_, fact)| Some(fact.record.row.clone()));
    Answer::Loaded(Vec::from_iter(row))
}
