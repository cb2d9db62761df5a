//! Messages on standard error. A thread writes them, so a stalled reader never blocks the work.

use std::collections::VecDeque;
use std::fmt::Display;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use serde_json::Value;
use tidings_common::station::StationLog;
use tracing::Level;

use super::blocking::{self, Blocking};
use super::format::{self, count};

/// The most bytes that wait to be written. The oldest lines go first, so the ledger survives.
const MAX_QUEUED: usize = 1 << 20;
/// How long to wait for a stalled reader after a signal.
pub(crate) const SHORT_WAIT: Duration = Duration::from_millis(150);
/// How long to wait for a stalled reader at a normal exit.
pub(crate) const LONG_WAIT: Duration = Duration::from_secs(2);

/// Moves to the start of the row and clears it.
const ERASE_ROW: &str = "\r\x1b[K";

static QUEUE: Mutex<Queue> = Mutex::new(Queue::new());
static JSON: AtomicBool = AtomicBool::new(false);
static CHANGED: Condvar = Condvar::new();

struct Queue {
    lines: VecDeque<String>,
    bytes: usize,
    /// Lines dropped since the last write.
    dropped: u64,
    writing: bool,
}

impl Queue {
    const fn new() -> Self {
        Self {
            lines: VecDeque::new(),
            bytes: 0,
            dropped: 0,
            writing: false,
        }
    }

    fn push(&mut self, line: String) {
        self.bytes += line.len();
        while self.bytes > MAX_QUEUED
            && let Some(oldest) = self.lines.pop_front()
        {
            self.bytes -= oldest.len();
            self.dropped += 1;
        }
        self.lines.push_back(line);
    }

    fn pop(&mut self) -> Option<String> {
        if self.dropped > 0 {
            let dropped = count(std::mem::take(&mut self.dropped));
            let message =
                format!("{dropped} messages omitted: standard error was not read in time");
            return Some(render(Level::WARN, &message, Value::Null));
        }
        self.lines
            .pop_front()
            .inspect(|line| self.bytes -= line.len())
    }
}

/// Queues one line, with its control characters escaped. Never blocks.
pub(crate) fn log(line: impl Display) {
    log_at(Level::INFO, line);
}

/// Like [`log`]. Only the JSON format shows the level.
pub(crate) fn log_at(level: Level, line: impl Display) {
    enqueue(render(level, &line.to_string(), Value::Null));
}

/// Logs an event of a service with its time. The JSON format also has the object `fields`, whose
/// values the message should name too.
pub(crate) fn log_event(level: Level, message: impl Display, fields: Value) {
    let message = match JSON.load(Ordering::Relaxed) {
        true => message.to_string(),
        false => format!("{} {message}", format::utc(format::now())),
    };
    enqueue(render(level, &message, fields));
}

/// A station's log, whose entries go to standard error.
pub(crate) fn station_log() -> StationLog {
    StationLog::new(|entry| match entry.into_parts() {
        (_, message, Value::Null) => log(message),
        (level, message, fields) => log_event(level, message, fields),
    })
}

/// Like [`log`], for a line that is already in the selected format.
pub(crate) fn write_line(line: &str) {
    enqueue(escape(line));
}

fn render(level: Level, message: &str, mut event: Value) -> String {
    if !JSON.load(Ordering::Relaxed) {
        return escape(message);
    }
    event["timestamp"] = format::utc(format::now()).into();
    event["level"] = level.as_str().into();
    event["message"] = message.into();
    event["target"] = "tidings".into();
    escape(&event.to_string())
}

fn escape(line: &str) -> String {
    match JSON.load(Ordering::Relaxed) {
        true => format::printable_json(line) + "\n",
        false => format::printable(line) + "\n",
    }
}

/// Writes all later messages as JSON lines.
pub(crate) fn use_json() {
    JSON.store(true, Ordering::Relaxed);
}

/// Shows a progress row on a terminal. The next message replaces it.
pub(super) fn progress(row: impl Display) {
    if !JSON.load(Ordering::Relaxed) {
        enqueue(row.to_string());
    }
}

/// Waits until the queue is written. Gives up after `wait` if the reader has stalled.
pub(crate) fn flush(wait: Duration) {
    let wait_for_writer = |wait| {
        let busy = |queue: &mut Queue| queue.writing || !queue.lines.is_empty();
        drop(CHANGED.wait_timeout_while(lock(), wait, busy));
    };
    wait_for_writer(wait);
    // On a busy machine the writer can be late although the stream has room.
    if !blocking::is_full(&io::stderr()) {
        wait_for_writer(LONG_WAIT);
    }
}

fn lock() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn enqueue(text: String) {
    static WRITER: Once = Once::new();
    WRITER.call_once(|| drop(std::thread::spawn(write_queued)));
    lock().push(text);
    CHANGED.notify_all();
}

fn write_queued() {
    let mut shows_progress = false;
    let mut queue = lock();
    loop {
        let next = queue.pop();
        queue.writing = next.is_some();
        let Some(mut text) = next else {
            CHANGED.notify_all();
            queue = CHANGED.wait(queue).unwrap_or_else(PoisonError::into_inner);
            continue;
        };
        drop(queue);
        if shows_progress {
            text.insert_str(0, ERASE_ROW);
        }
        shows_progress = !text.ends_with('\n');
        // There is nowhere to report a failure of standard error.
        Blocking(io::stderr()).write_all(text.as_bytes()).ok();
        queue = lock();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_drops_its_oldest_lines_and_counts_them() {
        let mut queue = Queue::new();
        for letter in ["a", "b", "c", "d", "e"] {
            queue.push(letter.repeat(MAX_QUEUED / 2));
        }
        for start in ["3 messages omitted", "d", "e"] {
            assert!(queue.pop().unwrap().starts_with(start));
        }
        assert_eq!((queue.pop(), queue.bytes), (None, 0));
    }
}
