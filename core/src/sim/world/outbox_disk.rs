//! An outbox's folder in memory. A power cut loses any tail of the changes since the last sync.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;

use crate::WallMs;
use crate::outbox::{Commit, Load, Queue, QueueId, Row};
use crate::sim::keys::Keys;

#[derive(Clone, Debug, Default)]
struct Stored {
    topic: String,
    first: u64,
    rows: VecDeque<Row>,
    silent_until: Option<WallMs>,
}

type Queues = BTreeMap<QueueId, Stored>;

#[derive(Debug)]
enum Change {
    /// The last field is the number of the publication.
    Append(QueueId, String, Row, usize),
    Commit(Commit),
}

#[derive(Debug, Default)]
pub(super) struct OutboxDisk {
    current: Queues,
    synced: Queues,
    unsynced: Vec<Change>,
}

impl OutboxDisk {
    pub(super) fn is_empty(&self) -> bool {
        self.current.values().all(|queue| queue.rows.is_empty())
    }

    pub(super) fn append(&mut self, queue: QueueId, topic: &str, row: Row, number: usize) {
        self.change(Change::Append(queue, topic.into(), row, number));
    }

    pub(super) fn commit(&mut self, commit: Commit) {
        self.change(Change::Commit(commit));
    }

    fn change(&mut self, change: Change) {
        apply(&mut self.current, &change);
        self.unsynced.push(change);
    }

    pub(super) fn find(&self, from: QueueId) -> Option<Queue> {
        let mut queues = self.current.range(from..);
        let (id, queue) = queues.find(|(_, queue)| !queue.rows.is_empty())?;
        Some(Queue {
            id: *id,
            realm: Keys::realm(),
            topic: queue.topic.clone(),
            rows: queue.first..queue.first + queue.rows.len() as u64,
            silent_until: queue.silent_until.unwrap_or(WallMs::new(0)),
        })
    }

    /// Returns at most `most` rows, as a store does whose rows are large.
    pub(super) fn load(&self, load: &Load, most: usize) -> Vec<Option<Row>> {
        let queue = &self.current[&load.queue];
        let indices = load.rows.clone().take(most);
        let rows = indices.map(|index| &queue.rows[(index - queue.first) as usize]);
        rows.cloned().map(Some).collect()
    }

    pub(super) fn unsynced(&self) -> usize {
        self.unsynced.len()
    }

    pub(super) fn sync(&mut self) {
        for change in self.unsynced.drain(..) {
            apply(&mut self.synced, &change);
        }
    }

    /// Keeps this many of the unsynced changes. Returns the publications that are gone.
    pub(super) fn cut_power(&mut self, kept: usize) -> Vec<usize> {
        let lost = self.unsynced.split_off(kept).into_iter();
        self.sync();
        self.current = self.synced.clone();
        let number = |change| match change {
            Change::Append(.., number) => Some(number),
            Change::Commit(_) => None,
        };
        lost.filter_map(number).collect()
    }
}

fn apply(queues: &mut Queues, change: &Change) {
    let commit = match change {
        Change::Append(id, topic, row, _) => {
            let queue = queues.entry(*id).or_default();
            queue.topic.clone_from(topic);
            return queue.rows.push_back(row.clone());
        }
        Change::Commit(commit) => commit,
    };
    for ((id, index), signatures) in &commit.signatures {
        let queue = queues.entry(*id).or_default();
        let row = &mut queue.rows[(index - queue.first) as usize];
        row.signatures.clone_from(signatures);
    }
    for (id, end) in &commit.removed {
        let queue = queues.entry(*id).or_default();
        queue.rows.drain(..(end - queue.first) as usize);
        (queue.first, queue.silent_until) = (*end, None);
    }
    for held in &commit.held {
        queues.entry(held.queue).or_default().silent_until = Some(held.silent_until);
    }
}
