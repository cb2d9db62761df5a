//! Makes a store that has panicked answer as if its disk had failed.
//!
//! A station waits for the answer to each request. If a bug ended the store's thread, the station
//! would look healthy, but never answer a publisher again. After a failed commit, it refuses
//! publications and reports the failure.
//!
//! A panic can leave the state in memory half changed. The store therefore carries out no further
//! request, and the next start reads the file as it does after a crash.

use std::panic::{AssertUnwindSafe, catch_unwind};

use tidings::store::{Event, Request};

use super::Log;
use crate::store::sqlite::rows::Rows;

const REMEDY: &str = "its store has panicked. restart the station, and report this as a bug";

type Handler = fn(&mut Log, &Rows, Request) -> Event;

/// Passes requests to a handler until it has panicked once.
pub(super) struct PanicGuard {
    handler: Option<Handler>,
}

impl PanicGuard {
    pub(super) fn new(handler: Handler) -> Self {
        Self {
            handler: Some(handler),
        }
    }

    pub(super) fn handle(&mut self, log: &mut Log, rows: &Rows, request: Request) -> Event {
        let is_read = matches!(request, Request::Read(_) | Request::Locate(_));
        let last_before = log.disk.meta.last;
        if let Some(handler) = self.handler {
            if let Ok(event) = catch_unwind(AssertUnwindSafe(|| handler(log, rows, request))) {
                return event;
            }
            self.handler = None;
            log.is_broken = true;
        }
        log.warn(rows, REMEDY);
        if is_read {
            return Event::ReadFailed;
        }
        // A commit can panic after its entries have reached the disk.
        Event::Committed {
            is_stored: log.disk.meta.last > last_before,
            extent: log.extent(),
            late: Vec::new(),
        }
    }
}
