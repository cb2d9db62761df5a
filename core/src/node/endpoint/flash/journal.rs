//! Describes an outbox's work for the test bed's checker. Only the feature `testbed` compiles this.

use super::format::{Record, SlotValue, Unreadable};
use super::window::Window;
use super::{Outbox, Work};
use crate::journal::{Entry, Fact, OutboxEvent, record};
use crate::outbox::Commit;
use crate::wire::SKEW_MS;
use crate::{Client, NodeId, Now, SequenceId};

pub(super) fn opened(slots: &[Result<SlotValue, Unreadable>]) -> Entry {
    let has_slots = slots.iter().any(|it| !matches!(it, Err(Unreadable::Empty)));
    Entry::Outbox(OutboxEvent::Opened { has_slots })
}

/// Records the signatures that `commit` is about to take from their records.
pub(super) fn record_withdrawals(
    client: &mut Client,
    now: Now,
    commit: &Commit,
    window: &mut Window,
) {
    for (&(queue, index), kept) in &commit.signatures {
        let Some(loaded) = window.queued_mut(queue, index) else {
            continue;
        };
        let earlier = loaded.readable.iter().flat_map(|it| &it.signatures);
        for signature in earlier.filter(|it| !kept.contains(it)) {
            let event = OutboxEvent::Withdrawn(loaded.key, signature.published_at);
            record!(client, now, Entry::Outbox(event));
        }
    }
}

impl Outbox {
    /// The journal's entry for work that `poll` is about to return.
    pub(super) fn entry_for(&self, node: NodeId, work: &Work<'_>) -> Option<Entry> {
        Some(Entry::Outbox(match *work {
            Work::Append(key, _) => {
                OutboxEvent::Numbered(key, describe(node, self.intake.numbered()?.1))
            }
            Work::Lost(key, _) => OutboxEvent::GivenUp(key),
            Work::Put(..) => {
                let (_, value) = self.slots.next_write()?;
                let (key, record) = self.window.find(value.record)?;
                let (signature, mut fact) = (value.signatures.last()?, describe(node, record));
                let life = signature.expires_at.since(signature.published_at);
                fact.date = signature.published_at;
                fact.ttl_ms = fact
                    .ttl_ms
                    .map(|_| life.unsigned_abs().saturating_sub(SKEW_MS));
                OutboxEvent::Signed(key, fact)
            }
            Work::Remove(key) => self.window.event_of_removal(key)?,
            Work::Stored(_, key) => OutboxEvent::Stored(key),
            Work::Failing(_) | Work::Held(..) | Work::Next(_) | Work::Step(_) => return None,
        }))
    }

    pub(super) fn idle_entry(&self) -> Entry {
        let is_empty = self.is_empty();
        Entry::Outbox(OutboxEvent::Idle { is_empty })
    }
}

fn describe(publisher: NodeId, record: &Record) -> Fact {
    Fact {
        realm: record.realm,
        of: SequenceId {
            publisher,
            topic: record.topic.clone(),
            epoch: record.epoch,
        },
        seq: record.seq,
        date: record.stored_at,
        ttl_ms: record.ttl_ms.map(u64::from),
        is_anycast: false,
        payload: Fact::digest(&record.payload),
    }
}
