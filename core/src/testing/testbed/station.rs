//! The driver of one of the bed's stations.
//!
//! It runs a `StationEndpoint` on the bed's wires and on a disk in memory. A turn reads only the
//! sockets that have news.

mod disk;

use alloc::vec::Vec;
use core::net::Ipv4Addr;

pub use self::disk::Backup;
pub(super) use self::disk::Disk;
use super::host::Host;
use super::network::disk_queue::DiskQueue;
use super::wires::{Socket, Wires};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::station_endpoint::{ConnectionId, Step, Store};
use crate::store::Request;
use crate::{Action, Instant, Now, RealmId, StationEndpoint, endpoint, station_endpoint};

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
    pub(super) endpoint: StationEndpoint,
    /// The sockets that have news. An unknown one is a new connection.
    pub(super) news: BTreeSet<Socket>,
    ids: BTreeMap<Socket, ConnectionId>,
    sockets: BTreeMap<ConnectionId, Socket>,
    /// The sockets that the endpoint does not want read.
    paused: BTreeSet<Socket>,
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
        host: Host,
        now: Now,
        wires: &mut Wires,
        steps: &mut Vec<endpoint::Step<'static>>,
    ) -> Option<Instant> {
        let process = self.process.as_mut()?;
        loop {
            match process.endpoint.poll(now) {
                Step::Close(id) => process.close(wires, id),
                Step::Dial(id, _, port) => match wires.connect(host, port) {
                    Ok(socket) => {
                        process.add(id, socket);
                        process.endpoint.connected(now, id);
                    }
                    Err(reason) => process.endpoint.failed(now, id, reason),
                },
                Step::Finished => return None,
                Step::Report(station_endpoint::Report::Diagnostic(report)) => {
                    steps.push(endpoint::Step::Other(Action::Report(report)));
                }
                Step::Report(_) | Step::Store(Store::Backbone(_)) => {}
                Step::Shutdown(id) => wires.shut_down(process.sockets[&id]),
                Step::Store(Store::Log(realm, request)) => {
                    self.requests.push(now.mono, (realm, request));
                }
                Step::Store(Store::Records(writes)) => {
                    self.disk.write_records(writes);
                    process.endpoint.records_stored(now, true);
                }
                Step::Wait(deadline) => {
                    if let Some(socket) = process.news.pop_first() {
                        process.read(now, wires, socket);
                    } else if let Some(due) = self.requests.pop_due(now.mono) {
                        let (realm, request) = due.request;
                        let event = self.disk.serve(realm, request, due.fails);
                        process.endpoint.log_answered(now, realm, event);
                    } else if deadline > now.mono {
                        return Some(
                            self.requests
                                .deadline()
                                .map_or(deadline, |it| it.min(deadline)),
                        );
                    }
                }
                Step::Watch(id, interest) => {
                    let socket = process.sockets[&id];
                    if !interest.read {
                        process.paused.insert(socket);
                    } else if process.paused.remove(&socket) {
                        process.news.insert(socket);
                    }
                }
                Step::Write(id, bytes) => {
                    let count = wires.write(process.sockets[&id], bytes);
                    process.endpoint.wrote(now, id, count);
                }
            }
        }
    }
}

impl Process {
    pub(super) fn new(endpoint: StationEndpoint) -> Self {
        Self {
            endpoint,
            news: BTreeSet::new(),
            ids: BTreeMap::new(),
            sockets: BTreeMap::new(),
            paused: BTreeSet::new(),
        }
    }

    fn add(&mut self, id: ConnectionId, socket: Socket) {
        self.ids.insert(socket, id);
        self.sockets.insert(id, socket);
    }

    /// The wires do not say which kind of news a socket has, so this also tries a write.
    fn read(&mut self, now: Now, wires: &mut Wires, socket: Socket) {
        let id = self.ids.get(&socket).copied().unwrap_or_else(|| {
            let id = self.endpoint.accepted(now, Ipv4Addr::LOCALHOST.into());
            self.add(id, socket);
            id
        });
        self.endpoint.writable(id);
        if !self.paused.contains(&socket) {
            match wires.read(socket) {
                Some(bytes) if bytes.is_empty() => {}
                Some(bytes) => self.endpoint.received(now, id, &bytes),
                None => self.endpoint.disconnected(now, id),
            }
        }
    }

    /// A dial that has failed has no socket.
    fn close(&mut self, wires: &mut Wires, id: ConnectionId) {
        if let Some(socket) = self.sockets.remove(&id) {
            self.ids.remove(&socket);
            self.news.remove(&socket);
            self.paused.remove(&socket);
            wires.close(socket);
        }
    }
}
