//! Forwards the bytes of one TCP connection through the relay, a proxy with which tests imitate a
//! bad network.
//!
//! The bytes arrive with the delay and at the rate that the [`Line`] sets. They wait while the test
//! has frozen their direction, and are lost if it resets the connection.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::meter::{Meter, SEGMENT_BYTES, with_headers};
use super::{Frozen, Gate, Line};

/// How many segments a slow or distant line holds in each direction. The rest waits in the sockets.
const WINDOW: usize = 1024;

pub(super) async fn serve(
    mut node: TcpStream,
    target: SocketAddr,
    line: Line,
    gate: Gate,
    mut resets: watch::Receiver<()>,
) {
    let [node_meter, station_meter] = Meter::connect(&gate.traffic);
    // The kernel has already accepted the node, so its first bytes wait for TCP's handshake here.
    wait_until(Instant::now() + line.round_trip).await;
    let Ok(mut station) = TcpStream::connect(target).await else {
        return;
    };
    for stream in [&node, &station] {
        stream.set_nodelay(true).ok();
    }
    let up = Direction {
        line,
        sender: &node_meter,
        receiver: &station_meter,
        frozen: &gate.frozen,
        is_open: |frozen| *frozen != Frozen::Both,
    };
    let down = Direction {
        sender: &station_meter,
        receiver: &node_meter,
        is_open: |frozen| *frozen == Frozen::Neither,
        ..up
    };
    let ((from_node, to_node), (from_station, to_station)) = (node.split(), station.split());
    let (up, down) = (
        up.copy(from_node, to_station),
        down.copy(from_station, to_node),
    );
    let is_reset = tokio::select! {
        biased;
        _ = resets.changed() => true,
        result = async { tokio::try_join!(up, down) } => result.is_err(),
    };
    for stream in [&node, &station].into_iter().filter(|_| is_reset) {
        stream.set_zero_linger().ok();
    }
}

struct Direction<'a> {
    line: Line,
    sender: &'a Meter,
    receiver: &'a Meter,
    frozen: &'a watch::Sender<Frozen>,
    is_open: fn(&Frozen) -> bool,
}

/// The result of one read. The end of the stream and an error travel like bytes.
struct InTransit {
    read: io::Result<Vec<u8>>,
    arrives: Instant,
}

impl Direction<'_> {
    async fn copy(&self, from: ReadHalf<'_>, to: WriteHalf<'_>) -> io::Result<()> {
        // A direct line carries streams at full speed, and holds little while it is frozen.
        let (read_bytes, reads) = match self.line {
            Line::DIRECT => (11 * SEGMENT_BYTES, 1),
            _ => (SEGMENT_BYTES, WINDOW),
        };
        let (queue, in_transit) = mpsc::channel(reads);
        let transmit = async {
            self.transmit(from, read_bytes, queue).await;
            Ok(())
        };
        tokio::try_join!(transmit, self.deliver(in_transit, to)).map(drop)
    }

    async fn transmit(
        &self,
        mut from: ReadHalf<'_>,
        read_bytes: usize,
        queue: mpsc::Sender<InTransit>,
    ) {
        let mut buffer = vec![0; read_bytes];
        let mut busy_until = Instant::now();
        while let Ok(slot) = queue.reserve().await {
            let read = from.read(&mut buffer).await;
            let read = read.map(|len| buffer[..len].to_vec());
            let (len, now) = (read.as_ref().map_or(0, Vec::len), Instant::now());
            self.sender.sent(len, now);
            busy_until = busy_until.max(now) + self.line.time_for(with_headers(len));
            let arrives = busy_until + self.line.round_trip / 2;
            slot.send(InTransit { read, arrives });
            if len == 0 {
                return;
            }
        }
    }

    async fn deliver(
        &self,
        mut in_transit: mpsc::Receiver<InTransit>,
        mut to: WriteHalf<'_>,
    ) -> io::Result<()> {
        let mut frozen = self.frozen.subscribe();
        while let Some(InTransit { read, arrives }) = in_transit.recv().await {
            wait_until(arrives).await;
            frozen.wait_for(self.is_open).await.ok();
            let bytes = read?;
            self.receiver.received(bytes.len(), Instant::now());
            let written = match bytes.is_empty() {
                true => to.shutdown().await,
                false => to.write_all(&bytes).await,
            };
            if written.is_err() {
                // The receiver's last bytes are still under way, and its reset follows them.
                wait_until(Instant::now() + self.line.round_trip / 2).await;
                return written;
            }
        }
        Ok(())
    }
}

/// Returns at once if the time has come, whereas tokio's timer would wait for its next tick.
async fn wait_until(time: Instant) {
    if time > Instant::now() {
        sleep_until(time).await;
    }
}
