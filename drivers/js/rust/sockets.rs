//! Queues the dials, writes and hang-ups that the core asks of JavaScript's sockets during one
//! *turn*, or round of its work.
//!
//! A program can supply its own WebSocket, whose methods might call the node again. The driver
//! therefore carries out the orders only after it has released its lock.

use tidings::StationRef;
use tidings_common::internal::MAX_WEBSOCKET_WRITE;
use wasm_bindgen::prelude::*;

use crate::bridge::Sockets;

/// A browser does not say why a WebSocket has failed to open.
pub(crate) const WEBSOCKET_FAILED: &str = "websocket_failed";
/// The reasons that `src/sockets.ts` gives for a socket that has not opened.
pub(crate) const DIAL_FAILURES: [&str; 4] = [
    WEBSOCKET_FAILED,
    "connection_refused",
    "unknown_host",
    "unreachable",
];
/// A socket counts as full while it has this many bytes to send.
const MAX_BACKLOG: usize = 256 * 1024;

/// The most bytes of an outgoing WebSocket message.
#[wasm_bindgen(js_name = maxWebSocketWrite)]
pub fn max_websocket_write() -> usize {
    MAX_WEBSOCKET_WRITE
}

enum Order {
    AllowReading(bool),
    Dial,
    HangUp,
    Write(Vec<u8>),
}

pub(crate) struct Orders {
    orders: Vec<(StationRef, Order)>,
    /// The unsent bytes of each station's socket, with those in `orders`.
    backlogs: Vec<usize>,
}

impl Orders {
    pub(crate) fn new(sockets: &Sockets, stations: usize) -> Self {
        Self {
            orders: Vec::new(),
            backlogs: (0..stations).map(|at| sockets.backlog(at)).collect(),
        }
    }

    pub(crate) fn dial(&mut self, station: StationRef) {
        self.hang_up(station);
        self.orders.push((station, Order::Dial));
    }

    pub(crate) fn hang_up(&mut self, station: StationRef) {
        self.orders.push((station, Order::HangUp));
    }

    /// Resumes the sockets of `stations` and pauses the others, so that a station waits while its
    /// link takes no input. A WebSocket cannot pause, and ignores this.
    pub(crate) fn read_only_from(&mut self, stations: &[StationRef]) {
        for station in (0..=u16::MAX).map(StationRef).take(self.backlogs.len()) {
            let order = Order::AllowReading(stations.contains(&station));
            self.orders.push((station, order));
        }
    }

    /// Returns how many of the bytes the socket takes.
    pub(crate) fn write(&mut self, station: StationRef, bytes: &[u8]) -> usize {
        let backlog = &mut self.backlogs[usize::from(station.0)];
        if *backlog >= MAX_BACKLOG {
            return 0;
        }
        *backlog += bytes.len();
        match self.orders.last_mut() {
            Some((last, Order::Write(output))) if *last == station => {
                output.extend_from_slice(bytes);
            }
            _ => self.orders.push((station, Order::Write(bytes.to_vec()))),
        }
        bytes.len()
    }

    pub(crate) fn carry_out(self, sockets: &Sockets) {
        for (station, order) in self.orders {
            let station = station.0.into();
            match order {
                Order::AllowReading(is_allowed) => sockets.allow_reading(station, is_allowed),
                Order::Dial => sockets.dial(station),
                Order::HangUp => sockets.hang_up(station),
                Order::Write(bytes) => sockets.write(station, &bytes),
            }
        }
    }
}
