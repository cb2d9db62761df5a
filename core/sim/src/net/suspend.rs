//! Suspends and resumes hosts, and steps their wall clocks.

use core::cmp::Reverse;

use super::{EventKind, Kind, Net, Observation};
use crate::connection::STATION;

impl Net {
    /// Suspends a host.
    pub(crate) fn sleep(&mut self, host: usize, mono_stands: bool) {
        self.hosts[host].clock.sleep(self.now, mono_stands);
    }

    /// Resumes a suspended host and delivers everything that arrived meanwhile.
    pub(crate) fn wake(&mut self, index: usize) {
        if !self.hosts[index].clock.is_asleep() {
            return;
        }
        self.hosts[index].clock.wake(self.now);
        self.observe_suspend(index);
        let host = &mut self.hosts[index];
        host.dirty = true;
        let connections = host.connections.clone();
        for conn in connections {
            let side = usize::from(self.connections[conn].hosts[STATION] == index);
            self.due
                .push(Reverse((self.now, EventKind::Arrive, conn, side)));
            if self.connections[conn].close_pending[side] {
                self.due
                    .push(Reverse((self.now, EventKind::Down, conn, side)));
            }
            if core::mem::take(&mut self.connections[conn].pipes[1 - side].blocked) {
                self.write_again(conn, side);
            }
        }
    }

    /// Steps a host's wall clock. The machine may mistake the step for a suspend.
    pub(crate) fn step_host(&mut self, host: usize, millis: i64) {
        self.hosts[host].clock.step_wall(self.now, millis);
        self.observe_suspend(host);
    }

    fn observe_suspend(&mut self, host: usize) {
        if self.watch.is_some() && matches!(self.hosts[host].kind, Some(Kind::Client(_))) {
            self.seen.push(Observation::Suspended { host });
        }
    }
}
