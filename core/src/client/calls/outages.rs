//! Remembers when the link to each station was lost, so that `replies` can tell whether a caller
//! may have shared that outage, and may still be reconnecting.
//!
//! An outage can precede the first service, so every client keeps this history.

use alloc::vec::Vec;

use crate::link::backoff;
use crate::{Duration, Instant, StationRef};

/// The time that a caller needs to connect and subscribe, beyond `ROUND_TRIPS`.
const CONNECTING: Duration = Duration::from_secs(1);
const ROUND_TRIPS: u32 = 4;

/// The history of the links to one station.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LinkHistory {
    pub(super) is_linked: bool,
    pub(super) lost_at: Option<Instant>,
    /// Until when a caller that has shared an outage may still be reconnecting.
    pub(super) callers_back_at: Option<Instant>,
}

#[derive(Debug)]
pub(in crate::client) struct Outages {
    /// By `StationRef`.
    pub(super) stations: Vec<LinkHistory>,
}

impl Outages {
    /// For a client with this many configured stations.
    pub(super) fn new(stations: usize) -> Self {
        Self {
            stations: alloc::vec![LinkHistory::default(); stations],
        }
    }

    /// Records a new link. Callers are assumed to pause for at most `max_pause`, like this node.
    pub(in crate::client) fn handle_linked(
        &mut self,
        now: Instant,
        station: StationRef,
        max_pause: Duration,
        round_trip: Duration,
    ) {
        let Some(own) = self.stations.get_mut(usize::from(station.0)) else {
            return;
        };
        own.is_linked = true;
        if let Some(lost_at) = own.lost_at {
            let pause = backoff::longest_after(now.saturating_since(lost_at));
            let connecting = CONNECTING.saturating_add(round_trip.saturating_mul(ROUND_TRIPS));
            let back_at = now
                .saturating_add(pause.min(max_pause))
                .saturating_add(connecting);
            own.callers_back_at = own.callers_back_at.max(Some(back_at));
        }
    }

    pub(in crate::client) fn handle_unlinked(&mut self, now: Instant, station: StationRef) {
        if let Some(own) = self.stations.get_mut(usize::from(station.0)) {
            (own.is_linked, own.lost_at) = (false, Some(now));
        }
    }
}
