//! A driver loop of one's own, as a user of the bed would write it for one station.

use tidings::endpoint::{Settings, Step, Store};
use tidings::testbed::{Host, Socket, Testbed};
use tidings::{Duration, Endpoint, Entropy, Item, SubscriptionId};

pub(crate) struct OwnLoop {
    pub(crate) host: Host,
    pub(crate) node: Endpoint,
    socket: Option<Socket>,
    pub(crate) position: Option<Vec<u8>>,
    /// How often a deadline or the socket has ended a sleep that took any time.
    pub(crate) wakes: usize,
}

impl OwnLoop {
    pub(crate) fn start(bed: &mut Testbed, host: Host) -> Self {
        Self::start_with(bed, host, |settings| settings)
    }

    pub(crate) fn start_with(
        bed: &mut Testbed,
        host: Host,
        change: fn(Settings) -> Settings,
    ) -> Self {
        let (settings, mut entropy) = (change(bed.take_over(host)), Entropy::from_os([1; 32]));
        // Each run needs its own entropy.
        entropy.top_up(&bed.now(host).wall.as_millis().to_le_bytes());
        Self {
            host,
            node: Endpoint::new(settings, None, bed.now(host), entropy).unwrap(),
            socket: None,
            position: None,
            wakes: 0,
        }
    }

    /// Drives the node for this long, and returns its items.
    pub(crate) fn run_for(
        &mut self,
        bed: &mut Testbed,
        time: Duration,
    ) -> Vec<(SubscriptionId, Item)> {
        let (host, node, mut items) = (self.host, &mut self.node, Vec::new());
        let end = bed.now(host).mono.saturating_add(time);
        loop {
            let now = bed.now(host);
            match node.poll(now) {
                Step::Dial(station, _, port) => match bed.connect(host, port) {
                    Ok(socket) => {
                        self.socket = Some(socket);
                        node.connected(now, station).unwrap();
                    }
                    Err(reason) => node.failed(now, station, reason),
                },
                Step::Write(station, bytes) => {
                    let count = bed.write_socket(self.socket.unwrap(), bytes);
                    node.wrote(now, station, count);
                }
                Step::Close(_) => self
                    .socket
                    .take()
                    .into_iter()
                    .for_each(|it| bed.close_socket(it)),
                Step::Store(request) => {
                    if let Store::Position(_, position) = &request {
                        self.position = Some(position.clone());
                    }
                    node.stored(request);
                }
                Step::Item(reader, item) => items.push((reader, item)),
                Step::Wait(wait) => {
                    let (deadline, station) = (wait.deadline, wait.may_read.first().copied());
                    bed.take_journal(host, node);
                    if now.mono >= end {
                        return items;
                    }
                    bed.wait(host, deadline.min(end));
                    let woken_at = bed.now(host).mono;
                    self.wakes += usize::from(now.mono < woken_at && woken_at < end);
                    if let Some(station) = station {
                        match bed.read_socket(self.socket.unwrap()) {
                            Some(bytes) => node.received(bed.now(host), station, &bytes),
                            None => node.disconnected(bed.now(host), station),
                        }
                    }
                }
                _ => {}
            }
        }
    }
}
