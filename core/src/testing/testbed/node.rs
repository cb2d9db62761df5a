//! The driver of one of the bed's endpoints, and what that node has stored.

use alloc::vec::Vec;

use super::host::Host;
use super::wires::{Socket, Wires};
use crate::collections::btree::BTreeMap;
use crate::endpoint::plumbing::Plumbing;
use crate::endpoint::{Settings, Step, Store};
use crate::{Endpoint, Entropy, Group, Instant, Now, StationRef, SubscriptionId};

#[derive(Debug, Default)]
pub(super) struct NodeDriver {
    /// The group of the node's invitation, with its grant.
    pub(super) group: Option<Group>,
    /// Whether the node neither submits, reads nor suspends. It then needs no poll before the next
    /// timer of its client, although a `Wait` asks for one every 5 s.
    pub(super) has_only_timers: bool,
    pub(super) positions: BTreeMap<SubscriptionId, Vec<u8>>,
    /// Whether the node's disk is slow or fails. Its requests then go to `unstored`.
    pub(super) has_disk_fault: bool,
    pub(super) unstored: Vec<Store>,
    /// Whether the node keeps its items until `take_steps` asks for one.
    pub(super) is_audited: bool,
    pub(super) is_item_wanted: bool,
    /// Whether each run starts without a stored epoch.
    pub(super) stores_no_epoch: bool,
    epoch: u64,
    /// `None` while the node is stopped.
    pub(super) endpoint: Option<Endpoint>,
    sockets: BTreeMap<StationRef, Socket>,
    pub(super) is_finished: bool,
}

impl NodeDriver {
    #[track_caller]
    pub(super) fn start(&mut self, settings: Settings, now: Now, entropy: Entropy) {
        let epoch = (!self.stores_no_epoch).then_some(self.epoch);
        let started = Endpoint::new(settings, epoch, now, entropy);
        self.endpoint = Some(started.expect("the node cannot start"));
    }

    /// Forgets all that the node has not stored. The caller closes its sockets.
    pub(super) fn stop(&mut self) {
        self.endpoint = None;
        self.sockets.clear();
        self.unstored.clear();
        self.is_finished = false;
    }

    /// Carries out steps until the node waits, and returns its deadline. The steps for the
    /// application go to `steps`.
    pub(super) fn turn(
        &mut self,
        host: Host,
        now: Now,
        wires: &mut Wires,
        steps: &mut Vec<Step<'static>>,
    ) -> Option<Instant> {
        while !self.is_finished {
            let endpoint = self.endpoint.as_mut()?;
            endpoint.hold_all_items(self.is_audited && !self.is_item_wanted);
            match endpoint.poll(now) {
                Step::Close(station) => {
                    if let Some(socket) = self.sockets.remove(&station) {
                        wires.close(socket);
                    }
                }
                Step::Dial(station, _, port) => match wires.connect(host, port) {
                    Ok(socket) if endpoint.connected(now, station).is_ok() => {
                        let earlier = self.sockets.insert(station, socket);
                        assert!(earlier.is_none(), "a second connection to one station");
                    }
                    Ok(socket) => wires.close(socket),
                    Err(reason) => endpoint.failed(now, station, reason),
                },
                Step::Item(reader, item) => {
                    self.is_item_wanted = false;
                    steps.push(Step::Item(reader, item));
                }
                Step::Store(request) if self.has_disk_fault => self.unstored.push(request),
                Step::Store(request) => self.store(request),
                Step::Wait(wait) => {
                    let (deadline, may_read) = (wait.deadline, wait.may_read.to_vec());
                    assert!(deadline > now.mono, "the driver would spin");
                    let mut is_idle = true;
                    for station in may_read {
                        match wires.read(self.sockets[&station]) {
                            Some(bytes) if bytes.is_empty() => continue,
                            Some(bytes) => endpoint.received(now, station, &bytes),
                            None => endpoint.disconnected(now, station),
                        }
                        is_idle = false;
                    }
                    if is_idle {
                        let timer = endpoint.poll_timeout().filter(|_| self.has_only_timers);
                        return Some(timer.map_or(deadline, |at| at.max(deadline)));
                    }
                }
                Step::Write(station, bytes) => {
                    let count = wires.write(self.sockets[&station], bytes);
                    endpoint.wrote(now, station, count);
                }
                Step::Finished => {
                    assert!(self.sockets.is_empty(), "a connection outlasts its node");
                    self.is_finished = true;
                    steps.push(Step::Finished);
                }
                other => steps.extend(other.into_owned()),
            }
        }
        None
    }

    /// Carries out a request, and tells the node.
    pub(super) fn store(&mut self, request: Store) {
        match &request {
            Store::Epoch(block) => {
                assert!(block.bound() > self.epoch, "the stored epoch falls");
                self.epoch = block.bound();
            }
            Store::Position(reader, position) => {
                self.positions.insert(*reader, position.clone());
            }
        }
        if let Some(endpoint) = &mut self.endpoint {
            endpoint.stored(request);
        }
    }
}
