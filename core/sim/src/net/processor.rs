//! The processor of a host on which each call takes time, such as an overloaded distributor.
//!
//! While the host works on one message, the later frames of all its links stay unread. Its timers
//! still run.

use alloc::collections::BTreeSet;
use core::cmp::Reverse;

use tidings::call::Message;
use tidings::crypto::Profile;
use tidings::wire::{Body, Frame, FrameSplit, Phase, Publication, next_frame};
use tidings::{Duration, Instant};

use super::{EventKind, Net};

#[derive(Debug)]
pub(crate) struct Processor {
    profile: Profile,
    /// The time for both messages of a call.
    call_time: Duration,
    busy_until: Instant,
    /// The connections that are read again at `busy_until`.
    deferred: BTreeSet<usize>,
    spent: Duration,
}

impl Processor {
    pub(crate) fn new(profile: Profile, call_time: Duration) -> Self {
        Self {
            profile,
            call_time,
            busy_until: Instant::ORIGIN,
            deferred: BTreeSet::new(),
            spent: Duration::ZERO,
        }
    }

    pub(crate) fn spent(&self) -> Duration {
        self.spent
    }

    /// Starts to work on the first frame of `input`, and returns its length.
    pub(super) fn admit(&mut self, now: Instant, input: &[u8]) -> usize {
        let Ok(FrameSplit::Frame { body, taken }) = next_frame(input, u32::MAX) else {
            return input.len();
        };
        if let Some(time) = self.time_for(body) {
            self.busy_until = now.saturating_add(time);
            self.deferred.clear();
            self.spent += time;
        }
        taken
    }

    /// Most of the time goes to the request, which the host must decrypt and authorise.
    fn time_for(&self, frame: &[u8]) -> Option<Duration> {
        let Frame::Event(event) = Frame::decode(frame, Phase::Established).ok()? else {
            return None;
        };
        let publication = Publication::parse(event.publication, self.profile).ok()?;
        let Body::Payload(payload) = publication.body else {
            return None;
        };
        match Message::decode(payload)? {
            Message::KeyRequest { .. } => Some(self.call_time / 5),
            Message::Request { .. } => Some(self.call_time * 4 / 5),
            _ => None,
        }
    }
}

impl Net {
    /// Postpones a read while the host is busy, and returns whether it did.
    pub(super) fn defer_read(&mut self, conn: usize, side: usize) -> bool {
        let host = &mut self.hosts[self.connections[conn].hosts[side]];
        let Some(busy) = host
            .processor
            .as_mut()
            .filter(|own| own.busy_until > self.now)
        else {
            return false;
        };
        if busy.deferred.insert(conn) {
            self.due
                .push(Reverse((busy.busy_until, EventKind::Arrive, conn, side)));
        }
        true
    }
}
