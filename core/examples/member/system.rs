//! What a driver takes from the operating system: two clocks, randomness, files and a socket.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::LazyLock;

use tidings::endpoint::{Endpoint, Store};
use tidings::pump::Wait;
use tidings::{Duration, Instant, Now, StationRef, WallMs};

pub(crate) type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

pub(crate) fn now() -> Now {
    static START: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
    let since_1970 = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    let wall = WallMs::new(since_1970.as_millis() as u64);
    Now::new(Instant::ORIGIN.saturating_add(START.elapsed()), wall)
}

/// This works on Unix. The crate `getrandom` works everywhere.
pub(crate) fn random() -> io::Result<[u8; 32]> {
    let mut bytes = [0; 32];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Carries out a `Step::Store`, in the current folder.
pub(crate) fn store(node: &mut Endpoint, request: Store) -> Result<()> {
    match &request {
        Store::Epoch(block) => save("epoch", &block.bound().to_be_bytes())?,
        Store::Position(reader, position) => {
            // This is safe only while no two readers have one filter. Otherwise name each yourself.
            let filter = node.filter_of(*reader).ok_or("the reader is unknown")?;
            save(filter, position)?;
        }
        _ => return Err("this driver cannot store what the node asks for".into()),
    }
    node.stored(request);
    Ok(())
}

pub(crate) fn stored_epoch() -> Result<u64> {
    match load("epoch")? {
        Some(bytes) => Ok(u64::from_be_bytes(bytes[..].try_into()?)),
        None => Ok(0),
    }
}

/// Returns `None` if nothing has been stored under this name.
pub(crate) fn load(name: &str) -> io::Result<Option<Vec<u8>>> {
    match fs::read(file_name(name)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// A power cut leaves either the old bytes or the new ones.
fn save(name: &str, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create("device.new")?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename("device.new", file_name(name))?;
    File::open(".")?.sync_all()
}

fn file_name(name: &str) -> String {
    format!("device.{}", name.replace('/', "."))
}

/// A blocking connection to the only station.
pub(crate) struct Socket {
    stream: Option<TcpStream>,
    buffer: Vec<u8>,
}

impl Socket {
    pub(crate) fn new() -> Self {
        Self {
            stream: None,
            buffer: vec![0; 16_384],
        }
    }

    pub(crate) fn connect(&mut self, host: &str, port: u16) -> io::Result<()> {
        let stream = TcpStream::connect((host, port))?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(Duration::from_secs(30)))?;
        self.stream = Some(stream);
        Ok(())
    }

    pub(crate) fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut stream = self.stream.as_ref().ok_or(ErrorKind::NotConnected)?;
        stream.write(bytes)
    }

    /// Waits for bytes or for the end of the stream. Returns `None` if the deadline comes first.
    pub(crate) fn read(&mut self, wait: Wait<'_>) -> Option<(StationRef, io::Result<&[u8]>)> {
        use ErrorKind::{Interrupted, TimedOut, WouldBlock};

        let timeout = wait.deadline.saturating_since(now().mono);
        let (Some(stream), &[station]) = (&mut self.stream, wait.may_read) else {
            std::thread::sleep(timeout);
            return None;
        };
        let read = stream
            .set_read_timeout(Some(timeout.max(Duration::from_millis(1))))
            .and_then(|()| stream.read(&mut self.buffer));
        match read {
            Ok(0) => Some((station, Err(ErrorKind::UnexpectedEof.into()))),
            Err(error) if matches!(error.kind(), Interrupted | TimedOut | WouldBlock) => None,
            read => Some((station, read.map(|count| &self.buffer[..count]))),
        }
    }

    pub(crate) fn close(&mut self) {
        self.stream = None;
    }
}
