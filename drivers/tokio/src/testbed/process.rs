//! Stands in for the process of one run of a node: its clocks, its entropy and its threads.
//!
//! A crash cuts the process off from the bed, and drops its background work, which owns its files.
//! Whatever the node does afterwards reaches neither a station, the checker nor a disk.

use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::Waker;

use tidings::{Entropy, Now, Seed};
use tidings_common::internal::{Simulation, Turns};
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};

use crate::connector::Signal;

/// The work of one task, until a crash takes it away.
type Work = Mutex<Option<Turns>>;

#[derive(Debug)]
pub(super) struct Process {
    runtime: Handle,
    entropy: [u8; 32],
    clocks: Mutex<Clocks>,
    /// `None` after the crash.
    tasks: Mutex<Option<Vec<Weak<Work>>>>,
}

#[derive(Clone, Copy, Debug)]
enum Clocks {
    /// They showed this time at that moment.
    Running(Now, Instant),
    /// The node's tasks still run, so they must see the wall clock jump only when it wakes.
    Suspended(Now),
}

impl Process {
    pub(super) fn new(now: Now, entropy: [u8; 32]) -> Self {
        Self {
            runtime: Handle::current(),
            entropy,
            clocks: Mutex::new(Clocks::Running(now, Instant::now())),
            tasks: Mutex::new(Some(Vec::new())),
        }
    }

    pub(super) fn has_crashed(&self) -> bool {
        lock(&self.tasks).is_none()
    }

    pub(super) fn crash(&self) {
        let tasks = lock(&self.tasks).take().unwrap_or_default();
        for work in tasks.iter().filter_map(Weak::upgrade) {
            *lock(&work) = None;
        }
    }

    pub(super) fn suspend(&self) {
        let now = self.now();
        *lock(&self.clocks) = Clocks::Suspended(now);
    }

    pub(super) fn is_suspended(&self) -> bool {
        matches!(*lock(&self.clocks), Clocks::Suspended(_))
    }

    /// Sets the clocks, and ends a suspend.
    pub(super) fn run_from(&self, now: Now) {
        *lock(&self.clocks) = Clocks::Running(now, Instant::now());
    }
}

impl Simulation for Process {
    fn now(&self) -> Now {
        let (now, at) = match *lock(&self.clocks) {
            Clocks::Running(now, at) => (now, at),
            Clocks::Suspended(now) => return now,
        };
        // The program may use its node outside the runtime, where tokio would give the real time.
        let _context = self.runtime.enter();
        let elapsed = at.elapsed();
        let wall = now.wall.saturating_add(elapsed.as_millis() as u64);
        Now::new(now.mono.saturating_add(elapsed), wall)
    }

    fn seeds(&self) -> (Seed, Entropy) {
        let mut entropy = Entropy::from_os(self.entropy);
        (Seed::new(entropy.draw()), entropy)
    }

    fn spawn(&self, turns: Turns) -> Waker {
        let (work, signal) = (Arc::new(Mutex::new(Some(turns))), Arc::<Signal>::default());
        if let Some(tasks) = &mut *lock(&self.tasks) {
            tasks.retain(|task| task.strong_count() > 0);
            tasks.push(Arc::downgrade(&work));
            self.runtime.spawn(run(work, Arc::clone(&signal)));
        }
        signal.into()
    }
}

async fn run(work: Arc<Work>, signal: Arc<Signal>) {
    let turn = || lock(&work).as_mut().and_then(|turns| turns());
    while let Some(pause) = turn() {
        if pause.is_zero() {
            tokio::task::yield_now().await;
        } else {
            timeout(pause, poll_fn(|cx| signal.poll_woken(cx)))
                .await
                .ok();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
