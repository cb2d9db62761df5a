//! The state that all handles of one topic share.
//!
//! The core's topic never waits, so this file puts it behind a lock, and wakes the tasks that wait
//! for a message, for room or for an outcome.

use std::cell::Cell;
use std::sync::{Arc, PoisonError};
#[cfg(not(test))]
use std::sync::{Mutex, MutexGuard};
use std::task::Waker;
use std::{fmt, mem, time};

#[cfg(test)]
use loom::sync::{Mutex, MutexGuard};
use slab::Slab;
use tidings::{Instant, hub};

use crate::timer::Alarm;
use crate::waiters::Waiters;
use crate::{Error, Outcome, Payload};

thread_local! {
    /// Swapped with a topic's list of wakers, so that waking does not allocate.
    static SPARE: Cell<Vec<Waker>> = const { Cell::new(Vec::new()) };
}

pub(crate) type Guard<'a, T> = MutexGuard<'a, State<T>>;

pub(crate) enum ReceiptState {
    Open(Option<Waker>),
    Settled(Outcome),
    /// The application dropped the receipt before it settled.
    Dropped,
}

pub(crate) struct State<T> {
    pub(crate) topic: hub::Topic<T>,
    pub(crate) readers: Waiters,
    /// Publishers that wait for room. Free places are reserved for them in order.
    pub(crate) need_room: Waiters,
    /// Tracked publishers that have reached `max_in_flight`.
    pub(crate) need_slot: Waiters,
    pub(crate) receipts: Slab<ReceiptState>,
    /// The tasks to wake after the lock is released.
    woken: Vec<Waker>,
    alarm: Option<(Instant, Alarm)>,
}

impl<T: Payload> State<T> {
    /// Wakes every idle subscriber. Waking only one worker could strand a message, because that
    /// worker may have stopped polling its stream.
    #[inline]
    pub(crate) fn wake_readers(&mut self) {
        if self.readers.len() > 0 {
            self.readers.wake_all(&mut self.woken);
        }
    }

    pub(crate) fn close(&mut self) {
        self.topic.close();
        self.alarm = None;
        self.need_room.wake_all(&mut self.woken);
        self.wake_readers();
    }

    fn settle(&mut self, key: usize, outcome: Outcome) {
        match mem::replace(&mut self.receipts[key], ReceiptState::Settled(outcome)) {
            ReceiptState::Open(waker) => self.woken.extend(waker),
            _ => _ = self.receipts.remove(key),
        }
        self.need_slot.wake_all(&mut self.woken);
    }
}

pub(crate) struct Shared<T> {
    state: Mutex<State<T>>,
    origin: time::Instant,
}

impl<T: Payload> Shared<T> {
    pub(crate) fn new(topic: hub::Topic<T>) -> Self {
        let state = State {
            topic,
            readers: Waiters::default(),
            need_room: Waiters::default(),
            need_slot: Waiters::default(),
            receipts: Slab::new(),
            woken: Vec::new(),
            alarm: None,
        };
        Self {
            state: Mutex::new(state),
            origin: time::Instant::now(),
        }
    }

    pub(crate) fn now(&self) -> Instant {
        Instant::ORIGIN.saturating_add(self.origin.elapsed())
    }

    /// Runs `call` under the lock, and then wakes the tasks that can make progress.
    #[inline(always)]
    pub(crate) fn with<R>(&self, call: impl FnOnce(&mut State<T>) -> R) -> R {
        let mut state = self.lock();
        let result = call(&mut state);
        Self::unlock(state);
        result
    }

    /// The caller must pass the guard to `unlock` if its changes can affect other tasks.
    #[inline(always)]
    pub(crate) fn lock(&self) -> Guard<'_, T> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[inline(always)]
    pub(crate) fn unlock(state: Guard<'_, T>) {
        if state.receipts.len() | state.need_room.len() | state.woken.len() != 0 {
            Self::unlock_and_wake(state);
        }
    }

    #[inline(never)]
    fn unlock_and_wake(mut guard: Guard<'_, T>) {
        let state = &mut *guard;
        while let Some((key, outcome)) = state.topic.poll_outcome() {
            state.settle(key, outcome);
        }
        state
            .need_room
            .wake_first(state.topic.room(), &mut state.woken);
        if state.woken.is_empty() {
            return;
        }
        let spare = SPARE.try_with(Cell::take).unwrap_or_default();
        let mut woken = mem::replace(&mut state.woken, spare);
        drop(guard);
        woken.drain(..).for_each(Waker::wake);
        // This fails only while the thread exits.
        SPARE.try_with(|spare| spare.set(woken)).ok();
    }

    /// Applies an answer that can schedule a redelivery.
    pub(crate) fn give_back(
        self: &Arc<Self>,
        answer: impl FnOnce(&mut hub::Topic<T>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.with(|state| {
            answer(&mut state.topic)?;
            state.wake_readers();
            self.arm(state);
            Ok(())
        })
    }

    /// Sets the alarm for the topic's next deadline, unless an earlier alarm is already set.
    pub(crate) fn arm(self: &Arc<Self>, state: &mut State<T>) {
        let never = Instant::from_micros(u64::MAX);
        let armed = state.alarm.as_ref().map_or(never, |(at, _)| *at);
        let Some(deadline) = state.topic.poll_timeout().filter(|at| *at < armed) else {
            return;
        };
        let Some(at) = self
            .origin
            .checked_add(deadline.saturating_since(Instant::ORIGIN))
        else {
            return;
        };
        let weak = Arc::downgrade(self);
        let ring = move || {
            if let Some(shared) = weak.upgrade() {
                shared.handle_timeout();
            }
        };
        match Alarm::set(at, ring) {
            Ok(alarm) => state.alarm = Some((deadline, alarm)),
            // Without a timer thread, receipts could stay open for ever.
            Err(_) => state.close(),
        }
    }

    fn handle_timeout(self: &Arc<Self>) {
        self.with(|state| {
            state.alarm = None;
            state.topic.handle_timeout(self.now());
            state.wake_readers();
            self.arm(state);
        });
    }
}

impl<T> fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.state.try_lock() {
            Ok(state) => state.topic.fmt(f),
            Err(_) => f.write_str("<locked>"),
        }
    }
}
