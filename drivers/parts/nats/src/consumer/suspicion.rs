//! Decides whether the readers of a stream must keep its messages off the shared connection.
//!
//! NATS stores any bytes as headers, and async-nats drops its whole connection at one that it
//! cannot parse, without naming the cause. A restart of NATS breaks one connection, but such a
//! header breaks the next one too. So a second break makes the stream suspect for a while. If a
//! reader then finds headers, which no station writes, the stream stays suspect.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// How long a break counts. A reader may have to wait until its previous consumer has expired.
const MEMORY: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Suspicion(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The number of the last connection that broke during a pull, and the time.
    last_break: Option<(u64, Instant)>,
    raised_at: Option<Instant>,
    has_headers: bool,
}

impl Suspicion {
    pub(super) fn is_raised(&self) -> bool {
        let state = self.lock();
        state.has_headers || state.raised_at.is_some_and(|at| at.elapsed() < MEMORY)
    }

    /// The connection with this number has broken during a pull. Several readers may report that.
    pub(super) fn handle_break(&self, connection: u64) {
        let (mut state, now) = (self.lock(), Instant::now());
        let previous = state.last_break.replace((connection, now));
        if previous.is_some_and(|(other, at)| other != connection && now - at < MEMORY) {
            state.raised_at = Some(now);
        }
    }

    /// A reader has found headers. Returns whether that is news.
    pub(super) fn confirm(&self) -> bool {
        !std::mem::replace(&mut self.lock().has_headers, true)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_break_of_a_second_connection_raises_suspicion() {
        let suspicion = Suspicion::default();
        suspicion.handle_break(1);
        suspicion.handle_break(1);
        assert!(!suspicion.is_raised());
        suspicion.handle_break(2);
        assert!(suspicion.is_raised());
    }
}
