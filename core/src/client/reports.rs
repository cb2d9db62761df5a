//! A client's counters and rate-limited diagnostics.
//!
//! A fault can recur with every publication, and must not flood the driver's log. The coordinator
//! records each occurrence here, and queues the `Action::Report` that it gets back. If the rate
//! limit delays a report, `handle_timeout` returns it later. The totals count every occurrence, and
//! appear in the client's status.

use crate::StationRef;
use crate::api::action::Action;
use crate::api::notice::Notice;
use crate::base::time::{Instant, Now};
use crate::code::{DiagnosticCode, ObjectFault};
use crate::diagnostic::{Diagnostics, FaultCounts};

#[derive(Debug, Default)]
pub(super) struct Reports {
    diagnostics: Diagnostics,
    /// Caches the next deadline of `diagnostics`.
    timer: Option<Instant>,
    pub(super) faults: FaultCounts,
    /// Facts refused for lack of a seal, counted once per subscription.
    pub(super) unsealed: u64,
    /// Frames that answer no open request.
    pub(super) unasked_frames: u64,
}

impl Reports {
    /// Counts an occurrence, and returns its report unless the rate limit delays it.
    pub(super) fn record(
        &mut self,
        now: Now,
        code: DiagnosticCode,
        station: Option<StationRef>,
        reason: &'static str,
    ) -> Option<Action> {
        let due = self.diagnostics.record(now.mono, code, station, reason);
        self.timer = self.diagnostics.poll_timeout();
        due.map(Action::Report)
    }

    /// Like `record`, for a notice about an outage.
    pub(super) fn record_outage(&mut self, now: Now, notice: &Notice) -> Option<Action> {
        let (code, reason) = match notice {
            Notice::Gap { reason, .. } => (DiagnosticCode::DeliveryGap, reason.text()),
            Notice::Interrupted { reason, .. } => {
                (DiagnosticCode::DeliveryInterrupted, reason.text())
            }
            Notice::Resumed { .. } => (DiagnosticCode::DeliveryResumed, ""),
            _ => return None,
        };
        self.record(now, code, None, reason)
    }

    /// Like `record`, for a fact that `readers` subscriptions refused for lack of a seal.
    pub(super) fn record_unsealed(&mut self, now: Now, readers: usize) -> Option<Action> {
        let fault = ObjectFault::ClearRefused;
        self.faults.add(fault);
        self.unsealed += readers as u64;
        self.record(now, DiagnosticCode::ClearRefused, None, fault.text())
    }

    pub(super) fn total(&self, code: DiagnosticCode) -> u64 {
        self.diagnostics.total(code)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.timer
    }

    /// Returns one delayed report that is due.
    pub(super) fn handle_timeout(&mut self, now: Now) -> Option<Action> {
        let due = self.diagnostics.handle_timeout(now.mono);
        self.timer = self.diagnostics.poll_timeout();
        due.map(Action::Report)
    }
}
