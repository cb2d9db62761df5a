//! Compares the bytes at a driver's sockets with those of its endpoint's links.
//!
//! A driver does not say which socket serves which link, so the first bytes in either direction
//! pair them. Each side then keeps only the bytes that the other side has yet to show, and each
//! byte is compared once.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::super::wires::Socket;
use super::duties::{Breach, Debt};
use crate::StationRef;
use crate::endpoint::driver_log::LinkCall;

#[derive(Debug)]
pub(in super::super) enum SocketEvent {
    /// It has the port.
    Connected(u16),
    Wrote(Vec<u8>),
    Read(Vec<u8>),
    /// A read has found the end of the stream.
    Ended,
    Closed,
}

/// The dials, sockets and links of one run, oldest first.
#[derive(Debug, Default)]
pub(super) struct Streams {
    /// The last dial of each station.
    dials: Vec<Dial>,
    dial_count: u64,
    wires: Vec<Wire>,
    links: Vec<Link>,
}

#[derive(Debug)]
struct Dial {
    station: StationRef,
    port: u16,
    number: u64,
    is_open: bool,
}

#[derive(Debug)]
struct Wire {
    socket: Socket,
    port: u16,
    /// The index of its link.
    link: Option<usize>,
    /// The bytes that the driver has read, but not passed to `received`.
    unpassed: VecDeque<u8>,
    has_ended: bool,
    is_closed: bool,
}

#[derive(Debug)]
struct Link {
    station: StationRef,
    port: u16,
    /// The index of its wire.
    wire: Option<usize>,
    is_up: bool,
    is_secured_by_driver: bool,
    /// The end of the output. It has a prefix that was reported to `wrote`, or else one that the
    /// socket has taken, because a driver may do either first.
    offered: VecDeque<u8>,
    reported: usize,
    taken: usize,
}

/// The endpoint's side.
impl Streams {
    pub(super) fn handle_link(
        &mut self,
        station: StationRef,
        call: LinkCall,
    ) -> Result<(), Breach> {
        // Like the endpoint, the audit ignores bytes and counts for a station without a link.
        let link = (self.links.iter()).rposition(|it| it.station == station && it.is_up);
        match (call, link) {
            (LinkCall::Dial(port), _) => self.begin_dial(station, port),
            (
                LinkCall::Connected {
                    is_secured_by_driver,
                },
                _,
            ) => {
                let port = self.end_dial(station);
                let link = port.map(|port| Link::new(station, port, is_secured_by_driver));
                self.links.extend(link);
            }
            (LinkCall::Ended, link) => {
                self.end_dial(station);
                if let Some(link) = link {
                    self.links[link].is_up = false;
                }
            }
            (LinkCall::Offered(bytes), Some(link)) => self.links[link].offer(bytes),
            (LinkCall::Wrote(count), Some(link)) => self.links[link].report(count),
            (LinkCall::Received(bytes), Some(link)) => return self.check_input(link, &bytes),
            (_, None) => {}
        }
        Ok(())
    }

    fn begin_dial(&mut self, station: StationRef, port: u16) {
        self.dials.retain(|dial| dial.station != station);
        self.dial_count += 1;
        self.dials.push(Dial {
            station,
            port,
            number: self.dial_count,
            is_open: true,
        });
    }

    /// Returns the station's port.
    fn end_dial(&mut self, station: StationRef) -> Option<u16> {
        let dial = self.dials.iter_mut().find(|dial| dial.station == station)?;
        dial.is_open = false;
        Some(dial.port)
    }

    fn check_input(&mut self, index: usize, bytes: &[u8]) -> Result<(), Breach> {
        let link = &self.links[index];
        if link.is_secured_by_driver {
            return Ok(());
        }
        let has_read = |wire: &Wire| wire.unpassed.iter().take(bytes.len()).eq(bytes);
        let is_free = |wire: &Wire| wire.link.is_none() && wire.port == link.port;
        let wire = match link.wire {
            Some(wire) => has_read(&self.wires[wire]).then_some(wire),
            None => (self.wires.iter()).rposition(|wire| is_free(wire) && has_read(wire)),
        };
        let wire = wire.ok_or(Breach::WrongInput)?;
        self.pair(wire, index);
        self.wires[wire].unpassed.drain(..bytes.len());
        Ok(())
    }

    fn pair(&mut self, wire: usize, link: usize) {
        (self.wires[wire].link, self.links[link].wire) = (Some(link), Some(wire));
    }
}

/// The sockets' side.
impl Streams {
    pub(super) fn handle_socket(
        &mut self,
        socket: Socket,
        event: SocketEvent,
    ) -> Result<(), Breach> {
        let wire = self.wires.iter().rposition(|wire| wire.socket == socket);
        match (event, wire) {
            (SocketEvent::Connected(port), _) => self.wires.push(Wire {
                socket,
                port,
                link: None,
                unpassed: VecDeque::new(),
                has_ended: false,
                is_closed: false,
            }),
            (SocketEvent::Wrote(bytes), Some(wire)) => return self.check_output(wire, &bytes),
            (SocketEvent::Read(bytes), Some(wire)) => {
                let link = self.wires[wire].link.map(|link| &self.links[link]);
                if !link.is_some_and(|link| link.is_secured_by_driver) {
                    self.wires[wire].unpassed.extend(bytes);
                }
            }
            (SocketEvent::Ended, Some(wire)) => self.wires[wire].has_ended = true,
            (SocketEvent::Closed, Some(wire)) => self.wires[wire].is_closed = true,
            (_, None) => {}
        }
        Ok(())
    }

    fn check_output(&mut self, index: usize, bytes: &[u8]) -> Result<(), Breach> {
        let wire = &self.wires[index];
        let is_free = |link: &Link| link.wire.is_none() && link.port == wire.port;
        let link = match wire.link {
            Some(link) => self.links[link].has_offered(bytes).then_some(link),
            // A driver that secures a link itself runs its handshake during the dial.
            None if self.is_dialling(wire.port) => return Ok(()),
            None => (self.links.iter()).rposition(|it| is_free(it) && it.has_offered(bytes)),
        };
        let link = link.ok_or(Breach::WrongOutput)?;
        self.pair(index, link);
        match self.links[link].is_secured_by_driver {
            true => self.wires[index].unpassed.clear(),
            false => self.links[link].take(bytes.len()),
        }
        Ok(())
    }

    fn is_dialling(&self, port: u16) -> bool {
        (self.dials.iter()).any(|dial| dial.is_open && dial.port == port)
    }

    pub(super) fn debts(&self) -> Vec<Debt> {
        let dials = self.dials.iter().filter(|dial| dial.is_open);
        let dials = dials.map(|dial| Debt::Dial(dial.station, dial.number));
        let wires = self.wires.iter().filter_map(|wire| self.debt_of(wire));
        dials.chain(wires).collect()
    }

    fn debt_of(&self, wire: &Wire) -> Option<Debt> {
        let is_free = |link: &Link| link.is_up && link.wire.is_none() && link.port == wire.port;
        let has_link = match wire.link {
            Some(link) => self.links[link].is_up,
            None => !wire.is_closed && self.links.iter().any(is_free),
        };
        if has_link {
            // The driver may pass the last bytes on before it reports the end.
            let is_over = (wire.has_ended || wire.is_closed) && wire.unpassed.is_empty();
            return is_over.then_some(Debt::Disconnect(wire.socket));
        }
        let may_get_link = wire.link.is_none() && self.is_dialling(wire.port);
        (!wire.is_closed && !may_get_link).then_some(Debt::Close(wire.socket))
    }
}

impl Link {
    fn new(station: StationRef, port: u16, is_secured_by_driver: bool) -> Self {
        Self {
            station,
            port,
            wire: None,
            is_up: true,
            is_secured_by_driver,
            offered: VecDeque::new(),
            reported: 0,
            taken: 0,
        }
    }

    /// An offer begins after the bytes that were reported.
    fn offer(&mut self, bytes: Vec<u8>) {
        if !self.is_secured_by_driver {
            self.offered.truncate(self.reported);
            self.offered.extend(bytes);
        }
    }

    fn has_offered(&self, bytes: &[u8]) -> bool {
        let next = self.offered.iter().skip(self.taken).take(bytes.len());
        self.is_secured_by_driver || next.eq(bytes)
    }

    fn report(&mut self, count: usize) {
        self.reported = self.reported.saturating_add(count).min(self.offered.len());
        self.discard_what_is_done();
    }

    fn take(&mut self, count: usize) {
        self.taken += count;
        self.discard_what_is_done();
    }

    fn discard_what_is_done(&mut self) {
        let done = self.reported.min(self.taken);
        self.offered.drain(..done);
        self.reported -= done;
        self.taken -= done;
    }
}
