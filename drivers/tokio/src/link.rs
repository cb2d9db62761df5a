//! The task that drives one link.

use std::future::pending;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use tidings::{LinkVerifier, Misuse, Now, StationRef};
use tidings_common::{Hosted, IoCounters, LinkLog, LinkTask, Socket, Transport};
use tokio::io::Interest;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::engine::{Engine, Host, Lifecycle, LinkHandle};
use crate::transport::{Connected, Stream};

/// A task that keeps reading yields after this time. One read can take milliseconds to verify, so
/// tokio's own budget of 128 operations would let one link starve the others.
const YIELD_AFTER: Duration = Duration::from_millis(1);
/// The fewest and the most bytes between two such yields. Each yield wakes another thread.
const YIELD_BYTES: Range<u64> = 16 * 1024..256 * 1024;
/// Output that follows a write this closely is taken to be part of a burst.
const BURST_GAP: Duration = Duration::from_micros(200);
/// A burst whose writes have this many bytes gains nothing from waiting for more output.
const LARGE_WRITE: u64 = 16 * 1024;

struct Task<H: Host> {
    /// Declared first, so that the socket closes before the link is reported as down.
    transport: Transport<Stream>,
    handle: LinkHandle<H>,
    link: LinkTask,
    log: LinkLog,
    /// At a station, checks this link's signatures outside the lock.
    verifier: Option<Box<LinkVerifier>>,
    /// When an artificially delayed write may go.
    write_at: Option<Instant>,
    last_write: Instant,
    last_write_bytes: u64,
    /// Socket statistics not yet added to the engine's.
    counters: IoCounters,
}

/// Turns a connection into a link and spawns its task.
pub(crate) fn attach(
    engine: &Arc<Engine<impl Host>>,
    mut connected: Connected,
    dialled: Option<StationRef>,
) -> Result<(), Misuse> {
    let (handle, wake) = engine.open_link(connected.binding, dialled)?;
    if let Some(address) = connected.transport.socket().remote_address() {
        engine.lock().host.set_address(handle.link, address);
    }
    let task = run(handle, connected.transport, connected.early, wake);
    engine.runtime.spawn(task);
    Ok(())
}

/// Runs a link until it ends. `early` holds data already received.
async fn run<H: Host>(
    handle: LinkHandle<H>,
    mut transport: Transport<Stream>,
    early: BytesMut,
    wake: Arc<Notify>,
) {
    let link = LinkTask::new(handle.link, early);
    let mut task = Task {
        log: LinkLog::new(transport.socket().remote_address()),
        verifier: None,
        transport,
        handle,
        link,
        write_at: None,
        last_write: Instant::now(),
        last_write_bytes: 0,
        counters: IoCounters::default(),
    };
    let (mut processed, mut resumed) = (0, std::time::Instant::now());
    loop {
        let received = task.counters.bytes_read;
        processed += received;
        let (lifecycle, now, follows) = task.exchange(received > 0 && task.is_lone_request());
        if lifecycle == Lifecycle::Killed || task.link.is_over(&mut task.transport, now) {
            break;
        }
        if follows {
            // The subscriber's link writes before the answer. A yield would wake another thread.
            wake.notified().await;
            continue;
        }
        let moved = task.link.read(&mut task.transport, &mut task.counters) | task.write(now);
        let must_yield = processed >= YIELD_BYTES.end
            || processed >= YIELD_BYTES.start && resumed.elapsed() >= YIELD_AFTER;
        if moved && must_yield {
            tokio::task::yield_now().await;
            (processed, resumed) = (0, std::time::Instant::now());
        } else if moved {
            tokio::task::consume_budget().await;
        } else if task.link.is_held() && H::help(&task.handle.engine) {
            // Let subscribers read the verified facts.
            tokio::task::yield_now().await;
        } else if task.wait(&wake).await {
            resumed = std::time::Instant::now();
        } else {
            break;
        }
    }
    task.handle.reason = task.link.reason();
    task.log.down(task.handle.reason);
    if let Some(fault) = task.link.fault() {
        task.handle.engine.lock().tls_faults.count(fault);
    }
}

impl<H: Host> Task<H> {
    /// Reports the last write, passes the last read and gathers the next write. The flags are
    /// those of [`Engine::with_own`].
    fn exchange(&mut self, gives_way: bool) -> (Lifecycle, Now, bool) {
        if let (Some(verifier), Some(input)) = (&mut self.verifier, self.link.new_input()) {
            verifier.verify(input);
        }
        let engine = &self.handle.engine;
        let id = self.handle.link;
        let ((lifecycle, now, peer), follows) = engine.with_own(id, gives_way, |state, now| {
            state.io.add(std::mem::take(&mut self.counters));
            if let Some(reason) = state.closing(id) {
                self.link.close(now, reason);
            }
            if state.host.exchange(&mut self.link, &mut self.verifier, now) {
                state.host.moved();
            }
            state.set_paused(id, self.link.is_paused());
            (state.lifecycle, now, state.host.machine().peer_of(id))
        });
        self.log.update(peer);
        self.handle.reason = self.link.reason();
        if self.write_at.is_none() && self.link.wants_write(&self.transport) {
            let delay = engine.tuning.delay_writes;
            self.write_at = delay.map(|delay| Instant::now() + delay);
        }
        (lifecycle, now, follows)
    }

    /// Whether input would reach a station from a node whose link has been idle.
    fn is_lone_request(&self) -> bool {
        self.verifier.is_some() && !self.is_in_burst()
    }

    fn is_in_burst(&self) -> bool {
        self.last_write.elapsed() < BURST_GAP
    }

    /// Writes once unless the write is delayed. Returns whether it made progress.
    fn write(&mut self, now: Now) -> bool {
        if self.write_at.is_some_and(|at| Instant::now() < at) {
            return false;
        }
        let before = self.counters.bytes_written;
        let went = self
            .link
            .write(&mut self.transport, now, &mut self.counters);
        if went {
            self.write_at = None;
            self.last_write = Instant::now();
            self.last_write_bytes = self.counters.bytes_written - before;
        }
        went
    }

    /// Waits for the socket, the engine or a deadline. Returns `false` if the I/O driver has
    /// failed.
    async fn wait(&mut self, wake: &Notify) -> bool {
        let writes = self.link.wants_write(&self.transport);
        let delayed = self.write_at.filter(|at| writes && Instant::now() < *at);
        let interest = match (self.link.wants_read(), writes && delayed.is_none()) {
            (true, true) => Some(Interest::READABLE | Interest::WRITABLE),
            (true, false) => Some(Interest::READABLE),
            (false, true) => Some(Interest::WRITABLE),
            (false, false) => None,
        };
        let clock = &self.handle.engine.clock;
        let deadline = self.link.deadline();
        let deadline = deadline.map(|at| Instant::now() + clock.until(at));
        let until = [delayed, deadline].into_iter().flatten().min();
        let socket = self.transport.socket();
        let ready = async {
            match interest {
                Some(interest) => socket.ready(interest).await,
                None => pending().await,
            }
        };
        let deadline = async {
            match until {
                Some(at) => tokio::time::sleep_until(at).await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = wake.notified() => {
                // The waking task may queue more output, which can then share one write.
                if !writes && self.last_write_bytes < LARGE_WRITE && self.is_in_burst() {
                    tokio::task::yield_now().await;
                }
                true
            }
            ready = ready => ready.is_ok(),
            () = deadline => true,
        }
    }
}
