//! Suspends and resumes hosts, and steps their wall clocks.

use core::cmp::Reverse;

use super::{EventKind, Kind, Net, Observation};
use crate::link::connection::PROMPT;
use crate::sim::connection::STATION;
use crate::{Duration, Instant};

impl Net {
    /// Suspends a host.
    pub(in crate::sim) fn sleep(&mut self, host: usize, mono_stands: bool) {
        self.hosts[host].clock.sleep(self.now, mono_stands);
    }

    /// Resumes a suspended host and delivers everything that arrived meanwhile.
    pub(in crate::sim) fn wake(&mut self, index: usize) {
        let Some((since, stood)) = self.hosts[index].clock.asleep() else {
            return;
        };
        self.hosts[index].clock.wake(self.now);
        self.observe_suspend(index, since, stood);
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

    /// Records how much of a suspend the machine can detect. It sees a stopped monotonic clock or
    /// an overdue timer. With an overdue timer, the suspend may date from its last input.
    fn observe_suspend(&mut self, host: usize, since: Instant, stood: bool) {
        let (now, slept) = (self.now, self.now.saturating_since(since));
        let found = &self.hosts[host];
        if self.watch.is_none() || !matches!(found.kind, Some(Kind::Client(_))) {
            return;
        }
        let rounding = Duration::from_millis(1);
        let late = |due: Instant| now.saturating_since(due) > PROMPT;
        let (sees, most) = match stood {
            true => (slept > PROMPT + rounding, slept + PROMPT + rounding),
            false if slept > PROMPT && found.due().is_some_and(late) => {
                (true, now.saturating_since(found.touched))
            }
            false => (false, Duration::ZERO),
        };
        let sure = if sees {
            slept - rounding
        } else {
            Duration::ZERO
        };
        self.seen.push(Observation::Suspended { host, most, sure });
    }

    /// Steps a host's wall clock. The machine mistakes a forward step for a suspend.
    pub(in crate::sim) fn step_host(&mut self, host: usize, millis: i64) {
        self.hosts[host].clock.step_wall(self.now, millis);
        let client = matches!(self.hosts[host].kind, Some(Kind::Client(_)));
        if client && self.watch.is_some() {
            let forward = Duration::from_millis(millis.max(0).unsigned_abs());
            let (most, sure) = (forward + PROMPT, Duration::ZERO);
            self.seen.push(Observation::Suspended { host, most, sure });
        }
    }
}
