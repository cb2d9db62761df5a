//! A TCP relay that freezes and resets the connections to servers.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

/// Which directions pass no bytes. The bytes wait in the relay and in the sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frozen {
    Neither,
    /// The station receives everything, but its answers do not get through.
    Answers,
    Both,
}

/// The switches for the connections to one target.
#[derive(Clone)]
pub struct Gate {
    frozen: watch::Sender<Frozen>,
    resets: watch::Sender<()>,
}

impl Gate {
    /// Freezes or thaws the connections, including those that are still to come.
    pub fn freeze(&self, directions: Frozen) {
        self.frozen.send_replace(directions);
    }

    /// Resets the connections, which loses their waiting bytes. New connections work.
    pub fn reset(&self) {
        self.resets.send_replace(());
        self.freeze(Frozen::Neither);
    }
}

pub struct Relay {
    /// Where to connect for each of the targets.
    pub addresses: Vec<SocketAddr>,
    /// The gate of each target.
    pub gates: Vec<Gate>,
    _runtime: Runtime,
}

impl Relay {
    pub fn start(targets: &[SocketAddr]) -> Self {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        let (mut addresses, mut gates) = (Vec::new(), Vec::new());
        for &target in targets {
            let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
            addresses.push(listener.local_addr().unwrap());
            let (frozen, resets) = (watch::Sender::new(Frozen::Neither), watch::Sender::new(()));
            let gate = Gate { frozen, resets };
            gates.push(gate.clone());
            runtime.spawn(async move {
                while let Ok((node, _)) = listener.accept().await {
                    let (frozen, resets) = (gate.frozen.subscribe(), gate.resets.subscribe());
                    tokio::spawn(serve(node, target, frozen, resets));
                }
            });
        }
        Self {
            addresses,
            gates,
            _runtime: runtime,
        }
    }

    /// Freezes or thaws every gate.
    pub fn freeze(&self, directions: Frozen) {
        self.gates.iter().for_each(|gate| gate.freeze(directions));
    }

    /// Resets every gate.
    pub fn reset(&self) {
        self.gates.iter().for_each(Gate::reset);
    }
}

async fn serve(
    mut node: TcpStream,
    target: SocketAddr,
    frozen: watch::Receiver<Frozen>,
    mut resets: watch::Receiver<()>,
) {
    let Ok(mut station) = TcpStream::connect(target).await else {
        return;
    };
    for stream in [&node, &station] {
        stream.set_nodelay(true).ok();
    }
    let ((from_node, to_node), (from_station, to_station)) = (node.split(), station.split());
    let up = copy(from_node, to_station, frozen.clone(), |now| {
        *now != Frozen::Both
    });
    let down = copy(from_station, to_node, frozen, |now| *now == Frozen::Neither);
    let is_reset = tokio::select! {
        biased;
        _ = resets.changed() => true,
        result = async { tokio::try_join!(up, down) } => result.is_err(),
    };
    for stream in [&node, &station].into_iter().filter(|_| is_reset) {
        stream.set_zero_linger().ok();
    }
}

/// Copies one direction while `is_open`. A freeze also holds back the end of the stream.
async fn copy(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    mut frozen: watch::Receiver<Frozen>,
    is_open: fn(&Frozen) -> bool,
) -> std::io::Result<()> {
    let mut buffer = vec![0; 16 * 1024];
    loop {
        let read = from.read(&mut buffer).await;
        frozen.wait_for(is_open).await.ok();
        match read? {
            0 => return to.shutdown().await,
            len => to.write_all(&buffer[..len]).await?,
        }
    }
}
