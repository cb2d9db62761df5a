//! Queues the messages of `tracing`, until a Python thread passes them to `logging`.
//!
//! A node's threads do not take the GIL, so they cannot call `logging`. The program's own calls
//! collect the messages instead. If it makes none for a long time, messages beyond `CAPACITY` are
//! dropped, and a warning later gives their number.

use std::fmt::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use pyo3::prelude::*;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// The most messages that wait. Later ones are counted.
const CAPACITY: usize = 1024;

/// The levels of `logging`.
const INFO: u8 = 20;
const WARNING: u8 = 30;
const ERROR: u8 = 40;

/// A level, a target and a text.
type Message = (u8, &'static str, String);

/// Spares each call the lock.
static HAS_MESSAGES: AtomicBool = AtomicBool::new(false);

/// This module has its own copy of `tracing`, so it gets no messages of other extensions.
pub(crate) fn start() {
    // This fails only if the module was imported before.
    tracing::subscriber::set_global_default(ToQueue).ok();
    drop(Queue::lock());
}

/// Whether messages wait. Every attempt of a call asks, so this is cheaper than taking none.
#[pyfunction]
pub(crate) fn has_logs() -> bool {
    HAS_MESSAGES.load(Ordering::Relaxed)
}

/// Takes the waiting messages.
#[pyfunction]
pub(crate) fn take_logs() -> Vec<Message> {
    if !HAS_MESSAGES.swap(false, Ordering::Acquire) {
        return Vec::new();
    }
    let Queue {
        mut messages,
        dropped,
    } = std::mem::take(&mut *Queue::lock());
    if dropped > 0 {
        let text = format!("{dropped} messages were dropped while the program made no call");
        messages.push((WARNING, "tidings", text));
    }
    messages
}

#[derive(Default)]
struct Queue {
    messages: Vec<Message>,
    dropped: u64,
}

/// A fork may copy a locked queue, so each child appends one of its own.
struct ProcessQueue {
    process: u32,
    queue: Mutex<Queue>,
    child: OnceLock<Box<Self>>,
}

impl Queue {
    /// Locks the queue of this process.
    fn lock() -> MutexGuard<'static, Self> {
        static FIRST: OnceLock<Box<ProcessQueue>> = OnceLock::new();
        let (process, mut next) = (std::process::id(), &FIRST);
        loop {
            let found = next.get_or_init(|| {
                Box::new(ProcessQueue {
                    process,
                    queue: Mutex::default(),
                    child: OnceLock::new(),
                })
            });
            if found.process == process {
                return found.queue.lock().unwrap_or_else(PoisonError::into_inner);
            }
            next = &found.child;
        }
    }
}

struct ToQueue;

impl Subscriber for ToQueue {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= Level::INFO
    }

    fn event(&self, event: &Event<'_>) {
        let (mut text, metadata) = (Text::default(), event.metadata());
        event.record(&mut text);
        let level = match *metadata.level() {
            Level::ERROR => ERROR,
            Level::WARN => WARNING,
            _ => INFO,
        };
        let message = (level, metadata.target(), text.message + &text.fields);
        let mut queue = Queue::lock();
        match queue.messages.len() < CAPACITY {
            true => queue.messages.push(message),
            false => queue.dropped += 1,
        }
        HAS_MESSAGES.store(true, Ordering::Release);
    }

    // Spans are disabled.
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[derive(Default)]
struct Text {
    message: String,
    fields: String,
}

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let written = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
        written.ok();
    }
}
