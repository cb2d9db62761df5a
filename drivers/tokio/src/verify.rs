//! A thread pool that verifies the signatures of a node's received messages outside the lock on the
//! core, so that a subscriber can use several CPU cores.
//!
//! The core drops facts when too many checks are outstanding, and answers can release all of them
//! into one subscriber's queue. Links therefore stop reading at a quarter of
//! `ClientLimits::pending_verifications` or an eighth of `held_bytes`, and resume when the backlog
//! has halved. One paused link task helps in the meantime.
//!
//! Checks move in batches, because waking a thread costs as much as one verification. For the same
//! reason, a lone check stays on the task that received it.
//!
//! The core also drops a fact whose check misses its deadline. On a starved or suspended host the
//! threads can be that late, so the timer's task verifies such a signature itself.

mod verdicts;

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::{self, JoinHandle};

use tidings::{Answer, AskId, Client, ClientLimits, Instant, Now, VerifyJob};

use crate::engine::{Engine, Host};
use verdicts::Verdicts;

/// The threads' name. Linux keeps 15 bytes.
const NAME: &str = "tidings-verify";
/// The cap on the default number of threads.
const MAX_DEFAULT_THREADS: usize = 4;
/// The most signatures in one batch, about a millisecond of work.
const BATCH: usize = 32;
/// Checks run under the lock while no more than this many are outstanding.
const MAX_INLINE: usize = 4;
/// The most events that one read can return outside runs, which the core pauses itself. The pool
/// needs room for twice as many checks.
const PER_READ: usize = tidings_common::MAX_READ / 256;

/// The default number of threads. Zero on a single core.
pub(crate) fn default_threads() -> usize {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    (cores - 1).min(MAX_DEFAULT_THREADS)
}

/// Whether the limits leave enough room to use a pool.
pub(crate) fn fits_limits(limits: &ClientLimits) -> bool {
    limits.pending_verifications >= 2 * PER_READ && limits.held_bytes >= 1 << 20
}

/// A host whose client may use a pool.
pub(crate) trait PoolHost: Host {
    /// The pool and its client. `None` if the core verifies signatures itself.
    fn pool(&mut self) -> Option<(&mut Pool, &mut Client)>;

    /// Whether links must stop reading until the verification threads catch up.
    fn is_busy(&mut self) -> bool {
        self.pool()
            .is_some_and(|(pool, client)| pool.is_busy(client))
    }
}

/// One signature to verify.
struct Job {
    /// The job's place in [`Verdicts`].
    number: u64,
    job: VerifyJob,
}

/// A question of the core that has no answer yet.
struct Check {
    ask: AskId,
    job: VerifyJob,
    deadline: Instant,
}

/// Verifies a batch and reports the results in one call.
fn answer(engine: &Arc<Engine<impl PoolHost>>, batch: &[Job]) {
    let verdicts = verify(batch);
    engine.with(|state, now| {
        if let Some((pool, client)) = state.host.pool() {
            pool.report(client, now, batch, verdicts);
        }
        if !state.host.is_busy() {
            state.wake_paused();
        }
    });
}

fn verify(batch: &[Job]) -> Vec<bool> {
    VerifyJob::run_all(batch.iter().map(|job| &job.job))
}

/// Verifies one batch on the calling task. Returns `false` if none is queued or another task is
/// helping.
pub(crate) fn help(engine: &Arc<Engine<impl PoolHost>>) -> bool {
    let found = engine
        .lock()
        .host
        .pool()
        .map(|(pool, _)| Arc::clone(&pool.shared));
    let Some(shared) = found else {
        return false;
    };
    if std::mem::replace(&mut shared.lock().helped, true) {
        return false;
    }
    let some = shared.work(engine);
    shared.lock().helped = false;
    some
}

/// The job queue.
#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// Threads that wait for jobs.
    idle: usize,
    /// Whether a link task is helping.
    helped: bool,
    closed: bool,
}

impl Queue {
    /// Takes one worker's part of the queue, at most [`BATCH`] jobs.
    fn batch(&mut self, workers: usize) -> Vec<Job> {
        let batch = batch(self.jobs.len(), workers);
        self.jobs.drain(..batch).collect()
    }
}

fn batch(waiting: usize, workers: usize) -> usize {
    waiting.div_ceil(workers.max(1)).min(BATCH)
}

/// The state shared by all workers.
struct Shared {
    queue: Mutex<Queue>,
    ready: Condvar,
    /// The number of threads, plus one for a helping link task.
    workers: usize,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks for the next batch. Returns `None` once the pool is closed.
    fn next(&self) -> Option<Vec<Job>> {
        let mut queue = self.lock();
        while queue.jobs.is_empty() && !queue.closed {
            queue.idle += 1;
            let waited = self.ready.wait(queue);
            queue = waited.unwrap_or_else(PoisonError::into_inner);
            queue.idle -= 1;
        }
        Some(queue.batch(self.workers)).filter(|batch| !batch.is_empty())
    }

    /// Verifies one batch. Returns `false` if none is queued.
    fn work(&self, engine: &Arc<Engine<impl PoolHost>>) -> bool {
        let batch = self.lock().batch(self.workers);
        let some = !batch.is_empty();
        if some {
            answer(engine, &batch);
        }
        some
    }
}

/// The verification threads of one node and their backlog.
pub(crate) struct Pool {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
    most: usize,
    backlog: Backlog,
    verdicts: Verdicts<Check>,
    /// Jobs from the current call of the core.
    asked: Vec<Job>,
}

impl Pool {
    /// Creates a pool that starts up to `threads` threads on demand.
    pub(crate) fn new(threads: usize, limits: &ClientLimits) -> Self {
        Self {
            shared: Arc::new(Shared {
                queue: Mutex::default(),
                ready: Condvar::new(),
                workers: threads + 1,
            }),
            threads: Vec::new(),
            most: threads,
            backlog: Backlog::new(limits),
            verdicts: Verdicts::new(),
            asked: Vec::new(),
        }
    }

    /// Adds a job. Call [`Self::run`] before unlocking the engine.
    pub(crate) fn push(&mut self, ask: AskId, job: VerifyJob, deadline: Instant) {
        let number = self.verdicts.expect(Check {
            ask,
            job: job.clone(),
            deadline,
        });
        self.asked.push(Job { number, job });
    }

    /// Starts the added jobs. Returns `true` if it has answered them already.
    pub(crate) fn run(&mut self, engine: &Arc<Engine<impl PoolHost>>, client: &mut Client) -> bool {
        if self.asked.is_empty() {
            return false;
        }
        if self.verdicts.len() > MAX_INLINE {
            self.submit(engine);
            return false;
        }
        let batch = std::mem::take(&mut self.asked);
        let verdicts = verify(&batch);
        self.report(client, engine.clock.now(), &batch, verdicts);
        true
    }

    /// Records the verdicts on a batch, and passes on those whose turn has come.
    fn report(&mut self, client: &mut Client, now: Now, batch: &[Job], verdicts: Vec<bool>) {
        for (job, valid) in batch.iter().zip(verdicts) {
            self.verdicts.insert(job.number, valid);
        }
        self.answer_due(client, now);
    }

    /// Answers the oldest checks, as long as they have a verdict or have reached their deadline.
    pub(crate) fn answer_due(&mut self, client: &mut Client, now: Now) {
        let verify_overdue = |check: &Check| (check.deadline <= now.mono).then(|| check.job.run());
        while let Some((check, valid)) = self.verdicts.pop(verify_overdue) {
            client.answer(now, check.ask, Answer::Verified(valid)).ok();
        }
    }

    /// Passes the added jobs to the threads.
    fn submit(&mut self, engine: &Arc<Engine<impl PoolHost>>) {
        let asked = self.asked.len();
        let idle = {
            let mut queue = self.shared.lock();
            if queue.closed {
                return self.asked.clear();
            }
            queue.jobs.extend(self.asked.drain(..));
            queue.idle
        };
        // New threads check the queue without a notification.
        while self.threads.len() < self.most.min(self.verdicts.len()) && self.start_thread(engine) {
        }
        if self.threads.is_empty() {
            // No thread could be started, so fall back to the runtime.
            let (engine, shared) = (Arc::clone(engine), Arc::clone(&self.shared));
            let runtime = engine.runtime.clone();
            runtime.spawn(async move {
                while shared.work(&engine) {
                    tokio::task::yield_now().await;
                }
            });
        }
        for _ in 0..idle.min(asked) {
            self.shared.ready.notify_one();
        }
    }

    /// Returns `false` if the thread could not be started.
    fn start_thread(&mut self, engine: &Arc<Engine<impl PoolHost>>) -> bool {
        let shared = Arc::clone(&self.shared);
        // An idle thread must not keep the node alive.
        let engine: Weak<Engine<_>> = Arc::downgrade(engine);
        let work = move || {
            while let Some(batch) = shared.next()
                && let Some(engine) = engine.upgrade()
            {
                answer(&engine, &batch);
            }
        };
        let started = thread::Builder::new().name(NAME.to_owned()).spawn(work);
        let some = started.is_ok();
        self.threads.extend(started);
        some
    }

    /// Whether links must stop reading.
    fn is_busy(&mut self, client: &Client) -> bool {
        let (open, bytes) = client.unverified();
        self.backlog.update(open, bytes)
    }

    /// Stops the threads after their current batch and returns their join handles.
    pub(crate) fn close(&mut self) -> Vec<JoinHandle<()>> {
        let left = {
            let mut queue = self.shared.lock();
            queue.closed = true;
            std::mem::take(&mut queue.jobs)
        };
        self.shared.ready.notify_all();
        drop(left);
        std::mem::take(&mut self.threads)
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.close();
    }
}

impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pool")
            .field("threads", &self.threads.len())
            .field("backlog", &self.backlog)
            .finish_non_exhaustive()
    }
}

/// Compares the unverified publications with their limits.
#[derive(Debug)]
struct Backlog {
    most_open: usize,
    most_bytes: usize,
    busy: bool,
}

impl Backlog {
    fn new(limits: &ClientLimits) -> Self {
        Self {
            most_open: limits.pending_verifications / 4,
            most_bytes: limits.held_bytes / 8,
            busy: false,
        }
    }

    /// Returns `true` from when a limit is reached until the backlog has halved.
    fn update(&mut self, open: usize, bytes: usize) -> bool {
        self.busy |= open >= self.most_open || bytes >= self.most_bytes;
        self.busy &= open > self.most_open / 2 || bytes > self.most_bytes / 2;
        self.busy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reading_stops_at_a_quarter_of_the_limit_and_resumes_at_an_eighth() {
        let limits = ClientLimits::default();
        let mut backlog = Backlog::new(&limits);
        for open in 1..=256 {
            assert_eq!(backlog.update(open, open * 300), open == 256);
        }
        for left in (128..256).rev() {
            assert_eq!(backlog.update(left, left * 300), left > 128, "{left}");
        }
        assert!(!backlog.busy);
    }

    #[test]
    fn batches_are_fair_and_bounded() {
        for (waiting, workers, taken) in [
            (0, 2, 0),
            (1, 2, 1),
            (5, 2, 3),
            (5, 5, 1),
            (64, 2, 32),
            (1000, 5, BATCH),
        ] {
            assert_eq!(batch(waiting, workers), taken, "{waiting} among {workers}");
        }
    }

    #[test]
    fn reading_stops_for_bytes_as_well() {
        let mut backlog = Backlog::new(&ClientLimits::default());
        let busy = [7, 8, 5, 4].map(|open| backlog.update(open, open << 20));
        assert_eq!(busy, [false, true, true, false]);
    }

    #[test]
    fn one_read_fits_beside_the_backlog() {
        let limits = ClientLimits::default();
        assert!(fits_limits(&limits));
        let backlog = Backlog::new(&limits);
        assert!(backlog.most_open + PER_READ < limits.pending_verifications);
        assert!(backlog.most_open + PER_READ <= limits.queue_capacity / 2);
        let most_frame = 0xff_ffff / 16; // the default of `max_frame`
        let in_bytes = backlog.most_bytes + tidings_common::MAX_READ + most_frame;
        assert!(in_bytes < limits.held_bytes / 4);
        let mut small = ClientLimits::default();
        small.pending_verifications = 100;
        assert!(!fits_limits(&small));
    }
}
