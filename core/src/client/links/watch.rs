//! Notices a dead link soon after a request, on a link that sends keepalive probes (pings) rarely.
//!
//! A NAT can forget an idle connection without telling either side. Some requests, such as a call
//! for keys, end no link when they time out, so the node would repeat them on the dead link until
//! its probes had failed. The watch therefore asks for a probe when no byte has followed a request
//! for `PROBE_AFTER`. If the link then stays silent for its timeout, it must end. The reply of a
//! service starts the watch on any link.

use crate::base::time::{Duration, Instant};
use crate::link::answer_timer::{AnswerTimer, ReadClock};

const PROBE_AFTER: Duration = Duration::from_secs(5);

/// What the owner must do after a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Probe,
    End,
}

#[derive(Debug, Default)]
pub(super) struct Watch(Option<Silence>);

/// The time since the first request that no byte has followed.
#[derive(Debug)]
struct Silence {
    /// The bytes that had arrived before the request.
    arrived: u64,
    timer: AnswerTimer,
    due: Instant,
    has_probed: bool,
}

impl Watch {
    /// `arrived` counts all bytes that the link has brought so far.
    pub(super) fn handle_request(&mut self, clock: ReadClock, arrived: u64) {
        if self.0.as_ref().is_none_or(|it| it.arrived != arrived) {
            self.0 = Some(Silence {
                arrived,
                timer: AnswerTimer::start(clock),
                due: clock.now.saturating_add(PROBE_AFTER),
                has_probed: false,
            });
        }
    }

    pub(super) fn poll_timeout(&self, arrived: u64) -> Option<Instant> {
        Some(self.0.as_ref().filter(|it| it.arrived == arrived)?.due)
    }

    /// Runs the check that is due.
    pub(super) fn handle_timeout(
        &mut self,
        clock: ReadClock,
        timeout: Duration,
    ) -> Option<Verdict> {
        let mut silence = self.0.take()?;
        let Some(next) = (silence.timer).check(clock, silence.due, PROBE_AFTER + timeout) else {
            return Some(Verdict::End);
        };
        let has_probed = core::mem::replace(&mut silence.has_probed, true);
        silence.due = next;
        self.0 = Some(silence);
        (!has_probed).then_some(Verdict::Probe)
    }
}
