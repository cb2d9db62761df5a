//! Keeps a JavaScript node admitted to its private realm, by replacing its invitation (its expiring
//! credentials) with those that `src/renewal.ts` fetches.
//!
//! A page may stay open for longer than its invitation lasts, on a device that sleeps or has a
//! wrong clock. `Schedule` decides when to fetch the next invitation, and `Correction` adjusts the
//! time that the client sees. This file applies their decisions to the client. It joins the group
//! again with each newer invitation, and ignores any other. It reconnects after a sleep, after a
//! correction of the clock, and when a refused node has a new invitation.

mod correction;
mod schedule;

use tidings::{Client, Group, Now, WallMs};

use self::correction::Correction;
pub(crate) use self::schedule::Life;
use self::schedule::Schedule;

/// What an invitation gives to one node.
pub(crate) struct Admission {
    /// The request that joins its group.
    pub(crate) group: Group,
    pub(crate) life: Life,
}

/// Its methods take the time of the host's clocks, without the correction.
pub(crate) struct Renewal {
    pub(crate) schedule: Schedule,
    pub(crate) correction: Correction,
    /// Whether a later invitation has replaced the first.
    pub(crate) has_renewed: bool,
}

impl Renewal {
    pub(crate) fn new(host: Now, life: Life) -> Self {
        let mut correction = Correction::new(host);
        correction.propose(host, life.issued);
        Self {
            schedule: Schedule::new(host.mono, life),
            correction,
            has_renewed: false,
        }
    }

    /// Follows the clocks of the host and of the stations.
    pub(crate) fn watch_clocks(&mut self, host: Now, client: &mut Client) {
        // A link's idea of the station's time does not outlast a sleep, nor a step of our clock.
        if self.correction.has_slept(host) {
            self.schedule.handle_sleep(host.mono);
            client.reconnect(self.correction.apply(host));
        }
        if self.correction.confirm(host, client.station_clocks(host)) {
            client.reconnect(self.correction.apply(host));
        }
        if let Some(latest) = latest_station_clock(client, host) {
            self.schedule.handle_station_clock(host.mono, latest);
        }
        self.expect_token(host, client);
    }

    /// Tells the client whether a new invitation is due, so that facts wait for it.
    pub(crate) fn expect_token(&self, host: Now, client: &mut Client) {
        client.expect_token(self.schedule.is_wanted(host.mono));
    }

    /// Takes the answer to a request.
    pub(crate) fn handle_answer(&mut self, host: Now, client: &mut Client, new: Admission) {
        let was_refused = self.schedule.is_refused();
        if !self.schedule.handle_answer(host.mono, new.life) {
            return;
        }
        self.has_renewed = true;
        self.correction.propose(host, new.life.issued);
        let now = self.correction.apply(host);
        if was_refused {
            client.reconnect(now);
        }
        // Only a closed node refuses a group that it has joined.
        client.join_group(now, new.group).ok();
    }
}

pub(crate) fn latest_station_clock(client: &Client, now: Now) -> Option<WallMs> {
    client.station_clocks(now).max()
}
