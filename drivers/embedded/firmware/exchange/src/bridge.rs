//! Connects the emulated device's serial line to a station over TCP, because the firmware under
//! test has no network. The test can cut the line to simulate an outage.

#[path = "../../src/escape.rs"]
mod escape;

use std::io::{self, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use escape::{Decoder, Symbol};

#[derive(Clone, Default)]
pub(crate) struct Bridge {
    cut: Arc<AtomicBool>,
}

impl Bridge {
    /// Waits for the emulator's serial port on `listener`.
    pub(crate) fn start(listener: TcpListener, station: String) -> Self {
        let bridge = Self::default();
        let shared = bridge.clone();
        thread::spawn(move || shared.serve(listener.accept()?.0, &station));
        bridge
    }

    /// A cut line loses all bytes, and tells neither end.
    pub(crate) fn set_cut(&self, cut: bool) {
        self.cut.store(cut, Ordering::SeqCst);
    }

    fn is_cut(&self) -> bool {
        self.cut.load(Ordering::SeqCst)
    }

    fn serve(&self, line: TcpStream, station: &str) -> io::Result<()> {
        line.set_nodelay(true)?;
        let mut decoder = Decoder::default();
        let mut connection: Option<(TcpStream, JoinHandle<_>)> = None;
        for byte in BufReader::new(&line).bytes() {
            let Some(symbol) = decoder.push(byte?).filter(|_| !self.is_cut()) else {
                continue;
            };
            if let Symbol::Data(byte) = symbol {
                // After a failed write, `forward` tells the device.
                if let Some((socket, _)) = &mut connection {
                    socket.write_all(&[byte]).ok();
                }
                continue;
            }
            if let Some((socket, forwarder)) = connection.take() {
                socket.shutdown(Shutdown::Both).ok();
                forwarder.join().ok();
            }
            // If the station is down, the device's dial times out.
            if let Symbol::Open = symbol
                && let Ok(socket) = TcpStream::connect(station)
            {
                socket.set_nodelay(true)?;
                let (bridge, from, to) = (self.clone(), socket.try_clone()?, line.try_clone()?);
                connection = Some((socket, thread::spawn(move || bridge.forward(from, to))));
            }
        }
        Ok(())
    }

    /// Passes the station's side of one connection to the device.
    fn forward(&self, mut station: TcpStream, mut line: TcpStream) -> io::Result<()> {
        let mut send = |bytes: &[u8]| line.write_all(if self.is_cut() { &[] } else { bytes });
        send(&escape::OPEN)?;
        let mut buffer = [0; 1024];
        while let Ok(len @ 1..) = station.read(&mut buffer) {
            send(&Vec::from_iter(
                buffer[..len].iter().flat_map(escape::encode).copied(),
            ))?;
        }
        send(&escape::CLOSE)
    }
}
