//! Rate-limited diagnostics for the operator of a station.

use alloc::collections::VecDeque;

use crate::StationRef;
use crate::action::Action;
use crate::code::DiagnosticCode;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::time::{Instant, Now};

#[derive(Debug, Default)]
pub(super) struct Reports {
    diagnostics: Diagnostics,
    /// Reports that the driver has not fetched, at most one per code.
    pending: VecDeque<Diagnostic>,
    deadline: Option<Instant>,
}

impl Reports {
    pub(super) fn record(&mut self, now: Now, code: DiagnosticCode, reason: &'static str) {
        self.record_for(now, code, None, reason);
    }

    pub(super) fn record_for(
        &mut self,
        now: Now,
        code: DiagnosticCode,
        peer: Option<StationRef>,
        reason: &'static str,
    ) {
        let due = self.diagnostics.record(now.mono, code, peer, reason);
        self.queue(due);
    }

    /// Warns if a table has just grown to nine tenths of its limit.
    pub(super) fn check_usage(&mut self, now: Now, name: &'static str, used: usize, limit: usize) {
        if used < limit && used == limit - limit / 10 {
            self.record(now, DiagnosticCode::NearLimit, name);
        }
    }

    fn queue(&mut self, due: Option<Diagnostic>) {
        self.deadline = self.diagnostics.poll_timeout();
        let Some(due) = due else { return };
        match self.pending.iter_mut().find(|old| old.code == due.code) {
            Some(old) => {
                *old = Diagnostic {
                    count: old.count + due.count,
                    ..due
                }
            }
            None => self.pending.push_back(due),
        }
    }

    pub(super) fn poll_action(&mut self) -> Option<Action> {
        self.pending.pop_front().map(Action::Report)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.deadline
    }

    pub(super) fn handle_timeout(&mut self, now: Now) {
        let due = self.diagnostics.handle_timeout(now.mono);
        self.queue(due);
    }
}
