//! Checks the promise of `docs/guarantees.md` against a record of what has happened.
//!
//! The test bed, the random runs, the exhaustive search and the fuzz targets all use this checker.
//! It shares no logic with the machines that it checks. Its inputs are the [journals](Journal) of
//! clients, the items that applications consume, and the faults. It judges them only when asked, so
//! a fact may be recorded before its publication.
//!
//! | Rules | Module | Need honest stations |
//! |---|---|---|
//! | 1 to 5: sent and wanted, once, in order, holes, time to live | `streams` | no |
//! | 6: each fact that is owed arrives, or a notice covers it | `losses`, `samples` | yes |
//! | 6 and 8, for the facts that an outbox has stored | `outboxes` | no |
//! | 7: views | `views` | yes |
//! | 8: each notice of loss has a cause | `notices`, `limits` | yes |
//! | 9: submissions | `submissions` | yes |
//! | 10: refusals | `refusals` | yes |
//! | 11: calls | `calls` | yes |
//! | 12: jobs | `jobs` | yes |
//!
//! Each excuse quotes the manual, and covers one fact or one window. Do not add an excuse unless
//! the manual has it.

mod beginnings;
mod calls;
mod counts;
mod evictions;
mod facts;
mod forgery;
mod jobs;
mod limits;
mod losses;
mod notices;
mod outboxes;
mod readers;
mod refusals;
mod samples;
mod state;
mod streams;
mod submissions;
mod views;
mod world;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use self::calls::Calls;
use self::facts::Facts;
pub use self::forgery::Forgery;
use self::jobs::Jobs;
use self::outboxes::Outboxes;
use self::readers::Readers;
use self::refusals::Refusals;
pub use self::state::{State, keep_journal, take_journal};
use self::submissions::Submissions;
use self::views::Views;
pub use self::world::{Fault, FaultId, World};
pub use crate::journal::{
    Beginning, CallEntry, Entry, Fact, Journal, Label, OutboxEvent, Run, Seen, ServiceEntry,
    SubmissionEntry, Submitted, ViewState,
};
use crate::wire::DEFAULT_MAX_FRAME;
use crate::{Client, ClientLimits, NodeId, Now, RealmId, SubscriptionId, WallMs};

/// The difference between clocks that the promise tolerates, in milliseconds.
const SKEW_MS: u64 = 5 * 60 * 1000;
/// How long after a fault a copy or a notice may still come, from a station that is dialled again.
pub(crate) const CALM_MS: u64 = 30_000;
/// How long a missing fact or value has to arrive, or to get its notice.
pub(crate) const OVERDUE_MS: u64 = 60_000;

/// Collects what has happened, and checks the promise against it.
#[derive(Debug)]
pub struct Checker {
    /// The stations, members and faults.
    pub world: World,
    facts: Facts,
    outboxes: Outboxes,
    readers: Readers,
    views: Views,
    submissions: Submissions,
    refusals: Refusals,
    calls: Calls,
    jobs: Jobs,
    /// By `Run`.
    runs: Vec<RunRecord>,
    /// Counts the inputs, which orders those of one millisecond.
    inputs: u64,
    /// In bytes.
    largest_payload: usize,
}

#[derive(Debug)]
struct RunRecord {
    node: NodeId,
    is_stopped: bool,
    /// The number of inputs when its journal was last read.
    read_at: u64,
    /// When its journal has shown a drop without naming the reader or the fact.
    drops: Vec<Moment>,
    /// `None` if its journal does not show them.
    limits: Option<ClientLimits>,
    max_frame: u32,
    /// How many views it has opened.
    views: usize,
    /// When the bed has last looked at it, and when its next sample is due.
    seen_at: WallMs,
    sample_at: WallMs,
}

/// When something has happened.
#[derive(Clone, Copy, Debug)]
struct Moment {
    /// The true time.
    date: WallMs,
    /// The node's wall clock.
    clock: WallMs,
    /// The first and the last place among the checker's inputs that it may have had.
    inputs: (u64, u64),
}

impl Moment {
    /// False if the order is unknown.
    fn precedes(self, other: Self) -> bool {
        self.date < other.date || self.inputs.1 < other.inputs.0
    }
}

/// One breach of a rule.
#[derive(Clone, Debug)]
pub struct Violation {
    /// From 1 to 12.
    pub rule: u8,
    /// The node of the reader, view, submission, call or job.
    pub node: NodeId,
    /// The true time of the breach. For something missing, it is the time from which it was due.
    pub date: WallMs,
    /// The fact concerned, if there is a single one.
    pub fact: Option<Fact>,
    /// Names that party, and says what is wrong.
    pub text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rule = match self.rule {
            1 => "a fact is sent and wanted",
            2 => "a fact arrives once",
            3 => "facts are in order or marked late",
            4 => "a notice covers each hole",
            5 => "no fact outlives its time to live",
            6 => "a fact arrives or a notice covers it",
            7 => "a view has the last write",
            8 => "a notice of loss has a cause",
            9 => "submissions keep their order, and their results are true",
            10 => "a node that is no member is refused",
            11 => "a call runs once, its result is true, and its reply arrives",
            _ => "an accepted job reaches one worker, and a refused one none",
        };
        write!(f, "rule {} ({rule}) is broken: {}", self.rule, self.text)
    }
}

/// Recording.
impl Checker {
    /// Starts without any run.
    pub fn new(world: World) -> Self {
        Self {
            world,
            facts: Facts::default(),
            outboxes: Outboxes::default(),
            readers: Readers::default(),
            views: Views::default(),
            submissions: Submissions::default(),
            refusals: Refusals::default(),
            calls: Calls::default(),
            jobs: Jobs::default(),
            runs: Vec::new(),
            inputs: 0,
            largest_payload: 0,
        }
    }

    /// Begins a run of a node. Pass the result to [`keep_journal`].
    pub fn start_run(&mut self, node: NodeId) -> Run {
        self.runs.push(RunRecord {
            node,
            is_stopped: false,
            read_at: self.inputs,
            drops: Vec::new(),
            limits: None,
            max_frame: DEFAULT_MAX_FRAME,
            views: 0,
            seen_at: WallMs::new(0),
            sample_at: WallMs::new(0),
        });
        Run(self.runs.len() - 1)
    }

    /// Ends a run, as a crash does. Its readers are owed only what was due by then, unless a later
    /// run resumes them.
    pub fn stop_run(&mut self, run: Run) {
        self.runs[run.0].is_stopped = true;
    }

    /// Records entries that have just been written. `date_of` converts the node's time to the true
    /// time.
    pub fn read_journal(&mut self, journal: Journal, date_of: &dyn Fn(Now) -> WallMs) {
        if let Some(run) = journal.run {
            self.runs[run.0].read_at = self.inputs;
        }
        self.read_late_journal(journal, date_of);
    }

    /// Like [`read_journal`](Self::read_journal), for entries that may have been written at any
    /// time since the last call for their run.
    pub fn read_late_journal(&mut self, mut journal: Journal, date_of: &dyn Fn(Now) -> WallMs) {
        let Some(run) = journal.run else { return };
        self.inputs += 1;
        let earlier = core::mem::replace(&mut self.runs[run.0].read_at, self.inputs);
        outboxes::date_by_signatures(&mut journal.entries);
        for (now, entry) in journal.entries {
            let at = Moment {
                date: date_of(now),
                clock: now.wall,
                inputs: (earlier + 1, self.inputs),
            };
            self.read_entry(run, at, entry);
        }
    }

    fn read_entry(&mut self, run: Run, at: Moment, entry: Entry) {
        let (facts, readers) = (&mut self.facts, &mut self.readers);
        let host = (run, self.runs[run.0].node);
        match entry {
            Entry::Published(ticket, fact) => {
                let ticket = ticket.map(|it| (run, it));
                if let Some(ticket) = ticket.filter(|_| fact.is_anycast) {
                    self.jobs.publish(at, ticket, facts.add(fact.clone()));
                }
                facts.publish(at, fact, ticket);
            }
            Entry::Renumbered(fact, epoch) => facts.renumber(fact, epoch),
            Entry::Settled(ticket, outcome) => {
                self.jobs.settle(at, (run, ticket), outcome);
                let is_accepted = outcome.accepted().is_ok();
                let fact = facts.settle(at, (run, ticket), is_accepted);
                if let Some(fact) = fact.filter(|_| !is_accepted) {
                    self.submissions.fail(fact);
                }
            }
            Entry::Submission(entry) => self.submissions.read(run, at, entry, facts),
            Entry::Service(entry) => {
                if let ServiceEntry::Decided(label, decision) = &entry {
                    self.submissions.decide(label, *decision);
                }
                if let ServiceEntry::Arrived { label, .. } = &entry {
                    facts.arrive(at, host.1, label);
                }
                self.refusals.read(host, at, entry);
            }
            Entry::Call(entry) => self.calls.read(host, at, entry),
            Entry::Subscribed(id, request) => {
                readers.subscribe(&self.runs, (run, id), at, *request);
            }
            Entry::Accepted(id) => readers.update(run, id, |it| it.accept(at)),
            Entry::Queued(id, fact) => {
                readers.update(run, id, |it| it.queued.push((at, facts.add(fact))));
            }
            Entry::Begun(id, place, beginning) => {
                readers.update(run, id, |it| it.beginnings.add(place, beginning));
            }
            Entry::Evicted(id, end) => readers.update(run, id, |it| it.beginnings.evict(end)),
            Entry::Started(limits, max_frame) => {
                let record = &mut self.runs[run.0];
                (record.limits, record.max_frame) = (Some(*limits), max_frame);
            }
            Entry::Payload(bytes) => self.largest_payload = self.largest_payload.max(bytes),
            Entry::Discarded(id, fact) => readers.update(run, id, |it| it.drops.add(at, &fact)),
            Entry::Unverified(id, publisher) => {
                readers.update(run, id, |it| it.drops.add_unverified(publisher));
            }
            Entry::Dropped => self.runs[run.0].drops.push(at),
            Entry::Returned(id, item) => {
                if let Seen::Fact { fact, .. } = &item {
                    self.outboxes.handle_arrival(fact);
                }
                readers.update(run, id, |it| {
                    it.beginnings.remove(&item);
                    it.add_returned(at, facts.intern(item));
                });
            }
            Entry::Pulled(id) => readers.update(run, id, |it| it.consume_last_returned()),
            Entry::Outbox(event) => {
                let node = self.runs[run.0].node;
                self.outboxes.read(facts, (run, node), at, event);
            }
            Entry::Committed(id) => readers.update(run, id, |it| it.commit()),
            Entry::Position(id, bytes) => readers.update(run, id, |it| it.add_position(bytes)),
            Entry::Ended(id) => readers.update(run, id, |it| it.has_ended = true),
            Entry::ViewOpened(id, request) => {
                self.runs[run.0].views += 1;
                self.views.open(run, id, at, *request);
            }
            Entry::ViewChanged(id, change) => {
                self.views
                    .update(run, id, |it| it.change(at, change, facts));
            }
            Entry::ViewLoading(id, waiting) => {
                self.views.update(run, id, |it| it.begin_load(waiting));
            }
            Entry::ViewDrained(state) => {
                self.views
                    .update(run, state.id, |it| it.handle_drained(at, &state, facts));
            }
            Entry::ViewUpdated(state) => {
                self.views
                    .update(run, state.id, |it| it.handle_update(at, state, facts));
            }
        }
    }

    /// Records a publication whose publisher keeps no journal, at the true time `date`. Only an
    /// accepted one is owed to readers.
    pub fn publish(&mut self, date: WallMs, fact: Fact, is_accepted: bool) {
        let at = self.next_moment(date, fact.date);
        let id = self.facts.add(fact.clone());
        self.facts.publish(at, fact, None);
        if is_accepted {
            self.facts.accept(at, id);
        }
    }

    /// Records the members of a realm whose tombstones a station has stored at the true time
    /// `date`, and whether that station admits only members.
    pub fn set_tombstones(
        &mut self,
        date: WallMs,
        station: (NodeId, RealmId),
        tombstones: (&[NodeId], bool),
    ) {
        self.refusals.set_tombstones(date, station, tombstones);
    }

    /// Records that a fact is unsealed, although its group may require sealing. Only a hostile
    /// station passes such a fact on.
    pub fn mark_unsealed(&mut self, fact: Fact) {
        self.facts.mark_unsealed(fact);
    }

    /// Records that an application has consumed an item, at the true time `date` and at the time
    /// `clock` of its node.
    pub fn consume(
        &mut self,
        run: Run,
        id: SubscriptionId,
        item: Seen,
        date: WallMs,
        clock: WallMs,
    ) {
        let at = self.next_moment(date, clock);
        let item = self.facts.intern(item);
        self.readers.find_or_add(run, id).consumed.push((at, item));
    }

    fn next_moment(&mut self, date: WallMs, clock: WallMs) -> Moment {
        self.inputs += 1;
        Moment {
            date,
            clock,
            inputs: (self.inputs, self.inputs),
        }
    }

    /// Looks at the client of a run, whose journal must have been read.
    pub fn inspect(&self, run: Run, client: &Client) -> State {
        let mut state = State::of(run, client, self.readers.open_ids(run));
        if client.is_open() {
            state.unsettled = state.unsettled.or_else(|| self.outboxes.unsettled(run));
        }
        state
    }
}

/// Judging. Each list has the earliest violation first.
impl Checker {
    /// Checks rules 1 to 5, which hold at all times and whatever the stations do.
    pub fn check_streams(&self) -> Vec<Violation> {
        sorted(streams::check(self))
    }

    /// Checks all rules at the true time `date`, when all has settled. `states` has the runs
    /// that go on.
    pub fn check_settled(&self, date: WallMs, states: &[State]) -> Vec<Violation> {
        let mut found = streams::check(self);
        found.extend(losses::check_past(self, date));
        found.extend(notices::check(self));
        found.extend(outboxes::check(self));
        found.extend(views::check_changes(self));
        found.extend(submissions::check(self));
        found.extend(refusals::check(self));
        found.extend(calls::check(self));
        found.extend(jobs::check(self));
        found.extend(self.missing(date, states));
        sorted(found)
    }

    /// Checks the rest of rules 9 and 12: each submission has a result, and each failure a cause.
    /// That holds only for a test whose publications are all valid and permitted.
    pub fn check_failures(&self, states: &[State]) -> Vec<Violation> {
        let mut found = submissions::check_failures(self, states);
        found.extend(jobs::check_failures(self));
        sorted(found)
    }

    /// The violations of rules 6 and 7 that a later fact or notice could still end.
    pub fn missing(&self, date: WallMs, states: &[State]) -> Vec<Violation> {
        let mut found = losses::check(self, date);
        found.extend(views::check_values(self, date, states));
        sorted(found)
    }

    /// When the wait for something [`missing`](Self::missing) began. A reader with a backlog gets
    /// an item long after its publication, and the application's time for it starts only then.
    pub(crate) fn awaited_since(&self, missing: &Violation) -> WallMs {
        let readers = self.readers.iter();
        let of_node = readers.filter(|it| it.runs(self) && it.node(self) == missing.node);
        let returns = of_node.filter_map(|it| Some(it.first_unconsumed()?.date));
        returns.fold(missing.date, WallMs::max)
    }

    /// Whether any fact has reached an application or a view, or any call has had a reply.
    pub fn has_checked_a_fact(&self, states: &[State]) -> bool {
        let has_value = |state: &State| state.views.iter().any(|view| !view.values.is_empty());
        self.readers.has_consumed_a_fact()
            || self.views.has_changes()
            || self.calls.has_a_reply()
            || states.iter().any(has_value)
    }

    fn limits(&self, run: Run) -> &ClientLimits {
        (self.runs[run.0].limits.as_ref()).unwrap_or_else(|| self.world.node_limits())
    }

    /// The most subscriptions that a run has had. A view has up to two.
    fn count_subscriptions(&self, run: Run) -> usize {
        self.readers.iter().filter(|it| it.run == run).count() + 2 * self.runs[run.0].views
    }

    /// Describes a fact for a message.
    fn describe(&self, fact: &Fact) -> String {
        let publisher = self.world.name(fact.of.publisher);
        let (seq, topic, epoch) = (fact.seq, &fact.of.topic, fact.of.epoch);
        format!("number {seq} of {publisher} on {topic:?} (epoch {epoch})")
    }
}

fn sorted(mut found: Vec<Violation>) -> Vec<Violation> {
    crate::collections::sort::by_key(&mut found, |it| it.date);
    found
}
