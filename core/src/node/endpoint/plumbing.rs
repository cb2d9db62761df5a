//! Lower-level methods of an `Endpoint`, the complete client without I/O, for the C and JavaScript
//! bindings.
//!
//! Their released interfaces do not fit the single loop of `Endpoint::poll`. `Plumbing` lets them
//! publish and read through the inner client, and poll for events, output and timers separately.

use super::requests::needs_resolver;
use super::{Endpoint, Error, Reservation, Step};
use crate::pump::parts::{Event, Next, Parts};
use crate::{
    Instant, Misuse, Now, Publish, Refused, StationRef, Subscribe, SubscriptionId, Ticket,
};

/// A driver uses only one of [`Endpoint::poll`], `poll_links` and `poll_event`.
pub trait Plumbing {
    /// Like `poll`, for a driver that publishes and reads through the client. It returns neither
    /// `Store` nor `Settled`, so a page does not download their code.
    fn poll_links(&mut self, now: Now) -> Step<'_>;
    /// Reports that a publication was refused with `EpochNotKept`.
    fn want_epoch(&mut self, now: Now, epoch: u64);
    /// The block to store. It stays until `epoch_stored`, so a failed store can be repeated.
    fn wanted_epoch(&self) -> Option<Reservation>;
    /// Reports that the store has this block's bound.
    fn epoch_stored(&mut self, reservation: Reservation);
    /// Whether the node may still ask to store a position of this reader.
    fn stores_position(&self, reader: SubscriptionId) -> bool;

    /// The next event, for a driver that polls for output, items and timers separately.
    fn poll_event(&mut self, now: Now) -> Option<Event>;
    /// The next bytes for a station. They stay until `wrote`.
    fn output(&mut self, station: StationRef) -> &[u8];
    /// False only while the station's link is paused.
    fn may_read(&self, station: StationRef) -> bool;
    /// When `handle_timeout` is due.
    fn poll_timeout(&self) -> Option<Instant>;
    /// Runs the timers.
    fn handle_timeout(&mut self, now: Now);
    /// Passes the input of paused links in again. Writes, timers and taken items can end a pause.
    fn retry_input(&mut self, now: Now);
    /// Reports at once that a connection has ended, or that a dial has failed.
    ///
    /// # Errors
    /// [`Misuse::NotDialled`] if the station has neither.
    fn ended(&mut self, now: Now, station: StationRef) -> Result<(), Misuse>;

    /// Checks that the node can look up the sources of a request.
    ///
    /// # Errors
    /// [`Error::UnknownMembers`].
    fn check_sources(&self, request: &Subscribe) -> Result<(), Error>;
    /// Publishes with fresh entropy, and without waiting.
    ///
    /// # Errors
    /// As for [`crate::Client::publish`].
    fn try_publish(&mut self, now: Now, request: Publish) -> Result<Ticket, Refused<Publish>>;
}

impl Plumbing for Endpoint {
    fn poll_links(&mut self, now: Now) -> Step<'_> {
        match self.links.next(now) {
            Next::Idle if self.links.have_ended() => Step::Finished,
            next => self.links.step(now, next, None),
        }
    }

    fn want_epoch(&mut self, now: Now, epoch: u64) {
        self.links.want_epoch(now, epoch);
    }

    fn wanted_epoch(&self) -> Option<Reservation> {
        self.links.epochs.wanted()
    }

    fn epoch_stored(&mut self, reservation: Reservation) {
        self.links.epoch_stored(reservation);
    }

    fn stores_position(&self, reader: SubscriptionId) -> bool {
        self.positions.readers().contains(&reader)
    }

    fn poll_event(&mut self, now: Now) -> Option<Event> {
        self.links.pump.poll_event(now)
    }

    fn output(&mut self, station: StationRef) -> &[u8] {
        self.links.pump.output(station)
    }

    fn may_read(&self, station: StationRef) -> bool {
        !self.links.pump.is_paused(station)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.links.pump.poll_timeout()
    }

    fn handle_timeout(&mut self, now: Now) {
        self.links.pump.handle_timeout(now);
    }

    fn retry_input(&mut self, now: Now) {
        self.links.pump.retry_input(now);
    }

    fn ended(&mut self, now: Now, station: StationRef) -> Result<(), Misuse> {
        self.links.pump.ended(now, station)
    }

    fn check_sources(&self, request: &Subscribe) -> Result<(), Error> {
        match needs_resolver(self.client(), request) && !self.knows_members {
            true => Err(Error::UnknownMembers),
            false => Ok(()),
        }
    }

    fn try_publish(&mut self, now: Now, request: Publish) -> Result<Ticket, Refused<Publish>> {
        self.links.pump.client_mut().publish(now, request)
    }
}
