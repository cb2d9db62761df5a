//! The one timer thread of the process, which runs the timeouts of all topics. The hub therefore
//! needs no timer from an async runtime. Each topic has at most one alarm.

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, Thread};
use std::time::Instant;

/// A deadline and a serial number.
type Key = (Instant, u64);

struct Timer {
    alarms: BTreeMap<Key, Box<dyn FnOnce() + Send>>,
    serial: u64,
    thread: Option<Thread>,
}

static TIMER: Mutex<Timer> = Mutex::new(Timer {
    alarms: BTreeMap::new(),
    serial: 0,
    thread: None,
});

/// A scheduled call. Dropping the alarm cancels it.
pub(crate) struct Alarm(Key);

impl Alarm {
    /// Fails if the timer thread cannot be started.
    pub(crate) fn set(at: Instant, call: impl FnOnce() + Send + 'static) -> io::Result<Self> {
        let mut timer = lock();
        if let Some(thread) = &timer.thread {
            thread.unpark();
        } else {
            let builder = thread::Builder::new().name("tidings-hub".into());
            timer.thread = Some(builder.spawn(run)?.thread().clone());
        }
        timer.serial += 1;
        let key = (at, timer.serial);
        timer.alarms.insert(key, Box::new(call));
        Ok(Self(key))
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        lock().alarms.remove(&self.0);
    }
}

fn run() {
    loop {
        let next = lock().alarms.keys().next().copied();
        let Some(key) = next else {
            thread::park();
            continue;
        };
        if let Some(wait) = key.0.checked_duration_since(Instant::now()) {
            thread::park_timeout(wait);
            continue;
        }
        let call = lock().alarms.remove(&key);
        if let Some(call) = call {
            // A panicking waker must not stop the timers of other topics.
            catch_unwind(AssertUnwindSafe(call)).ok();
        }
    }
}

fn lock() -> MutexGuard<'static, Timer> {
    TIMER.lock().unwrap_or_else(PoisonError::into_inner)
}
