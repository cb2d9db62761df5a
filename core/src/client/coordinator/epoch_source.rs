//! Passes the stations' clocks to a client that may have no stored epoch.
//!
//! Firmware normally stores its epoch. Like `reception.rs`, this file therefore hides its work
//! behind a trait, so that an endpoint which is given a stored epoch links none of it.

use super::Client;
use crate::base::optional::Stateless;

/// Chooses the clock for a client's epochs.
pub(super) trait EpochSource: Stateless {
    /// Called after each handshake, before publications are assigned to its link.
    fn handle_link_up(&self, client: &mut Client);
}

#[derive(Debug)]
pub(super) struct OwnClock;

impl EpochSource for OwnClock {
    fn handle_link_up(&self, client: &mut Client) {
        client.publishing.keep_own_clock();
    }
}

#[derive(Debug)]
struct StationClock;

impl EpochSource for StationClock {
    fn handle_link_up(&self, client: &mut Client) {
        if let Some(clocks) = client.links.compare_clocks(client.now.mono) {
            client.with_publishing(|publishing, cx| publishing.handle_clocks(cx, clocks));
        }
    }
}

impl Client {
    /// Lets a new client take its epochs from its stations' clock, unless it has a stored one.
    pub(crate) fn allow_station_clock(&mut self) {
        self.epoch_source = &StationClock;
    }
}
