//! Guards a handle against use after `fork`.
//!
//! A forked child has a copy of the handle but none of its threads, and the sockets and files are
//! still the parent's.

use std::sync::{Mutex, MutexGuard, PoisonError};

use pyo3::prelude::*;

use crate::errors::Closed;

/// A forked child has copies of its parent's handles, but none of their threads. Their locks may be
/// held for ever, and their sockets and files are the parent's. So the child neither uses nor drops
/// the value.
#[derive(Debug)]
pub(crate) struct Owned<T> {
    process: u32,
    value: Mutex<Option<T>>,
}

impl<T> Owned<T> {
    pub(crate) fn new(value: T) -> Self {
        Self {
            process: std::process::id(),
            value: Mutex::new(Some(value)),
        }
    }

    /// Another value of the same process.
    pub(crate) fn beside<U>(&self, value: U) -> Owned<U> {
        Owned {
            process: self.process,
            value: Mutex::new(Some(value)),
        }
    }

    /// Locks the value, which is `None` once it was taken. Run no Python code under the lock: a
    /// thread that waits for it holds the GIL.
    pub(crate) fn lock(&self) -> PyResult<MutexGuard<'_, Option<T>>> {
        if self.process != std::process::id() {
            let text = "this handle belongs to the parent process; open a new node after the fork";
            return Err(Closed::new_err(text));
        }
        Ok(self.lock_for_step())
    }

    /// Saves the system call of [`lock`](Self::lock), for code that makes a step or runs in one. A
    /// step checks the process before each attempt. The lock is free at a fork, which has the GIL.
    pub(crate) fn lock_for_step(&self) -> MutexGuard<'_, Option<T>> {
        self.value.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the value out. A forked child gets nothing.
    pub(crate) fn take(&self) -> Option<T> {
        self.lock().ok()?.take()
    }
}

impl<T: Clone> Owned<T> {
    /// A clone from which to make a step.
    pub(crate) fn for_step(&self) -> PyResult<T> {
        let value = self.lock_for_step().clone();
        value.ok_or_else(|| Closed::new_err("this handle is closed; make a new one"))
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        let value = self.value.get_mut().unwrap_or_else(PoisonError::into_inner);
        if value.is_some() && self.process != std::process::id() {
            std::mem::forget(value.take());
        }
    }
}
