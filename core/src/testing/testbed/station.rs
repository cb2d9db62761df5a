//! The driver of one of the bed's stations.
//!
//! It runs the loop of `manual::machines`. A turn visits only the connections that have news
//! or output, and those whose input the station has paused.

mod disk;
mod transport;

use alloc::vec::Vec;

use bytes::BytesMut;

pub use self::disk::Backup;
pub(super) use self::disk::Disk;
pub(super) use self::transport::Security;
use self::transport::Transport;
use super::host::Host;
use super::network::disk_queue::DiskQueue;
use super::wires::{Socket, Wires};
use crate::code::CloseReason;
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::endpoint::Step;
use crate::pump::LinkIo;
use crate::store::Request;
use crate::{
    Action, Instant, LinkEvent, LinkId, NodeId, Now, Ready, RealmId, Station, StationRef, Turn,
    soonest,
};

#[derive(Debug)]
pub(super) struct StationDriver {
    pub(super) disk: Disk,
    pub(super) requests: DiskQueue<(RealmId, Request)>,
    /// `None` while the station is stopped.
    pub(super) process: Option<Process>,
}

/// What a station has only while it runs.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) station: Station,
    host: Host,
    security: Security,
    /// The ids of the bed's stations, in the order of their hosts.
    mesh: Vec<NodeId>,
    connections: BTreeMap<Socket, Connection>,
    sockets: BTreeMap<LinkId, Socket>,
    /// The sockets to visit.
    ready: BTreeSet<Socket>,
    paused: BTreeSet<Socket>,
}

#[derive(Debug)]
struct Connection {
    transport: Transport,
    dialled: Option<StationRef>,
    /// `None` during a TLS handshake.
    io: Option<LinkIo>,
}

impl StationDriver {
    pub(super) fn new(disk: Disk) -> Self {
        Self {
            disk,
            requests: DiskQueue::new(),
            process: None,
        }
    }

    pub(super) fn stop(&mut self) {
        self.process = None;
        self.requests.clear();
    }

    /// Does all the work that is due, and returns the next deadline. Reports go to `steps`.
    pub(super) fn turn(
        &mut self,
        now: Now,
        wires: &mut Wires,
        steps: &mut Vec<Step<'static>>,
    ) -> Option<Instant> {
        let process = self.process.as_mut()?;
        // Looking for work can cause work, so only a second idle round ends the turn.
        let mut idle_rounds = 0;
        while idle_rounds < 2 {
            while process.station.handle_timeout(now) == Turn::More {}
            if let Some(action) = process.station.poll_action() {
                steps.extend(process.act(now, wires, action).map(Step::Other));
            } else if let Some(socket) = process.ready.pop_first() {
                process.visit(now, wires, socket);
            } else if !self
                .disk
                .serve(&mut process.station, &mut self.requests, now)
                && !process.retry_input(now)
            {
                idle_rounds += 1;
                continue;
            }
            idle_rounds = 0;
        }
        soonest(process.station.poll_timeout(), self.requests.deadline())
    }
}

impl Process {
    pub(super) fn new(station: Station, host: Host, security: Security, mesh: Vec<NodeId>) -> Self {
        Self {
            station,
            host,
            security,
            mesh,
            connections: BTreeMap::new(),
            sockets: BTreeMap::new(),
            ready: BTreeSet::new(),
            paused: BTreeSet::new(),
        }
    }

    /// Notes that a socket has news. An unknown socket is a new connection.
    pub(super) fn handle_news(&mut self, socket: Socket) {
        if !self.connections.contains_key(&socket) {
            self.add(self.security.accept(socket), None);
        }
        self.ready.insert(socket);
    }

    fn add(&mut self, transport: Transport, dialled: Option<StationRef>) {
        let (socket, io) = (transport.socket, None);
        let connection = Connection {
            transport,
            dialled,
            io,
        };
        self.connections.insert(socket, connection);
    }

    /// Returns the action unless it is the driver's.
    fn act(&mut self, now: Now, wires: &mut Wires, action: Action) -> Option<Action> {
        match action {
            Action::Close { link, reason } => {
                let socket = *self.sockets.get(&link)?;
                self.close(now, wires, socket, reason);
            }
            Action::Dial { station } => {
                if let Err(reason) = self.dial(wires, station) {
                    _ = self.station.handle_dial_failed(now, station, reason);
                }
            }
            Action::Ready(Ready::Link(link)) => self.ready.extend(self.sockets.get(&link)),
            other => return Some(other),
        }
        None
    }

    fn dial(&mut self, wires: &mut Wires, peer: StationRef) -> Result<(), &'static str> {
        let id = self.station.peer_id(peer);
        let index = self.mesh.iter().position(|known| Some(*known) == id);
        let index = index.ok_or("unreachable")?;
        let socket = wires.connect(self.host, Host(index).port())?;
        self.add(self.security.dial(socket, self.mesh[index]), Some(peer));
        self.ready.insert(socket);
        Ok(())
    }

    /// Reads from one socket, and writes to it.
    fn visit(&mut self, now: Now, wires: &mut Wires, socket: Socket) {
        let Some(connection) = self.connections.get_mut(&socket) else {
            return;
        };
        let is_open = connection.read(&mut self.station, now, wires);
        if let Some(io) = &connection.io {
            self.sockets.insert(io.link(), socket);
            self.paused.extend((!io.may_read()).then_some(socket));
        }
        match is_open {
            true => connection.write(&mut self.station, now, wires),
            false => self.close(now, wires, socket, CloseReason::Io),
        }
    }

    /// Passes the input of the paused links in again. Returns whether any of them has advanced.
    fn retry_input(&mut self, now: Now) -> bool {
        let mut has_advanced = false;
        self.paused.retain(|socket| {
            let connection = self.connections.get_mut(socket);
            let Some(io) = connection.and_then(|it| it.io.as_mut()) else {
                return false;
            };
            let before = io.input().len();
            _ = io.handle_read(&mut self.station, now);
            has_advanced |= io.may_read() || io.input().len() < before;
            self.ready.extend(io.may_read().then_some(*socket));
            !io.may_read()
        });
        has_advanced
    }

    fn close(&mut self, now: Now, wires: &mut Wires, socket: Socket, reason: CloseReason) {
        let Some(mut connection) = self.connections.remove(&socket) else {
            return;
        };
        connection.write(&mut self.station, now, wires);
        wires.close(socket);
        if let Some(link) = connection.io.map(|io| io.link()) {
            self.sockets.remove(&link);
            let down = LinkEvent::Down { link, reason };
            _ = self.station.handle_link(now, down);
        } else if let Some(peer) = connection.dialled {
            _ = self.station.handle_dial_failed(now, peer, reason.text());
        }
    }
}

impl Connection {
    /// Returns whether the connection is still open.
    fn read(&mut self, station: &mut Station, now: Now, wires: &mut Wires) -> bool {
        if self.io.as_ref().is_some_and(|io| !io.may_read()) {
            return true;
        }
        let mut plain = BytesMut::new();
        let is_open = self.transport.receive(wires, &mut plain);
        if let (None, Some(binding)) = (&self.io, self.transport.binding()) {
            let dialled = self.dialled;
            match station.handle_link(now, LinkEvent::Up { dialled, binding }) {
                Ok(link) => self.io = Some(LinkIo::new(link)),
                Err(_) => return false,
            }
        }
        if let Some(io) = self.io.as_mut().filter(|_| !plain.is_empty()) {
            io.input().extend_from_slice(&plain);
            // After an error, the station reports it and closes the link.
            _ = io.handle_read(station, now);
        }
        is_open
    }

    /// Writes until the output ends or the socket is full.
    fn write(&mut self, station: &mut Station, now: Now, wires: &mut Wires) {
        self.transport.flush(wires);
        let Some(io) = &mut self.io else { return };
        while io.fill(station) {
            let mut chunk = [&[][..]];
            io.chunks(&mut chunk);
            match self.transport.send(wires, chunk[0]) {
                0 => break,
                count => io.wrote(station, now, count),
            }
        }
    }
}
