//! An outbox's folder in memory. A power cut loses any tail of the changes since the last sync.

use alloc::collections::BTreeMap;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use tidings::WallMs;
use tidings::outbox::{Commit, Load, Queue, QueueId, Row};
use tidings::tally::{Book, Id, Occasion, Range, Tally};

use crate::keys::Keys;

#[derive(Clone, Debug, Default)]
struct Stored {
    topic: String,
    first: u64,
    rows: VecDeque<Row>,
    silent_until: Option<WallMs>,
    cuts: u8,
}

#[derive(Clone, Debug, Default)]
struct State {
    queues: BTreeMap<QueueId, Stored>,
    /// Present if the outbox makes tallies.
    book: Option<Book>,
    /// The id of the next tally, unless a run has begun since.
    next_tally: Id,
}

/// The queue of the tallies follows those of the facts, so that no round favours it.
const TALLIES: QueueId = 256;

/// A request for the tallies that are due.
#[derive(Debug)]
pub(super) struct Tallying {
    pub(super) topic: String,
    pub(super) now: WallMs,
    pub(super) every: u64,
    pub(super) is_closing: bool,
    /// Whether a tally is made even before its interval ends.
    pub(super) is_forced: bool,
    pub(super) is_new_run: bool,
}

#[derive(Debug)]
enum Change {
    /// The last field is the number of the publication.
    Append(QueueId, String, Row, usize),
    Commit(Commit),
    Tally(Tallying),
}

#[derive(Debug)]
pub(super) struct OutboxDisk {
    current: State,
    synced: State,
    unsynced: Vec<Change>,
}

impl OutboxDisk {
    pub(super) fn new(has_tallies: bool) -> Self {
        let state = State {
            book: has_tallies.then(Book::default),
            ..State::default()
        };
        Self {
            current: state.clone(),
            synced: state,
            unsynced: Vec::new(),
        }
    }

    pub(super) fn tally_due_at(&self, every: u64) -> Option<WallMs> {
        Some(self.current.book.as_ref()?.due_at(every))
    }

    /// Returns the queue of the tallies if it has rows, and whether any is new.
    pub(super) fn tally(&mut self, request: Tallying) -> (Vec<Queue>, bool) {
        let before = self.current.next_tally;
        self.change(Change::Tally(request));
        let waiting = self.find(TALLIES).filter(|queue| queue.id == TALLIES);
        (Vec::from_iter(waiting), self.current.next_tally != before)
    }

    /// The `until` of each tally that a commit removes.
    pub(super) fn sent_tallies(&self, commit: &Commit) -> Vec<WallMs> {
        let sent = commit
            .removed
            .get(&TALLIES)
            .zip(self.current.queues.get(&TALLIES));
        let rows = sent
            .iter()
            .flat_map(|(end, it)| it.rows.iter().take((*end - it.first) as usize));
        rows.filter_map(|row| Some(Tally::decode(&row.payload)?.until))
            .collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.current
            .queues
            .values()
            .all(|queue| queue.rows.is_empty())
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
        let mut queues = self.current.queues.range(from..);
        let (id, queue) = queues.find(|(_, queue)| !queue.rows.is_empty())?;
        Some(Queue {
            id: *id,
            realm: Keys::realm(),
            topic: queue.topic.clone(),
            rows: queue.first..queue.first + queue.rows.len() as u64,
            silent_until: queue.silent_until.unwrap_or(WallMs::new(0)),
            cuts: queue.cuts,
        })
    }

    /// Returns at most `most` rows, as a store does whose rows are large.
    pub(super) fn load(&self, load: &Load, most: usize) -> Vec<Option<Row>> {
        let queue = &self.current.queues[&load.queue];
        let indices = load.rows.clone().take(most);
        let rows = indices.map(|index| &queue.rows[(index - queue.first) as usize]);
        let last = queue.rows.iter().rev().find_map(|it| it.signatures.last());
        let queue_signed_at = last.map_or(WallMs::new(0), |it| it.published_at);
        let dated = |row: &Row| Row {
            queue_signed_at,
            ..row.clone()
        };
        rows.map(dated).map(Some).collect()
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
            Change::Commit(_) | Change::Tally(_) => None,
        };
        lost.filter_map(number).collect()
    }
}

fn apply(state: &mut State, change: &Change) {
    let queues = &mut state.queues;
    let commit = match change {
        Change::Append(id, topic, row, _) => {
            let queue = queues.entry(*id).or_default();
            queue.topic.clone_from(topic);
            return queue.rows.push_back(row.clone());
        }
        Change::Commit(commit) => commit,
        Change::Tally(request) => return tally(state, request),
    };
    for ((id, index), signatures) in &commit.signatures {
        let queue = queues.entry(*id).or_default();
        let row = &mut queue.rows[(index - queue.first) as usize];
        row.signatures.clone_from(signatures);
    }
    for (id, end) in &commit.removed {
        let queue = queues.entry(*id).or_default();
        for row in queue.rows.drain(..(end - queue.first) as usize) {
            if let Some(book) = state.book.as_mut().filter(|_| *id != TALLIES) {
                book.add(Range {
                    topic: queue.topic.clone(),
                    epoch: row.epoch,
                    first: row.seq,
                    last: row.seq,
                });
            }
        }
        (queue.first, queue.silent_until, queue.cuts) = (*end, None, 0);
    }
    for held in &commit.held {
        let queue = queues.entry(held.queue).or_default();
        (queue.silent_until, queue.cuts) = (Some(held.silent_until), held.cuts);
    }
    let is_waiting = queues.get(&TALLIES).is_some_and(|it| !it.rows.is_empty());
    if let Some(book) = &mut state.book
        && is_waiting
        && commit.signatures.keys().any(|(id, _)| *id != TALLIES)
    {
        book.handle_overtaken();
    }
}

fn tally(state: &mut State, request: &Tallying) {
    let Some(book) = &mut state.book else { return };
    let facts = state.queues.iter().filter(|(id, _)| **id != TALLIES);
    let mut rows = facts.clone().flat_map(|(_, queue)| &queue.rows);
    let fronts = facts.filter_map(|(_, queue)| queue.rows.front());
    let mut occasion = Occasion {
        now: request.now,
        every: request.every,
        oldest: None,
        has_signed: rows.any(|row| !row.signatures.is_empty()),
        is_held: (state.queues.get(&TALLIES)).is_some_and(|it| !it.rows.is_empty()),
        is_closing: request.is_closing,
    };
    fronts.for_each(|row| occasion.add_waiting(Some(row.stored_at)));
    if request.is_forced {
        book.handle_opened();
    }
    let mut next = match request.is_new_run {
        true => (book.new_epoch(request.now), 1),
        false => state.next_tally,
    };
    let queue = state.queues.entry(TALLIES).or_default();
    queue.topic.clone_from(&request.topic);
    for payload in book.cut(&occasion, next) {
        queue.rows.push_back(Row {
            epoch: next.0,
            seq: next.1,
            stored_at: request.now,
            ttl_ms: None,
            group_len: 0,
            payload: payload.into(),
            signatures: Vec::new(),
            queue_signed_at: WallMs::new(0),
        });
        next.1 += 1;
        state.next_tally = next;
    }
}
