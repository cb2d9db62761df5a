//! The worker of an outbox, a node's queue of unsent facts (messages). It syncs them to disk and
//! gets them sent, so that the program need not wait for a station.
//!
//! The core's `Sender` decides what to send, but does no I/O. In each *turn*, the worker checks the
//! store for new facts, drives the sender under the client's lock, and then carries out the
//! sender's requests to the store outside that lock. Its disk therefore delays the links only on an
//! `Endpoint`, where both share one loop. The worker syncs when a caller or the sender asks, and
//! otherwise after `SYNC_AFTER`. Several processes may share an outbox, but only the one with the
//! sending lock sends.
//!
//! A failure of the store does not end the worker. It logs the error at a limited rate, keeps it
//! for `drain` to report, and answers the sender with `Failed`. When the node stops, the worker
//! refuses new facts, records the last answers and syncs. If the outbox has *tallies*, the signed
//! lists of what was sent, the last node to leave also sends a closing one, and waits a limited
//! time for its answer.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use tidings::Instant;
use tidings::internal::{Progress, plus_round_trips};
use tidings::outbox::{self, Answer, Commit, QueueId, Request, Sender};
use tidings_store::outbox_store::{Cause, OutboxStore, Throttle};

use super::host::Access;
use super::shared::Shared;
use crate::files::FileError;
use crate::formats::parse::counted;
use crate::node::error::first_failure;
use crate::node::line::Unpark;
use crate::node::steps::{Log, STALLED, Subject, TICK};
use crate::simulation::{TimeSource, Turns};
use crate::{ClientRef, Hosted, NodeError, links_up};

/// A fact that nobody waits for is synced at the first tick after this time.
const SYNC_AFTER: Duration = Duration::from_millis(600);
/// How often the worker checks whether a burst has paused. A burst is a series of appends in one
/// open transaction, which holds the write lock until it is committed.
const BURST_TICK: Duration = Duration::from_millis(1);
/// A round through many topics pauses after this time, so that no sync waits for its end.
const SERVE_FOR: Duration = Duration::from_millis(20);
/// The file shrinks once no commit has come for this time.
const SHRINK_AFTER: Duration = Duration::from_secs(1);
/// An outage is logged once facts have waited this long. A drain logs its cause sooner.
const LOG_OUTAGE_AFTER: Duration = Duration::from_secs(6);
/// How long the last process waits for the answer to its closing tally, at a nearby station.
const CLOSE_PATIENCE: Duration = Duration::from_secs(10);

pub(super) struct Worker {
    shared: Arc<Shared>,
    waker: Waker,
    clock: TimeSource,
    log: Log,
    sender: Sender,
    has_sending_lock: bool,
    /// The number of facts that all processes have stored, as last read.
    stored: u64,
    stored_changed_at: Instant,
    /// The time of the last commit, unless the file was shrunk since.
    committed_at: Option<Instant>,
    refusals_noted_at: Instant,
    failures: Throttle,
    /// Since when facts have waited without a link, and whether the log has the cause.
    outage: Option<(Instant, bool)>,
    /// How far connecting has come since the start.
    progress: Progress,
    /// Whether the outbox has a chain of tallies.
    has_tallies: bool,
    closing: Option<Closing>,
    /// Whether the last turn has done anything, and what it has served.
    is_active: bool,
    last: Served,
}

/// The end of a node's run.
#[derive(Clone, Copy)]
struct Closing {
    /// When the wait for the closing tally first had a link.
    linked_at: Option<Instant>,
    /// Whether it is the last node of an outbox with tallies.
    is_last: bool,
    has_tallied: bool,
}

/// What one series of requests has done.
#[derive(Clone, Copy, Default)]
struct Served {
    any: bool,
    has_loaded: bool,
}

/// When the worker's next turn is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextTurn {
    AtOnce,
    /// After this time, or when it is woken.
    After(Duration),
    /// The outbox has stopped.
    Never,
}

/// Wakes the calls that wait for the worker when it is dropped, even in a panic.
struct WakeCallers(ClientRef);

impl Drop for WakeCallers {
    fn drop(&mut self) {
        self.0.with(|_, _| ());
    }
}

pub(super) fn start(shared: &Arc<Shared>, client: ClientRef, log: Log) -> std::io::Result<()> {
    let mut turns = Worker::new(shared, &client, log).into_turns(client);
    let waker = match shared.clock.simulation() {
        Some(simulation) => simulation.spawn(turns),
        None => {
            let thread = std::thread::Builder::new().name("tidings-outbox".to_owned());
            let thread = thread.spawn(move || {
                while let Some(pause) = turns() {
                    if !pause.is_zero() {
                        std::thread::park_timeout(pause);
                    }
                }
            })?;
            Arc::new(Unpark(thread.thread().clone())).into()
        }
    };
    shared.thread.get_or_init(|| waker);
    Ok(())
}

impl Worker {
    pub(super) fn new(shared: &Arc<Shared>, client: &impl Access, log: Log) -> Self {
        Self {
            shared: Arc::clone(shared),
            waker: Waker::from(Arc::clone(shared)),
            sender: Sender::new(client.access(|_, now| now)),
            progress: client.access(|client, now| Progress::new(client, now.mono)),
            clock: shared.clock.clone(),
            log,
            has_sending_lock: false,
            stored: 0,
            stored_changed_at: shared.clock.mono(),
            committed_at: None,
            refusals_noted_at: shared.clock.mono(),
            failures: Throttle::default(),
            outage: None,
            has_tallies: false,
            closing: None,
            is_active: false,
            last: Served::default(),
        }
    }

    /// The work of the thread. Each access to the client also wakes the calls that wait for a sync
    /// or a drain.
    fn into_turns(self, client: ClientRef) -> Turns {
        // The worker is dropped first, so that the callers find it ended.
        let mut parts = (Some(self), WakeCallers(client));
        Box::new(move || {
            let (worker, WakeCallers(client)) = &mut parts;
            match worker.as_mut()?.turn(client) {
                NextTurn::AtOnce => Some(Duration::ZERO),
                NextTurn::After(pause) => Some(pause),
                NextTurn::Never => {
                    worker.take()?.end();
                    None
                }
            }
        })
    }

    pub(super) fn turn(&mut self, client: &impl Access) -> NextTurn {
        let is_stopping = self.shared.lock().is_stopping;
        if is_stopping {
            self.shared.files.close_caller();
        }
        let is_bursting = self.shared.files.end_paused_burst();
        let has_facts = self.check_store();
        let is_over = is_stopping && !self.awaits_closing_tally(client);
        if is_over {
            self.sender.close();
        }
        let is_needed = has_facts || self.is_active || is_stopping || self.sender.is_tallying();
        let pause = match is_needed {
            true => self.drive(client),
            false => TICK,
        };
        let is_offline = has_facts && !self.sender.has_link();
        self.shared.lock().is_offline = is_offline;
        match is_offline && !is_stopping {
            true => self.log_outage(client),
            false => self.outage = None,
        }
        let served = self.serve();
        self.shared.lock().is_sending = self.sender.is_sending();
        if is_over && !served.any {
            return NextTurn::Never;
        }
        // Rows that were just loaded cause a sync in the next turn anyway.
        let may_wait = served.has_loaded && !self.last.has_loaded;
        let syncs = !may_wait && self.is_sync_due();
        if syncs {
            self.sync().ok();
        }
        (self.is_active, self.last) = (served.any || syncs, served);
        if self.is_active {
            return NextTurn::AtOnce;
        }
        self.shrink_after(SHRINK_AFTER);
        NextTurn::After(if is_bursting { BURST_TICK } else { pause })
    }

    /// Logs once in each outage why the node has no link.
    fn log_outage(&mut self, client: &impl Access) {
        let (since, is_logged) = self
            .outage
            .get_or_insert_with(|| (self.clock.mono(), false));
        if !*is_logged
            && self.clock.since(*since) >= LOG_OUTAGE_AFTER
            && let Some(failure) = client.access(|it, _| first_failure(it))
        {
            *is_logged = true;
            let folder = self.shared.files.folder().path().display();
            let cause = NodeError::Unreachable(failure);
            let text = format_args!("the facts stay in {folder} while the node retries: {cause}");
            self.log.warn(Subject::Outbox, text);
        }
    }

    /// Syncs for the last time, and closes the files.
    pub(super) fn end(mut self) {
        if self.shared.lock().unsynced_since.is_some() {
            self.sync().ok();
        }
        self.shrink_after(Duration::ZERO);
    }

    /// Lets the last node close the chain of tallies. Returns whether that is still under way.
    fn awaits_closing_tally(&mut self, client: &impl Access) -> bool {
        let leave = || self.shared.files.with_locks(|locks| locks.leave());
        let closing = self.closing.get_or_insert_with(|| Closing {
            linked_at: None,
            is_last: leave().unwrap_or(false) && self.has_tallies,
            has_tallied: false,
        });
        if !closing.is_last {
            return false;
        }
        self.sender.handle_tallies(!closing.has_tallied);
        if !self.sender.is_tallying() {
            return false;
        }
        client.access(|client, now| {
            if links_up(client) > 0 {
                // The answers to the last facts come first, and then the one to the tally.
                let linked_at = closing.linked_at.get_or_insert_with(|| self.clock.mono());
                return self.clock.since(*linked_at) < plus_round_trips(client, CLOSE_PATIENCE, 2);
            }
            // A short run may end before its first link.
            self.progress.update(client, now.mono);
            let patience = self.progress.allowance(client, STALLED);
            outbox::may_send(client, self.progress.stalled_for(now.mono) < patience)
        })
    }

    /// Tells the sender of new facts. Returns whether any facts wait, or `true` if the store cannot
    /// be read.
    fn check_store(&mut self) -> bool {
        self.try_check_store()
            .inspect_err(|cause| self.report(cause))
            .unwrap_or(true)
    }

    fn try_check_store(&mut self) -> Result<bool, Cause> {
        let files = &self.shared.files;
        let totals = files.with_worker(|store| store.totals())?;
        if self.stored != totals.stored {
            self.stored = totals.stored;
            self.stored_changed_at = self.clock.mono();
            self.sender.handle_stored();
        } else if self.clock.since(self.stored_changed_at) >= TICK
            && files.with_worker(|it| it.is_behind())?
        {
            // A process may have died in a burst. Recover its facts from the journal, so that the
            // next turn finds them.
            files.write_with_worker(|store| store.catch_up())?;
        }
        if let Some(is_due) = totals.is_tally_due(self.clock.now().wall) {
            self.has_tallies = true;
            self.sender.handle_tallies(is_due);
        }
        Ok(totals.waiting() > 0)
    }

    /// Lets the sender publish and collect answers. Returns how long the worker may sleep.
    fn drive(&mut self, client: &impl Access) -> Duration {
        client.access(|client, now| {
            client.refresh_entropy();
            self.progress.update(client, now.mono);
            self.sender.drive(client, now, &self.waker);
            if now.mono.saturating_since(self.refusals_noted_at) >= TICK {
                self.refusals_noted_at = now.mono;
                self.sender.note_refusals(client);
            }
            let due = self.sender.poll_timeout();
            due.map_or(TICK, |due| due.saturating_since(now.mono).min(TICK))
        })
    }

    /// Carries out the sender's requests to the store, for about `SERVE_FOR` at most.
    fn serve(&mut self) -> Served {
        let (mut served, began) = (Served::default(), self.clock.mono());
        while (!served.any || self.clock.since(began) < SERVE_FOR)
            && let Some(request) = self.sender.poll_request()
        {
            served.any = true;
            served.has_loaded |= matches!(request, Request::Load(_));
            let answer = self.answer(request).inspect_err(|cause| self.report(cause));
            self.sender.handle_answer(answer.unwrap_or(Answer::Failed));
        }
        served
    }

    fn answer(&mut self, request: Request) -> Result<Answer, Cause> {
        let files = &self.shared.files;
        match request {
            Request::Find(from) => self.find(from),
            Request::Load(load) => files.with_worker(|store| store.load(&load).map(Answer::Loaded)),
            Request::Commit(commit) => self.commit(&commit).map(|()| Answer::Done),
            Request::Tally => self.tally(),
            Request::Unlock => {
                if std::mem::take(&mut self.has_sending_lock) {
                    files.with_locks(|locks| locks.unlock_sending())?;
                }
                Ok(Answer::Done)
            }
        }
    }

    fn find(&mut self, from: QueueId) -> Result<Answer, Cause> {
        if !self.try_lock_sending()? {
            return Ok(Answer::Locked);
        }
        let files = &self.shared.files;
        files.with_worker(|store| store.find(from).map(Answer::Found))
    }

    fn tally(&mut self) -> Result<Answer, Cause> {
        if !self.try_lock_sending()? {
            return Ok(Answer::Locked);
        }
        let closing = self.closing.as_mut().filter(|closing| closing.is_last);
        let is_closing = closing.is_some();
        if let Some(closing) = closing {
            closing.has_tallied = true;
        }
        let (files, now) = (&self.shared.files, self.clock.now().wall);
        files.write_with_worker(|store| store.tally(now, is_closing).map(Answer::Tallied))
    }

    /// Returns whether this process is the one that sends.
    fn try_lock_sending(&mut self) -> Result<bool, Cause> {
        let files = &self.shared.files;
        self.has_sending_lock =
            self.has_sending_lock || files.with_locks(|locks| locks.try_lock_sending())?;
        Ok(self.has_sending_lock)
    }

    fn commit(&mut self, commit: &Commit) -> Result<(), Cause> {
        self.shared
            .files
            .write_with_worker(|store| store.commit(commit))?;
        self.committed_at = Some(self.clock.mono());
        let folder = self.shared.files.folder().path().display();
        let set_aside = commit.set_aside.iter().map(|it| (it.reason, &*it.topic));
        for (reason, topics, count) in by_reason(set_aside) {
            let facts = counted(count, "fact");
            let text = format_args!("set aside {facts} of {topics} in {folder}: {reason}");
            self.log.warn(Subject::Outbox, text);
        }
        for (cause, topics, _) in by_reason(commit.held.iter().map(|it| (it.cause, &*it.topic))) {
            let text = format_args!("the facts of {topics} stay in {folder}: {cause}");
            self.log.warn(Subject::Outbox, text);
        }
        let mut state = self.shared.lock();
        (state.commits, state.failure) = (state.commits + 1, None);
        drop(state);
        if commit.must_sync {
            self.sync()
        } else {
            Ok(())
        }
    }

    fn is_sync_due(&self) -> bool {
        let state = self.shared.lock();
        let has_waited = |since: Instant| self.clock.since(since) >= SYNC_AFTER;
        state.is_sync_wanted || state.unsynced_since.is_some_and(has_waited)
    }

    pub(super) fn sync(&self) -> Result<(), Cause> {
        let mut state = self.shared.lock();
        (state.is_sync_wanted, state.unsynced_since) = (false, None);
        let (appended, has_failed) = (state.appended, state.failed_syncs > 0);
        drop(state);
        // After a failure, a sync must rewrite pages, so bursts stay off until it is done.
        // Otherwise the empty write only commits the current burst, and a new one may begin during
        // the sync.
        let files = &self.shared.files;
        let result = match has_failed {
            true => files.write_with_worker(OutboxStore::sync),
            false => files
                .write_with_worker(|_| Ok(()))
                .and_then(|()| files.with_worker(OutboxStore::sync)),
        };
        let mut state = self.shared.lock();
        match &result {
            Ok(()) => state.synced = appended,
            Err(cause) => {
                let error = FileError::from(self.shared.files.folder().error(cause));
                state.failed_syncs += 1;
                state.last_sync_error = Some(error);
                state
                    .unsynced_since
                    .get_or_insert_with(|| self.clock.mono());
                drop(state);
                self.report(cause);
            }
        }
        result
    }

    fn shrink_after(&mut self, idle: Duration) {
        if self
            .committed_at
            .take_if(|at| self.clock.since(*at) >= idle)
            .is_some()
        {
            self.shared
                .files
                .write_with_worker(|store| store.shrink())
                .ok();
        }
    }

    fn report(&self, cause: &Cause) {
        let error = FileError::from(self.shared.files.folder().error(cause));
        if self.failures.allows() {
            self.log.warn(Subject::Outbox, format_args!("{error}"));
        }
        self.shared.lock().failure = Some(error);
    }
}

/// Releases the files, even after a panic.
impl Drop for Worker {
    fn drop(&mut self) {
        self.shared.end();
    }
}

/// Joins the entries of one reason into one message: the reason, its topics, and the count.
fn by_reason<'a>(
    entries: impl Iterator<Item = (impl Display, &'a str)>,
) -> impl Iterator<Item = (String, String, u64)> {
    let mut reasons = BTreeMap::new();
    for (reason, topic) in entries {
        let (first, has_others, count) = reasons
            .entry(reason.to_string())
            .or_insert((topic, false, 0));
        *has_others |= *first != topic;
        *count += 1;
    }
    reasons
        .into_iter()
        .map(|(reason, (first, has_others, count))| {
            let others = if has_others { " and other topics" } else { "" };
            (reason, format!("{first:?}{others}"), count)
        })
}
