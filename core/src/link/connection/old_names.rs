//! Methods for callers that do not use `Connections` yet.
#![allow(clippy::wildcard_imports, reason = "transitional")]
use super::*;
use alloc::collections::BTreeSet;
impl Connection {
    pub(crate) fn new(now: Now, link: Link) -> Self {
        Self::with_state(now, link, ())
    }
    pub(crate) fn next<'a>(
        &mut self,
        now: Now,
        held: bool,
        answers: usize,
        input: &'a mut BytesMut,
    ) -> Result<NextFrame<'a>, LinkError> {
        self.next_frame(now, held || self.queued_answers >= answers, input)
    }
    pub(crate) fn unread(&self, now: Instant) -> Duration {
        self.paused_time(now)
    }
    pub(crate) fn take_first(&mut self, out: &mut Vec<u8>) -> bool {
        self.take_priority(out)
    }
    pub(crate) fn is_closed(&self) -> bool {
        self.closed
    }
    pub(crate) fn farewell(&self) -> Option<&'static str> {
        self.link.is_up().then_some("")
    }
    pub(crate) fn miss(&mut self, unread: BlindTime) {
        self.transit.add_blind_time(unread);
    }
    pub(crate) fn said(&self, now: Now) -> Now {
        self.transit.sent_after(now)
    }
    pub(crate) fn is_read(&self) -> bool {
        self.paused_since.is_none()
    }
    pub(crate) fn queue_handshake(&mut self) {
        while self.link.poll_transmit(&mut self.priority_out) {}
    }
    pub(crate) fn rise(&mut self, now: Now) {
        self.transit.established(now);
        self.since = now;
    }
    pub(crate) fn handed(&mut self, bytes: usize) {
        self.link.handle_queued(bytes);
    }
    pub(crate) fn written(&mut self, now: Now, bytes: usize) -> bool {
        let waited = self.link.probe_waits();
        self.link.handle_written(now, bytes);
        waited && !self.link.probe_waits()
    }
    pub(crate) fn pong(&mut self, now: Now, nonce: &[u8; 16]) -> bool {
        let counts = self.link.handle_pong(now, nonce);
        if counts {
            self.transit.probe_answered(now);
        }
        counts
    }
    pub(crate) fn suspect(&mut self, now: Now) {
        if self.is_live() {
            self.link.handle_suspect(now.mono);
            self.queue_probe(now);
        }
    }
    pub(crate) fn heard(&self) -> Option<Now> {
        self.transit.last_received()
    }
    pub(crate) fn answered(&self) -> Option<ProbeAnswer> {
        self.link.answered()
    }
    pub(crate) fn probes(&self) -> ProbeCounts {
        self.link.probes()
    }
    pub(crate) fn take_ready(&mut self, more: bool) -> bool {
        let raise = !self.ready && (more || !self.priority_out.is_empty());
        self.ready |= raise;
        raise
    }
    pub(crate) fn drained(&mut self) {
        self.ready = false;
    }
    pub(crate) fn fail(&mut self, error: LinkError) -> Option<&'static str> {
        // The link finds these by itself, and has failed by now. The handshake's own deadline comes first, so it was up.
        let late = matches!(
            error,
            LinkError::FrameTimeout | LinkError::LivenessLost | LinkError::WriteStalled
        );
        let goodbye = self.link.is_up() || late;
        self.link.fail(error);
        self.queue_handshake();
        goodbye.then_some(error.text())
    }
    pub(crate) fn end(&mut self, reason: CloseReason, detail: Option<&str>) -> Option<Instant> {
        if let Some(detail) = detail
            && !self.closed
        {
            Frame::Goodbye(Goodbye { reason, detail }).encode_framed(&mut self.priority_out);
        }
        self.closed = true;
        self.deadline.take()
    }
    pub(crate) fn rearm<T: Ord + Copy>(&mut self, index: &mut BTreeSet<(Instant, T)>, timer: T) {
        let Some(at) = self.link.poll_timeout().filter(|_| !self.closed) else {
            return;
        };
        if self.deadline.is_some_and(|armed| armed <= at) {
            return;
        }
        if let Some(armed) = self.deadline.replace(at) {
            index.remove(&(armed, timer));
        }
        index.insert((at, timer));
    }
    pub(crate) fn handle_timeout(&mut self, now: Now) -> Result<(), LinkError> {
        self.deadline = None;
        if self.closed {
            return Ok(());
        }
        self.link.handle_timeout(now.mono)?;
        self.queue_probe(now);
        Ok(())
    }
}
