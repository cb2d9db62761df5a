//! Graceful shutdown on SIGINT, SIGTERM and SIGHUP. A command may use SIGHUP to reload instead.
//!
//! On Windows, Ctrl-C, Ctrl-Break, closing the console and a system shutdown take their place.

use std::sync::LazyLock;
#[cfg(unix)]
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows;
use tokio::sync::watch;
use tokio::time::timeout;

use super::exit::Exit;
use super::stderr;

/// How long a shutdown may take. Container runtimes commonly send SIGKILL after 10 s.
const DEADLINE: Duration = Duration::from_secs(8);
/// How long waits continue after a second signal. `timeout` sends each signal twice, so a second
/// signal must leave time for a healthy station to answer.
const GRACE_AFTER_REPEAT: Duration = Duration::from_millis(500);
/// How long a publisher waits for its answers after a signal.
const LAST_ANSWERS: Duration = Duration::from_secs(2);
/// How long an urgent shutdown may take to close its links and log its ledger.
const URGENT_DEADLINE: Duration = Duration::from_millis(1500);

static REQUESTED: LazyLock<watch::Sender<bool>> = LazyLock::new(|| watch::Sender::new(false));
static URGENT: LazyLock<watch::Sender<bool>> = LazyLock::new(|| watch::Sender::new(false));
/// Whether [`Shutdown::saving`] is running.
static SAVING: LazyLock<watch::Sender<bool>> = LazyLock::new(|| watch::Sender::new(false));
/// Whether [`Hangups`] has taken over SIGHUP.
#[cfg(unix)]
static HANGUP_RELOADS: AtomicBool = AtomicBool::new(false);

/// The process-wide request to shut down. Once made, it stays in effect.
#[derive(Debug)]
pub(crate) struct Shutdown;

impl Shutdown {
    /// Installs the signal handlers on the current runtime, and ends the process if a shutdown
    /// misses its deadline.
    pub(crate) fn install() {
        let mut signals = Signals::listen();
        tokio::spawn(async move {
            signals.next().await;
            REQUESTED.send_replace(true);
            let repeated = async {
                signals.next().await;
                tokio::time::sleep(GRACE_AFTER_REPEAT).await;
            };
            timeout(DEADLINE - URGENT_DEADLINE, repeated).await.ok();
            URGENT.send_replace(true);
            sleep_beyond_saves(&mut signals).await;
            stderr::log("shutdown did not finish in time. the output may be incomplete");
            stderr::flush(stderr::SHORT_WAIT);
            std::process::exit(Exit::Lost as i32);
        });
    }

    pub(crate) fn is_requested() -> bool {
        *REQUESTED.borrow()
    }

    /// Waits for the request. Cancel safe.
    pub(crate) async fn requested() {
        REQUESTED
            .subscribe()
            .wait_for(|requested| *requested)
            .await
            .ok();
    }

    /// Whether a second signal or the approaching deadline has ended all waits for stations and
    /// readers.
    pub(crate) fn is_urgent() -> bool {
        *URGENT.borrow()
    }

    /// Waits until the shutdown is urgent. Cancel safe.
    pub(crate) async fn urgent() {
        URGENT.subscribe().wait_for(|urgent| *urgent).await.ok();
    }

    /// Runs `work` to completion, or cancels it and returns `None` on shutdown.
    pub(crate) async fn cancels<T>(work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = Self::requested() => None,
            done = work => Some(done),
        }
    }

    /// After a signal, gives the stations a short time for their `answers`.
    pub(crate) async fn last_answers<T>(answers: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            answered = timeout(LAST_ANSWERS, answers) => answered.ok(),
            () = Self::urgent() => None,
        }
    }

    /// Runs `save`, which waits for the disk. The deadline does not interrupt it: the next run
    /// would repeat facts, and the process could not end before the disk answers anyway.
    pub(crate) fn saving<T>(save: impl FnOnce() -> T) -> T {
        SAVING.send_replace(true);
        let result = save();
        SAVING.send_replace(false);
        result
    }
}

/// Sleeps until [`URGENT_DEADLINE`] has passed without a save. During a longer save, a further
/// signal ends the sleep.
async fn sleep_beyond_saves(signals: &mut Signals) {
    let mut saving = SAVING.subscribe();
    loop {
        if timeout(URGENT_DEADLINE, saving.changed()).await.is_ok() {
            continue;
        }
        if !*saving.borrow() {
            return;
        }
        stderr::log("waiting for the disk to save the position. another signal gives up on it");
        tokio::select! {
            _ = saving.changed() => {}
            () = signals.next() => return,
        }
    }
}

/// The SIGHUP signals of a process that they no longer shut down.
pub(crate) struct Hangups(#[cfg(unix)] Option<Signal>);

#[cfg(unix)]
impl Hangups {
    /// This also works under `nohup`.
    pub(crate) fn take_over() -> Self {
        HANGUP_RELOADS.store(true, Ordering::Relaxed);
        Self(signal(SignalKind::hangup()).ok())
    }

    /// Waits for the next signal. Returns `None` if there can be none. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<()> {
        self.0.as_mut()?.recv().await
    }
}

#[cfg(not(unix))]
impl Hangups {
    pub(crate) fn take_over() -> Self {
        Self()
    }

    pub(crate) async fn next(&mut self) -> Option<()> {
        None
    }
}

#[cfg(unix)]
struct Signals(Vec<(SignalKind, Signal)>);

#[cfg(unix)]
impl Signals {
    /// A signal whose handler cannot be installed keeps its default action.
    fn listen() -> Self {
        let hangup = (!may_ignore_hangup()).then(SignalKind::hangup);
        let kinds = [SignalKind::interrupt(), SignalKind::terminate()]
            .into_iter()
            .chain(hangup);
        let signals = kinds.filter_map(|kind| Some((kind, signal(kind).ok()?)));
        Self(signals.collect())
    }

    async fn next(&mut self) {
        use std::task::Poll;
        std::future::poll_fn(|cx| {
            let reloads = HANGUP_RELOADS.load(Ordering::Relaxed);
            self.0
                .retain(|(kind, _)| !reloads || *kind != SignalKind::hangup());
            let mut signals = self.0.iter_mut();
            match signals.any(|(_, signal)| signal.poll_recv(cx).is_ready()) {
                true => Poll::Ready(()),
                false => Poll::Pending,
            }
        })
        .await;
    }
}

/// Whether the process may run under `nohup`, which a SIGHUP handler would defeat.
#[cfg(unix)]
fn may_ignore_hangup() -> bool {
    use std::io::IsTerminal;
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    match mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok()) {
        // SIGHUP is signal 1, the lowest bit.
        Some(ignored) => ignored & 1 != 0,
        // `nohup` never leaves standard error on a terminal.
        None => !std::io::stderr().is_terminal(),
    }
}

/// Windows ends the process about 5 s after its console is closed, whether or not it has finished.
#[cfg(windows)]
struct Signals {
    interrupt: Option<windows::CtrlC>,
    interrupt_by_break: Option<windows::CtrlBreak>,
    close: Option<windows::CtrlClose>,
    shutdown: Option<windows::CtrlShutdown>,
}

#[cfg(windows)]
impl Signals {
    /// An event whose handler cannot be installed keeps its default action.
    fn listen() -> Self {
        Self {
            interrupt: windows::ctrl_c().ok(),
            interrupt_by_break: windows::ctrl_break().ok(),
            close: windows::ctrl_close().ok(),
            shutdown: windows::ctrl_shutdown().ok(),
        }
    }

    async fn next(&mut self) {
        tokio::select! {
            Some(()) = async { self.interrupt.as_mut()?.recv().await } => {}
            Some(()) = async { self.interrupt_by_break.as_mut()?.recv().await } => {}
            Some(()) = async { self.close.as_mut()?.recv().await } => {}
            Some(()) = async { self.shutdown.as_mut()?.recv().await } => {}
            else => std::future::pending().await,
        }
    }
}
