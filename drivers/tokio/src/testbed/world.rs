//! Keeps the core's bed in step with tokio's clock, and with the nodes that run on it.
//!
//! Each access first lets the bed catch up with tokio's time. One task does so too, whenever the
//! bed has work, and passes the nodes' journals to the checker.
//!
//! The world's lock comes after a link's and before an engine's. A node reads its clocks under its
//! engine's lock, so its `Process` has a copy of them.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::Waker;
use std::time::Duration;

use tidings::internal::checker::Run;
use tidings::internal::guests::{self, Guest};
use tidings::testbed::{Host, Testbed};
use tidings::{Entropy, Rng, Seed};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::files::Files;
use super::process::Process;
use crate::engine::Engine;
use crate::node::NodeHost;

/// The checker samples idle readers this often.
const MAX_SLEEP: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct World {
    state: Mutex<State>,
    /// Tells the task that the bed may have new work.
    changed: Arc<Notify>,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) bed: Testbed,
    pub(super) files: Files,
    /// One moment on tokio's clock and on the bed's.
    origin: (Instant, tidings::Instant),
    running: BTreeMap<Host, Running>,
    /// The greatest epoch of each host's earlier runs, as an epoch file would keep it.
    epochs: BTreeMap<Host, u64>,
    entropy: Entropy,
    rng: Rng,
    traffic: DefaultHasher,
}

#[derive(Debug)]
struct Running {
    run: Option<Run>,
    process: Arc<Process>,
    /// `None` until the node has started.
    engine: Option<Arc<Engine<NodeHost>>>,
    /// The streams that wait for news.
    wakers: Vec<Waker>,
}

impl World {
    pub(super) fn start(bed: Testbed, seed: u64) -> Arc<Self> {
        let mut entropy = Entropy::from_os([0; 32]);
        entropy.top_up(&seed.to_le_bytes());
        let state = State {
            origin: (Instant::now(), guests::time(&bed)),
            bed,
            files: Files::default(),
            running: BTreeMap::new(),
            epochs: BTreeMap::new(),
            rng: Seed::new(entropy.draw()).fork("streams"),
            entropy,
            traffic: DefaultHasher::new(),
        };
        let world = Arc::new(Self {
            state: Mutex::new(state),
            changed: Arc::default(),
        });
        tokio::spawn(run(Arc::downgrade(&world), Arc::clone(&world.changed)));
        world
    }

    /// Takes over a host that runs no node.
    pub(super) fn begin_run(&self, host: Host) -> (Guest, Arc<Process>) {
        let mut state = self.lock();
        let mut guest = guests::take_over(&mut state.bed, host);
        if let Some(epoch) = state.epochs.get(&host) {
            guest.config = guest.config.last_epoch(*epoch);
        }
        let (now, entropy) = (state.bed.now(host), state.entropy.draw());
        let process = Arc::new(Process::new(now, entropy));
        let running = Running {
            run: guests::run_of(&state.bed, host),
            process: Arc::clone(&process),
            engine: None,
            wakers: Vec::new(),
        };
        state.running.insert(host, running);
        (guest, process)
    }

    /// Lets the test call the bed, and passes the effects on to the nodes.
    #[track_caller]
    pub(super) fn change<T>(&self, call: impl FnOnce(&mut Testbed) -> T) -> T {
        let mut state = self.lock();
        state.take_journals();
        let time = guests::time(&state.bed);
        let result = call(&mut state.bed);
        assert!(
            guests::time(&state.bed) == time,
            "time has passed in `Bed::with`; call `tokio::time::sleep` instead"
        );
        let stopped = state.remove_stopped();
        state.update_clocks();
        drop(state);
        for running in stopped {
            running.process.crash();
            running.engine.iter().for_each(Engine::begin_close);
        }
        result
    }

    /// Locks the state at the present time. The task then does the work that the caller causes.
    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.changed.notify_one();
        self.catch_up()
    }

    fn catch_up(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let (began, origin) = state.origin;
        let now = origin.saturating_add(began.elapsed());
        let lag = now.saturating_since(guests::time(&state.bed));
        if !lag.is_zero() {
            state.bed.run_for(lag);
        }
        state
    }
}

/// The bed's task. It ends after the last `Bed`.
async fn run(world: Weak<World>, changed: Arc<Notify>) {
    while let Some(pause) = world.upgrade().map(|world| world.catch_up().turn()) {
        timeout(pause, changed.notified()).await.ok();
    }
}

impl State {
    /// Does the work that is due, and returns the time until there is more.
    fn turn(&mut self) -> Duration {
        self.take_journals();
        self.bed.run_for(Duration::ZERO);
        for (host, running) in &mut self.running {
            if guests::take_news(&mut self.bed, *host) {
                running.wakers.drain(..).for_each(Waker::wake);
            }
        }
        let time = guests::time(&self.bed);
        let pause = guests::next_event(&self.bed).map(|at| at.saturating_since(time));
        pause.unwrap_or(MAX_SLEEP).min(MAX_SLEEP)
    }

    fn take_journals(&mut self) {
        for (host, running) in &self.running {
            if let Some(engine) = &running.engine {
                guests::take_journal(&mut self.bed, *host, &mut engine.lock().host.client);
            }
        }
    }

    /// Returns the runs that the bed has ended.
    fn remove_stopped(&mut self) -> Vec<Running> {
        let is_stopped = |host: &Host, it: &mut Running| guests::run_of(&self.bed, *host) != it.run;
        let mut stopped = Vec::new();
        for (host, running) in self.running.extract_if(.., is_stopped) {
            if let Some(engine) = &running.engine {
                let epoch = engine.lock().host.client.last_epoch();
                self.epochs.insert(host, epoch);
            }
            stopped.push(running);
        }
        stopped
    }

    fn update_clocks(&mut self) {
        for (host, running) in &mut self.running {
            if guests::is_suspended(&self.bed, *host) {
                running.process.suspend();
                continue;
            }
            if running.process.is_suspended() {
                running.wakers.drain(..).for_each(Waker::wake);
            }
            running.process.run_from(self.bed.now(*host));
        }
    }

    pub(super) fn attach(&mut self, host: Host, engine: &Arc<Engine<NodeHost>>) {
        if let Some(running) = self.running.get_mut(&host) {
            running.engine = Some(Arc::clone(engine));
        }
    }

    /// Wakes `waker` when one of the host's sockets has news, or its suspend ends.
    pub(super) fn wake_at_news(&mut self, host: Host, waker: &Waker) {
        if let Some(Running { wakers, .. }) = self.running.get_mut(&host)
            && !wakers.iter().any(|it| it.will_wake(waker))
        {
            wakers.push(waker.clone());
        }
    }

    /// Returns how many of `len` bytes a read or a write takes. One in four is short.
    pub(super) fn shorten(&mut self, len: usize) -> usize {
        match len > 1 && self.rng.below(4) == 0 {
            true => self.rng.between(1, len as u64) as usize,
            false => len,
        }
    }

    pub(super) fn add_to_digest(&mut self, host: Host, bytes: &[u8]) {
        (guests::time(&self.bed).as_micros(), host, bytes).hash(&mut self.traffic);
    }

    pub(super) fn digest(&self) -> u64 {
        self.traffic.finish()
    }
}
