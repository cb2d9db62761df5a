//! Passes a link's input to the station together with the checks that its task has made.
//!
//! Each link's task verifies signatures before it takes the station's lock, so that links verify in
//! parallel. `LinkTask` knows only the trait `Machine`, so this wrapper adds the results to
//! `handle_input`, and forwards every other method unchanged.

use bytes::BytesMut;
use tidings::code::CloseReason;
use tidings::pump::Machine;
use tidings::{
    Action, Instant, Intake, LinkError, LinkEvent, LinkId, LinkVerifier, Misuse, Now, Station,
    Transmit, Turn,
};

/// A station that skips the signatures that `verifier` has checked.
pub(super) struct Verified<'a> {
    pub(super) station: &'a mut Station,
    pub(super) verifier: &'a mut LinkVerifier,
}

impl Machine for Verified<'_> {
    fn handle_input(
        &mut self,
        now: Now,
        link: LinkId,
        input: &mut BytesMut,
    ) -> Result<Intake, LinkError> {
        self.station
            .handle_verified_input(now, link, input, self.verifier)
    }

    fn handle_link(&mut self, now: Now, event: LinkEvent) -> Result<LinkId, Misuse> {
        self.station.handle_link(now, event)
    }

    fn handle_written(&mut self, now: Now, link: LinkId, bytes: usize) {
        self.station.handle_written(now, link, bytes);
    }

    fn handle_timeout(&mut self, now: Now) -> Turn {
        self.station.handle_timeout(now)
    }

    fn close_link(&mut self, now: Now, link: LinkId, reason: CloseReason) -> Result<(), Misuse> {
        self.station.close_link(now, link, reason)
    }

    fn poll_action(&mut self) -> Option<Action> {
        self.station.poll_action()
    }

    fn poll_transmit(&mut self, link: LinkId, out: &mut Vec<u8>) -> Option<Transmit> {
        self.station.poll_transmit(link, out)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.station.poll_timeout()
    }
}
