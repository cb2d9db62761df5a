//! Changes the network conditions between two hosts, and cuts their links.

use alloc::vec::Vec;
use core::cmp::Reverse;

use tidings::Duration;

use super::{EventKind, Net};
use crate::connection::{CLIENT, Connection, LinkModel, Pipe, STATION};

/// The key of a pair of hosts, whichever of them dials.
fn key([a, b]: [usize; 2]) -> (usize, usize) {
    (a.min(b), a.max(b))
}

impl Net {
    fn hosts_of(&self, client: usize, station: usize) -> [usize; 2] {
        [self.clients[client], self.stations[station]]
    }

    /// Sets the one-way delay between a client and a station.
    pub fn delay(&mut self, client: usize, station: usize, delay: Duration) {
        let key = key(self.hosts_of(client, station));
        self.ways.entry(key).or_insert(self.default_model).delay = delay;
    }

    /// Limits the bandwidth between a client and a station, in each direction.
    ///
    /// A writer can be `send_buffer` bytes ahead of its reader, and the bytes arrive in TCP
    /// segments. The [`Tap`](super::Tap) cannot rewrite them, because it needs whole frames.
    pub fn throttle(
        &mut self,
        client: usize,
        station: usize,
        bits_per_second: u32,
        send_buffer: usize,
    ) {
        let key = key(self.hosts_of(client, station));
        let model = self.ways.entry(key).or_insert(self.default_model);
        model.rate = bits_per_second.div_ceil(8);
        model.budget = send_buffer;
        model.is_segmented = true;
    }

    pub(crate) fn model(&self, client: usize, station: usize) -> LinkModel {
        self.host_model(self.hosts_of(client, station))
    }

    pub(super) fn model_of(&self, conn: &Connection) -> LinkModel {
        self.host_model(conn.hosts)
    }

    fn host_model(&self, hosts: [usize; 2]) -> LinkModel {
        *self.ways.get(&key(hosts)).unwrap_or(&self.default_model)
    }

    pub(crate) fn set_model(&mut self, client: usize, station: usize, model: LinkModel) {
        self.set_host_model(self.hosts_of(client, station), model);
    }

    /// Changes the network conditions. Bytes held by a partition are sent when it ends.
    pub(crate) fn set_host_model(&mut self, hosts: [usize; 2], model: LinkModel) {
        self.ways.insert(key(hosts), model);
        for conn in self.between_hosts(hosts) {
            for side in [CLIENT, STATION] {
                let Connection {
                    hosts, pipes, rng, ..
                } = &mut self.connections[conn];
                if model.towards(hosts[side]).partitioned {
                    continue;
                }
                for at in pipes[side].change(self.now, &model, rng) {
                    self.due.push(Reverse((at, EventKind::Arrive, conn, side)));
                }
                self.reschedule_close(conn, side);
            }
        }
    }

    /// Lets no byte cross the present links between a client and a station for this time.
    pub(crate) fn stall(&mut self, client: usize, station: usize, time: Duration) {
        for conn in self.between(client, station) {
            for side in [CLIENT, STATION] {
                for at in self.connections[conn].pipes[side].stall(self.now, time) {
                    self.due.push(Reverse((at, EventKind::Arrive, conn, side)));
                }
            }
        }
    }

    /// The bytes that are on their way between a client and a station.
    pub(crate) fn in_flight(&self, client: usize, station: usize) -> usize {
        let conns = self.between(client, station).into_iter();
        let pipes = conns.flat_map(|conn| &self.connections[conn].pipes);
        pipes.map(Pipe::bytes).sum()
    }

    /// Returns the connections between a client and a station.
    pub(crate) fn between(&self, client: usize, station: usize) -> Vec<usize> {
        self.between_hosts(self.hosts_of(client, station))
    }

    /// Returns the first host's open connections to the second.
    fn between_hosts(&self, [from, to]: [usize; 2]) -> Vec<usize> {
        let all = self.hosts[from].connections.iter().copied();
        all.filter(|conn| self.connections[*conn].hosts.contains(&to))
            .collect()
    }

    /// Cuts the link between a client and a station. Bytes in flight are lost.
    pub fn cut(&mut self, client: usize, station: usize) {
        self.cut_after(client, station, [Duration::ZERO; 2]);
    }

    pub(crate) fn cut_after(&mut self, client: usize, station: usize, after: [Duration; 2]) {
        self.cut_hosts(self.hosts_of(client, station), after);
    }

    /// Cuts a link. Each host notices after its delay in `after`.
    pub fn cut_hosts(&mut self, hosts: [usize; 2], after: [Duration; 2]) {
        for index in self.between_hosts(hosts) {
            let conn = &mut self.connections[index];
            conn.lost = true;
            for side in [CLIENT, STATION] {
                conn.pipes[side].lose();
                let after = after[usize::from(conn.hosts[side] == hosts[1])];
                let at = self.now.saturating_add(after);
                self.due.push(Reverse((at, EventKind::Down, index, side)));
            }
        }
    }
}
