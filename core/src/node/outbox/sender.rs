//! Sends the messages that wait in a publisher's disk queue (*outbox*), and removes them once a
//! station has accepted them.
//!
//! The store has a queue of messages, or *rows*, for each topic. The sender goes through the queues
//! in *rounds*, and loads a bounded *window* of rows into memory. It does no I/O, but gives the
//! driver one `Request` at a time. Each signature is synced before it is sent, so that a process
//! that starts after a crash cannot sign a conflicting publication with the same number.
//!
//! ```text
//! Find ─► Load ─► sign ─► Commit, with a sync ─► the client sends ─► Commit removes the row
//! ```
//!
//! A sender holds the store's lock only while it has a link and rows that it can try. Another
//! process therefore gets its turn at the rows that this one cannot send.
//!
//! If a row is not accepted although the client has a link, and a later attempt may succeed, its
//! topic leaves the window and is *held* for a while, and the other topics go on. The driver learns
//! the cause from a `Commit`. If the disk fails, the sender takes its rows back from the client,
//! pauses, and starts again from the store with a smaller window.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem::{replace, take};
use core::task::Waker;

use super::cause::Cause;
use super::holds::{Allowed, Holds};
use super::pace::{Pace, ROW_BYTES, Size};
use super::requests::{Answer, Commit, Load, Queue, QueueId, Request, Row};
use super::takeover::{Sharing, Takeover};
use super::tallying::{Step, Tallying};
use super::topic_window::TopicWindow;
use crate::base::optional::Optional;
use crate::collections::btree::BTreeMap;
use crate::{Client, Duration, Instant, Now, Outcome, soonest};

/// The most rows in memory. The client sends about half of them while the others are signed and
/// synced. A reader has digests of this many facts, so it recognises their twins.
const WINDOW_ROWS: usize = 2048;
/// The window takes no further row once its payloads have this size.
const WINDOW_BYTES: usize = 2 << 20;
/// The pause before the next attempt if another sender has the lock, the client's window is full,
/// or the disk has failed and a smaller window may help.
const BUSY_PAUSE: Duration = Duration::from_millis(50);
/// The pause after the disk has failed even with the smallest window.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// The pause after a round, for each held topic that it has passed over. Without it, every new fact
/// would cost a look at thousands of topics while a gateway is refused.
const HELD_PAUSE: Duration = Duration::from_micros(100);

/// The request whose answer is due.
#[derive(Clone, Copy, Debug)]
enum Asked {
    Find(QueueId),
    Load(QueueId),
    Commit,
    Tally,
    Unlock,
}

/// Sends the rows of an outbox through a client that resends.
///
/// A driver calls [`drive`](Self::drive), and then serves the requests one by one. It repeats both
/// until there is no request. It then sleeps until its waker or its timeout, or until a process
/// has stored facts.
#[derive(Debug)]
pub struct Sender {
    now: Now,
    topics: BTreeMap<QueueId, TopicWindow>,
    /// The size of all rows in the window.
    size: Size,
    /// The present limit on rows in the window. It shrinks when the disk fails, because a disk that
    /// is nearly full may still take the signatures of a few rows. Each commit raises it again.
    max_rows: usize,
    pace: Pace,
    /// The bytes of the window that count against the budget of `pace`.
    in_transit: usize,
    /// Whether stations have put off the whole window with transient refusals, and no row has
    /// had its outcome since.
    is_put_off: bool,
    holds: Holds,
    tallying: Tallying,
    takeover: Optional<dyn Sharing>,
    commit: Commit,
    /// The rows that may be sent after `commit`.
    signed: Vec<(QueueId, u64)>,
    /// The rows that wait for room in the client, in the order of their signing.
    ready: VecDeque<(QueueId, u64)>,
    asked: Option<Asked>,
    load: Option<Load>,
    /// Where the round through the queues continues.
    next_queue: Option<QueueId>,
    needs_round: bool,
    /// Whether no round has ended since another sender could have had the lock.
    is_first_round: bool,
    /// The held topics in the current round.
    passed_over: u32,
    paused_until: Option<Instant>,
    has_link: bool,
    has_lock: bool,
    /// Whether the client still has rows from before a failure of the disk.
    must_recall: bool,
    is_closed: bool,
}

impl Sender {
    /// The sender of a store that other processes may use too.
    pub fn new(now: Now) -> Self {
        let mut sender = Self::alone(now);
        sender.takeover.start(|| Box::new(Takeover::default()));
        sender
    }

    /// The only sender of its store.
    pub(crate) fn alone(now: Now) -> Self {
        Self {
            now,
            topics: BTreeMap::new(),
            size: Size::default(),
            max_rows: WINDOW_ROWS,
            pace: Pace::new(now.mono),
            in_transit: 0,
            is_put_off: false,
            holds: Holds::default(),
            tallying: Tallying::default(),
            takeover: Optional::new(None),
            commit: Commit::default(),
            signed: Vec::new(),
            ready: VecDeque::new(),
            asked: None,
            load: None,
            next_queue: None,
            needs_round: true,
            is_first_round: true,
            passed_over: 0,
            paused_until: None,
            has_link: false,
            has_lock: false,
            must_recall: false,
            is_closed: false,
        }
    }

    /// Reports that this process or another has stored facts.
    pub fn handle_stored(&mut self) {
        self.needs_round = true;
    }

    /// Reports that the outbox makes tallies, and whether one is due. Call it before each `drive`.
    pub fn handle_tallies(&mut self, is_due: bool) {
        self.tallying.handle_state(self.now.mono, is_due);
    }

    /// Whether a tally waits to be made, or for its answer.
    pub fn is_tallying(&self) -> bool {
        !self.tallying.is_idle()
    }

    /// Sends nothing more. The remaining requests record the answers so far.
    pub fn close(&mut self) {
        self.is_closed = true;
    }

    /// Whether the client had a link at the last call of [`drive`](Self::drive).
    pub fn has_link(&self) -> bool {
        self.has_link
    }

    /// Whether rows are on their way that no station has refused.
    pub fn is_sending(&self) -> bool {
        !self.is_put_off && self.topics.values().any(TopicWindow::is_flowing)
    }

    /// Takes the client's answers, passes it the synced rows, and signs the loaded ones. Top up the
    /// client's entropy first. The client wakes `waker` when an answer arrives or its links change.
    pub fn drive(&mut self, client: &mut Client, now: Now, waker: &Waker) {
        if self.asked.is_some() || self.load.is_some() {
            return;
        }
        self.now = now;
        let had_link = replace(&mut self.has_link, !self.is_closed && client.has_link());
        if self.has_link && !had_link {
            self.tallying.handle_new_link();
            self.holds.handle_new_link(now.mono);
            self.pace = Pace::new(now.mono);
        }
        self.pace.advance(now.mono);
        if let Some(takeover) = self.takeover.get_mut() {
            takeover.drive(client, now);
        }
        if take(&mut self.must_recall) || !self.has_link && !self.topics.is_empty() {
            client.recall_stored(now);
        }
        for settled in client.take_settled_stored(waker) {
            if let Some(topic) = self.topics.get_mut(&settled.row.0) {
                topic.handle_settled(now.mono, settled, &mut self.pace);
                if let Outcome::Routed { .. } = settled.outcome {
                    self.holds.handle_accepted(settled.row.0);
                }
                #[cfg(feature = "testbed")]
                topic.record_acceptance(client, settled);
                self.is_put_off = false;
            }
        }
        self.paused_until.take_if(|until| *until <= now.mono);
        self.holds
            .handle_clock(now.mono, client.clock_error().is_some());
        self.needs_round |= self.holds.handle_timeout(now.mono);
        if self.has_link {
            self.send(client);
            self.sign(client);
        } else {
            let topics = self.topics.values_mut();
            topics.for_each(|topic| topic.return_unsent(0, Cause::Unanswered));
        }
        self.advance(client);
    }

    /// Puts the transient refusals of the window into the next `Commit`. The client resends such
    /// rows for minutes before they return with that cause. This searches the client's publications
    /// for each overdue topic, so call it only a few times a second.
    pub fn note_refusals(&mut self, client: &Client) {
        if client.last_refusal().is_none() {
            return;
        }
        for topic in self.topics.values_mut() {
            let queue = topic.queue;
            if topic.is_overdue(self.now.mono)
                && let Some(refusal) = client.last_refusal_of(queue)
                && self.holds.cause(queue) != Some(Cause::Refused(refusal))
            {
                let held = topic.handle_delayed(refusal, self.holds.cuts(queue));
                self.commit.held.extend(held);
            }
        }
    }

    fn send(&mut self, client: &mut Client) {
        while let Some(&(queue, index)) = self.ready.front() {
            let send = |publication| client.send_stored(self.now, publication);
            let topic = self.topics.get_mut(&queue);
            if topic.is_some_and(|topic| !topic.send(self.now, index, send)) {
                return;
            }
            self.ready.pop_front();
        }
    }

    fn sign(&mut self, client: &mut Client) {
        let wall = self.now.wall;
        for topic in self.topics.values_mut() {
            topic.prepare(wall, client.stations_order_epochs());
        }
        let unsigned = self.topics.values().flat_map(TopicWindow::unsigned);
        let mut results = client.sign_stored(self.now, unsigned).into_iter();
        for topic in self.topics.values_mut() {
            let was_flowing = topic.is_flowing();
            topic.handle_signed(wall, &mut results, &mut self.commit, &mut self.signed);
            self.needs_round |= topic.is_flowing() && !was_flowing;
        }
    }

    /// Removes the finished rows from the window, and the topics that cannot go on.
    fn advance(&mut self, client: &Client) {
        let topics = self.topics.values_mut();
        topics.for_each(|topic| topic.advance(&mut self.commit));
        for (queue, topic) in self.topics.extract_if(.., |_, topic| topic.is_over()) {
            self.needs_round = true;
            // A topic that has only lost its link is not held, so the next link sends it at once.
            // A long row that was in transit has a cause of its own.
            let ended = topic.end(&mut self.commit);
            let ended = ended.filter(|(_, held)| self.has_link || held.cause != Cause::Unanswered);
            let Some((row, mut held)) = ended else {
                continue;
            };
            held.cause = held.cause.explained_by(client);
            let is_new = self.holds.insert(self.now.mono, queue, row, held.cause);
            held.cuts = self.holds.cuts(queue);
            if is_new || held.cause == Cause::Cut || held.silent_until > self.now.wall {
                self.commit.held.push(held);
            }
        }
        let is_in_window = |(queue, _): &(QueueId, u64)| self.topics.contains_key(queue);
        self.signed.retain(is_in_window);
        self.ready.retain(is_in_window);
        let sizes = self.topics.values().map(TopicWindow::size);
        self.size = sizes.fold(Size::default(), Size::plus);
        // If the client awaits no answer, its rows are waiting after a temporary refusal. They do
        // not load the link, so other topics may use the whole budget.
        let has_offered_all = self.signed.is_empty() && self.commit.is_empty();
        let is_idle = !self.topics.is_empty() && has_offered_all && !client.awaits_answers();
        self.is_put_off |= is_idle;
        self.in_transit = if is_idle { 0 } else { self.size.wire_bytes() };
    }

    /// Returns the next request. Each must be answered before there is another.
    pub fn poll_request(&mut self) -> Option<Request> {
        if self.asked.is_some() || self.must_recall {
            return None;
        }
        // A commit goes first, so that the store never returns outdated rows.
        let (asked, request) = if let Some(load) = self.load.take() {
            (Asked::Load(load.queue), Request::Load(load))
        } else if !self.commit.is_empty() {
            (Asked::Commit, Request::Commit(take(&mut self.commit)))
        } else if let Some(next) = self.fill_window() {
            next
        } else if self.has_lock && self.topics.is_empty() {
            (Asked::Unlock, Request::Unlock)
        } else {
            return None;
        };
        self.asked = Some(asked);
        Some(request)
    }

    /// The request for the next tally, or else for further facts.
    fn fill_window(&mut self) -> Option<(Asked, Request)> {
        while self.has_link && self.paused_until.is_none() && !self.awaits_takeover() {
            match self.tallying.step(self.topics.is_empty()) {
                Step::LoadFacts => {
                    let from = self.continue_round()?;
                    return Some((Asked::Find(from), Request::Find(from)));
                }
                Step::LoadTallies(queue) => self.plan_load(queue),
                Step::MakeTally => return Some((Asked::Tally, Request::Tally)),
                Step::AwaitEmptyWindow => break,
            }
            if let Some(load) = self.load.take() {
                return Some((Asked::Load(load.queue), Request::Load(load)));
            }
        }
        None
    }

    /// Returns the id from which to look for the next queue, if there is work and room. Loading
    /// resumes only when a quarter of the window is free, so that many rows share a sync.
    fn continue_round(&mut self) -> Option<QueueId> {
        let has_room = self.size.rows <= self.max_rows * 3 / 4
            && self.size.payload_bytes <= WINDOW_BYTES / 4 * 3
            && self.in_transit <= self.pace.budget() / 4 * 3;
        if !has_room {
            return None;
        }
        if self.next_queue.is_none() && take(&mut self.needs_round) {
            self.next_queue = Some(0);
        }
        self.next_queue
    }

    pub fn handle_answer(&mut self, answer: Answer) {
        match (self.asked.take(), answer) {
            (None, _) => {}
            (Some(Asked::Find(from)), Answer::Found(found)) => self.handle_found(from, found),
            (Some(Asked::Find(_)), Answer::Locked) => {
                if let Some(takeover) = self.takeover.get_mut() {
                    takeover.handle_locked_out(self.now.mono);
                }
                self.pause(BUSY_PAUSE);
            }
            (Some(Asked::Tally), Answer::Tallied(waiting)) => {
                self.has_lock = true;
                self.tallying.handle_tallied(waiting);
            }
            (Some(Asked::Tally), Answer::Locked) => {
                self.tallying.handle_locked();
                self.pause(BUSY_PAUSE);
            }
            (Some(Asked::Load(queue)), Answer::Loaded(rows)) => self.handle_loaded(queue, rows),
            (Some(Asked::Commit), Answer::Done) => {
                self.ready.extend(self.signed.drain(..));
                self.max_rows = (self.max_rows + self.max_rows.div_ceil(32)).min(WINDOW_ROWS);
            }
            (Some(Asked::Unlock), _) => (self.has_lock, self.is_first_round) = (false, true),
            // The disk has failed, and a commit may or may not have been applied. Only the store
            // knows, so the sender drops the window and loads it again.
            (Some(_), _) => {
                (self.topics, self.size) = (BTreeMap::new(), Size::default());
                (self.signed, self.ready) = (Vec::new(), VecDeque::new());
                (self.must_recall, self.has_lock) = (true, true);
                self.tallying.handle_failed(self.now.mono);
                self.max_rows = self.max_rows.div_ceil(4);
                self.pause(if self.max_rows > 1 {
                    BUSY_PAUSE
                } else {
                    FAILURE_PAUSE
                });
            }
        }
    }

    fn handle_found(&mut self, from: QueueId, found: Option<Queue>) {
        self.has_lock = true;
        if let Some(takeover) = self.takeover.get_mut() {
            takeover.handle_lock(found.is_some());
        }
        if self.awaits_takeover() {
            return;
        }
        self.next_queue = found.as_ref().and_then(|queue| queue.id.checked_add(1));
        let Some(queue) = found else {
            self.is_first_round = false;
            let pause = HELD_PAUSE * take(&mut self.passed_over);
            self.paused_until = (pause >= BUSY_PAUSE).then(|| self.now.mono.saturating_add(pause));
            return self.holds.remove(from..);
        };
        self.holds.remove(from..queue.id.max(from));
        self.plan_load(queue);
    }

    /// Plans to load as many rows of a queue as may enter the window.
    fn plan_load(&mut self, queue: Queue) {
        let (id, end) = (queue.id, queue.rows.end);
        // Half of the remaining budget is for payloads, and half for the overhead of their rows.
        let share = (self.pace.budget().saturating_sub(self.in_transit) / 2).max(ROW_BYTES);
        let room = (self.max_rows - self.size.rows).min(self.max_rows.div_ceil(2));
        let room = room.min(share / ROW_BYTES) as u64;
        let (first, count) = match self.topics.get(&id) {
            Some(topic) => (topic.next_row(&queue), room),
            None => match self.holds.check(self.now, &queue, !self.topics.is_empty()) {
                Allowed::None => {
                    self.passed_over += 1;
                    return;
                }
                allowed => {
                    let (first, is_probe) = (queue.rows.start, allowed != Allowed::All);
                    self.topics.insert(id, TopicWindow::new(queue, allowed));
                    (Some(first), if is_probe { 1 } else { room })
                }
            },
        };
        if let Some(first) = first.filter(|first| *first < end) {
            self.needs_round = true;
            self.load = Some(Load {
                queue: id,
                rows: first..end.min(first + count),
                bytes: (WINDOW_BYTES - self.size.payload_bytes)
                    .min(WINDOW_BYTES / 2)
                    .min(share),
            });
        }
    }

    fn handle_loaded(&mut self, queue: QueueId, rows: Vec<Option<Row>>) {
        // A process that dies within a long row cannot store the cut, but leaves its signature.
        let topic = self.topics.get(&queue).filter(|_| self.is_first_round);
        if let Some(row) = topic.and_then(|topic| topic.repeated_long_row(&rows))
            && self.holds.presume_cut(self.now.mono, queue, row)
        {
            self.topics.remove(&queue);
            return;
        }
        let payloads = rows.iter().flatten().map(|row| row.payload.len());
        let loaded = Size {
            rows: rows.len(),
            payload_bytes: payloads.sum(),
        };
        self.size = self.size.plus(loaded);
        self.in_transit += loaded.wire_bytes();
        self.topics.entry(queue).and_modify(|topic| topic.add(rows));
    }

    fn awaits_takeover(&self) -> bool {
        self.takeover.get().is_some_and(Sharing::is_waiting)
    }

    fn pause(&mut self, time: Duration) {
        self.paused_until = Some(self.now.mono.saturating_add(time));
        (self.next_queue, self.needs_round) = (None, true);
    }

    /// When the driver must next call [`drive`](Self::drive).
    pub fn poll_timeout(&self) -> Option<Instant> {
        let now = self.now.mono;
        // Other publications may fill the client's window, and their answers wake nobody. Nor
        // does the answer to a probe.
        let must_poll = !self.ready.is_empty() || self.awaits_takeover();
        let retry = must_poll.then(|| now.saturating_add(BUSY_PAUSE));
        soonest(soonest(retry, self.paused_until), self.holds.poll_timeout())
    }
}
